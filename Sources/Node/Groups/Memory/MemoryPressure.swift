internal import Bytes
internal import Commands
internal import Configuration
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Replication
internal import Store

/// Keeps this node's keys below `maxmemory` by asking the leaders of its groups to evict.
///
/// Eviction begins at 95 % of the limit, so that writes rarely have to wait for it. Each group gives up a share of the excess
/// in proportion to its size. Keys then live about equally long in all groups, which approximates one global LRU.
struct MemoryPressure {
    private static let reportInterval = Interval.milliseconds(5)
    /// Without an eviction for this long there are no victims. Writes get -OOM then, and reports become rare.
    private static let stallTime = Interval.seconds(1)
    private static let stalledReportInterval = Interval.milliseconds(250)

    /// When the excess is next reported; `.distantFuture` while there is none.
    private(set) var reportAt = Instant.distantFuture
    /// When the excess began, or a key was last evicted.
    private var progressAt = Instant(nanoseconds: 0)
    private var evicted: UInt64 = 0
    /// Whether eviction can be expected to free memory.
    private(set) var mayEvict = false
    /// The keys exceed the limit, and writes must wait for eviction.
    private(set) var holdsWrites = false

    /// Call once per turn, before the leaders propose.
    ///
    /// - Parameter usedBytes: the size of this node's keys, without garbage.
    mutating func update(
        usedBytes: Int, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        let (now, process) = (context.now.boot, context.diagnostics.host.memoryBytes)
        let limit = min(
            context.keyBytesMax,
            process > 0 ? MemoryLimits.capacity(ofProcess: process) : .max)
        let excess = usedBytes - limit / 20 * 19
        mayEvict =
            limit > 0 && context.configuration.eviction.policy != .noEviction
            && !context.configuration.importMode
        guard mayEvict, excess > 0 else { return (reportAt, holdsWrites) = (.distantFuture, false) }
        if reportAt == .distantFuture { (reportAt, progressAt) = (now, now) }
        if now >= reportAt {
            var total: UInt64 = 0
            for group in replicas.ids.data {
                total += replicas[group].state.context.keyspace.evicted
            }
            if total != evicted { (evicted, progressAt) = (total, now) }
            reportAt =
                now
                + (now - progressAt < Self.stallTime
                    ? Self.reportInterval : Self.stalledReportInterval)
            report(Double(excess) / Double(usedBytes), &replicas, &peers, context)
        }
        mayEvict = now - progressAt < Self.stallTime
        holdsWrites = mayEvict && usedBytes > limit
    }

    private func report(
        _ share: Double, _ replicas: inout LocalReplicas, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        guard let policy = context.evictionPolicy else { return }
        for group in replicas.ids.data
        where replicas[group].hasState && !replicas[group].state.context.keyspace.isEmpty {
            let size =
                replicas[group].state.context.keyspace.memoryBytes
                - replicas[group].state.context.keyspace.garbageBytes
            let (bytes, applied) = (Int(Double(size) * share) + 1, replicas[group].state.applied)
            if replicas[group].isLeader {
                replicas[group].requestEviction(of: bytes, asOf: applied, by: policy)
            } else if let leader = replicas.leader(of: group, context), leader != context.id {
                peers.send(.excessMemory, of: group, to: leader) {
                    $0.append(varint: applied)
                    $0.append(varint: UInt64(bytes))
                }
            }
        }
    }

    /// Handles another node's report.
    static func receive(
        _ reader: inout ByteReader, of group: GroupID, _ replicas: inout LocalReplicas,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        let (applied, bytes) = (try reader.readVarint(), try reader.readVarint())
        guard bytes <= MemoryShare.unlimited else { throw .invalid("excess memory") }
        if let policy = context.evictionPolicy {
            replicas[group].requestEviction(of: Int(bytes), asOf: applied, by: policy)
        }
    }
}
