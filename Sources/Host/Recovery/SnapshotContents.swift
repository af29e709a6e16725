internal import Bytes
internal import Cluster
internal import Commands
internal import RDB
public import Raft
internal import Replication
internal import Slots
internal import Store

/// Checks that a snapshot's stream can be loaded, and reports what it contains. It reads the stream
/// as a node would, but keeps no data.
///
/// Memory is bounded by `keptBytesMax`, the largest value, and the indexes of the etcd tenants.
public struct SnapshotContents: ~Copyable {
    /// Why the contents make no sense, even if all checksums are right.
    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    private static let keptBytesMax = 64 << 20

    private var state: ReplicatedState
    private var loader = StateImageLoader()
    /// Gets the keys before they are dropped.
    public var export: RDBExport? { didSet { loader.passValues(to: export?.converter) } }

    /// Keys read so far, in all databases and parts.
    public var keys: Int { loader.keysLoaded + state.context.keyspace.partsKeyCount }
    /// Once all is read; nil for the system group.
    public var slots: RemainingSlots? {
        state.slots.map {
            RemainingSlots(last: $0.last.raw, movedTenants: state.context.movedTenants)
        }
    }
    /// The log time of the state, in milliseconds since 1970; 0 if no entry had a time yet.
    public var logTime: Int64 { state.context.keyspace.logTime }

    /// The transactions that this group has decided; nil until the beginning of the stream is read.
    public var decisions: Decisions? { loader.hasHead ? Decisions(state.decidedTransactions) : nil }

    /// - Parameter map: the cluster's map; nil for the system group, which contains it.
    public init(of group: GroupID, in map: BackupMap?) {
        let seed = map?.map.hashSeed ?? SipHash(key0: 0, key1: 0)
        let slots = map?.map.allGroups.first { $0.id == group.raw }?.slotsAtBirth
        let keyspace = Keyspace(
            ranges: slots.map { [$0] } ?? [], hash: seed, limits: EncodingLimits())
        state = ReplicatedState(
            group: group, slots: slots, sessionKey: seed,
            context: CommandContext(keyspace: keyspace))
    }

    /// Reads the next bytes of the stream.
    public mutating func load(_ bytes: Span<UInt8>) throws(Failure) {
        do throws(SnapshotContentError) {
            let headBytes = try loader.loadHead(bytes, into: &state)
            if let export, headBytes > 0 {
                export.converter.defers = state.unresolvedKeys(
                    committed: export.decisions.committed)
            }
            try loader.load(bytes.extracting(droppingFirst: headBytes), into: &state)
        } catch { throw Failure(description: error.reason) }
        guard state.context.keyspace.memoryBytes > Self.keptBytesMax else { return }
        for part in state.context.keyspace.extensions.parts { part.discardFurtherValues() }
        // The loader checks the order of the keys without the keyspace.
        if let export { state.drainKeys(into: export.converter) } else { state.dropKeys() }
    }

    /// Call this after the last bytes. For the system group it returns the cluster's map.
    public mutating func finish() throws(Failure) -> BackupMap? {
        guard loader.isComplete else { throw Failure(description: "it is truncated") }
        guard state.group == .system else {
            if let export {
                state.resolveTransactions(committed: export.decisions.committed)
                export.converter.defers = nil
                state.drainKeys(into: export.converter)
            }
            if !state.holdsTenants { export?.write(librariesOf: state.context) }
            return nil
        }
        guard let genesis = state.map else {
            throw Failure(description: "it does not know its cluster")
        }
        do throws(DecodeError) {
            return BackupMap(map: try ClusterMap(decoding: genesis.span))
        } catch { throw Failure(description: "the cluster's map: \(error)") }
    }
}

/// What splits have left of a group's slots.
public struct RemainingSlots: Sendable {
    var last: UInt16
    /// See `CommandContext.movedTenants`.
    var movedTenants: [SlotRange] = []
}
