internal import Bytes
internal import Cluster
internal import Commands
public import Raft
internal import Store

/// What a leader knows about the consistency checks of one group.
struct ConsistencyCheckBoard {
    struct Pending {
        var index: LogIndex
        var digests: [(node: NodeID, digest: UInt64)] = []
    }

    /// The first slot of the next slice.
    var nextSlot = 0
    var nextAt = Instant(nanoseconds: .min)
    /// The `applied` index when the current pass began. If only consistency checks were applied since then, the
    /// next pass would find nothing new.
    var passBeganAt: LogIndex = 0
    /// Consistency check entries proposed in the current pass.
    var entriesInPass: LogIndex = 0
    var isPassNeeded = true
    private var pending: [Pending] = []
    /// Consistency checks in which all members agreed.
    private(set) var agreed = 0

    private static let pendingMax = 8

    /// Adds a digest. Returns the nodes that a majority contradicts, once there is one.
    mutating func add(
        _ digest: UInt64, of node: NodeID, at index: LogIndex, members: Int
    ) -> [NodeID] {
        if !pending.contains(where: { $0.index == index }) {
            pending.append(Pending(index: index))
            if pending.count > Self.pendingMax { pending.removeFirst() }
        }
        guard let at = pending.firstIndex(where: { $0.index == index }),
            !pending[at].digests.contains(where: { $0.node == node })
        else { return [] }
        pending[at].digests.append((node, digest))
        let digests = pending[at].digests
        let majority = digests.first { one in
            digests.count { $0.digest == one.digest } > members / 2
        }
        guard let majority else { return [] }
        if digests.allSatisfy({ $0.digest == majority.digest }) {
            if digests.count == members {
                agreed += 1
                pending.remove(at: at)
            }
            return []
        }
        return digests.filter { $0.digest != majority.digest }.map(\.node)
    }

    /// Whether all members have reported, and no digest has a majority.
    func isTied(at index: LogIndex, members: Int) -> Bool {
        guard let digests = pending.first(where: { $0.index == index })?.digests else {
            return false
        }
        return digests.count == members
            && digests.allSatisfy { one in digests.count { $0.digest == one.digest } <= members / 2
            }
    }

    /// Leadership changed: the pending consistency checks are void.
    mutating func forget() { pending.removeAll() }

    func checkInvariants() {
        invariant(pending.count <= Self.pendingMax, "too many consistency checks are in progress")
        for consistencyCheck in pending {
            invariant(
                pending.count { $0.index == consistencyCheck.index } == 1,
                "the audit at entry \(consistencyCheck.index) is there twice")
        }
    }
}

/// Compares the replicas of a group while they work. From time to time the leader logs an entry at which all replicas
/// compute a digest of some slots and send it to the leader. A replica that a majority contradicts is stopped and rebuilt
/// from the others. This finds what no checksum can: a bit that flipped in memory, or two versions of this program that
/// execute a command differently.
extension Replica {
    private static let consistencyCheckInterval = Interval.seconds(1)
    /// Approximate number of keys that one consistency check covers.
    private static let consistencyCheckKeys = 2000
    /// The same for all groups of a node together.
    private static let consistencyCheckKeysPerNode = 16_000
    private static let consistencyCheckSlotsMax = 2048

    /// Proposes the consistency check of the next slice, as leader.
    mutating func proposeConsistencyCheck(groups: Int, _ moment: Moment) {
        guard core.committedInTerm, moment.now >= consistencyCheck.nextAt, let slots = state.slots
        else {
            return
        }
        consistencyCheck.nextAt = moment.now + Self.consistencyCheckInterval
        let (first, last) = (Int(slots.first.raw), Int(slots.last.raw))
        if consistencyCheck.nextSlot < first || consistencyCheck.nextSlot > last {
            consistencyCheck.nextSlot = first
        }
        if consistencyCheck.nextSlot == first {
            guard hasMoreToCheck else { return }
            consistencyCheck.passBeganAt = state.applied
            consistencyCheck.entriesInPass = 0
            consistencyCheck.isPassNeeded = false
        }
        let end = endOfSlice(
            from: consistencyCheck.nextSlot, upTo: last,
            keysMax: min(Self.consistencyCheckKeys, 1 + Self.consistencyCheckKeysPerNode / groups))
        var payload = ByteBuffer()
        ConsistencyCheckPayload(
            firstSlot: consistencyCheck.nextSlot, slots: end - consistencyCheck.nextSlot
        ).encode(into: &payload)
        guard propose(.consistencyCheck, payload.readable, moment) else { return }
        consistencyCheck.entriesInPass += 1
        consistencyCheck.nextSlot = end > last ? first : end
    }

    /// False between two passes if only consistency checks were applied since the last one began.
    var hasMoreToCheck: Bool {
        guard let slots = state.slots else { return false }
        return consistencyCheck.isPassNeeded || consistencyCheck.nextSlot != Int(slots.first.raw)
            || state.applied > consistencyCheck.passBeganAt + consistencyCheck.entriesInPass
    }

    private func endOfSlice(from first: Int, upTo last: Int, keysMax: Int) -> Int {
        var keys = 0
        var end = first
        while end <= last, end - first < Self.consistencyCheckSlotsMax, keys < keysMax {
            for database in 0..<Keyspace.databaseCount {
                keys += state.context.keyspace.keyCount(database, slot: end)
            }
            end += 1
        }
        return end
    }

    /// The digests of this replica's consistency checks, for the leader.
    public mutating func takeCheckDigests() -> [(index: LogIndex, digest: UInt64)] {
        guard !delivery.checkDigests.isEmpty else { return [] }
        defer { delivery.checkDigests.removeAll(keepingCapacity: true) }
        return delivery.checkDigests
    }

    /// Whether the members differ, and nobody can tell who is right.
    public func isCheckTied(at index: LogIndex, members: Int) -> Bool {
        consistencyCheck.isTied(at: index, members: members)
    }

    /// Compares a member's digest with the others', as leader. Returns the nodes that a majority contradicts.
    ///
    /// - Parameter members: their number, silent ones included.
    public mutating func judge(
        digest: UInt64, of node: NodeID, at index: LogIndex, members: Int
    ) -> [NodeID] {
        consistencyCheck.add(digest, of: node, at: index, members: members)
    }
}
