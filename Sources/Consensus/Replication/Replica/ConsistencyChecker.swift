internal import Bytes
internal import Commands
public import Raft
internal import Slots
internal import Store

/// Compares the replicas of a group while they work. From time to time the leader logs an entry at which all replicas
/// compute a digest of some slots and send it to the leader. A replica that disagrees with the majority is stopped and rebuilt
/// from the others. This finds what no checksum can: a bit that flipped in memory, or two versions of this program that
/// execute a command differently.
///
/// All groups of a node share one budget of keys, or the cost would grow with every split. A check is also limited in bytes,
/// because large values would block the loop.
public struct ConsistencyChecker {
    private struct Pending {
        var index: LogIndex
        var digests: [(node: NodeID, digest: UInt64)] = []
        /// The digest of the majority, once there is one.
        var verdict: UInt64?
        /// The digests of read replicas that wait for the verdict.
        var ofReaders: [(node: NodeID, digest: UInt64)] = []
    }

    /// The first slot of the next slice.
    private var nextSlot = 0
    private var slotAfterSlice = 0
    private var nextAt = Instant(nanoseconds: .min)
    /// The `applied` index when the current pass began. If only consistency checks were applied since then, the
    /// next pass would find nothing new.
    private var passBeganAt: LogIndex = 0
    /// Consistency check entries proposed in the current pass.
    private var entriesInPass: LogIndex = 0
    private var isPassNeeded = true
    private var pending: [Pending] = []

    private static let pendingMax = 8
    private static let interval = Interval.seconds(1)
    /// Approximate number of keys that one consistency check covers.
    private static let keysPerCheck = 2000
    /// Approximate number of keys that the checks of all of a node's groups cover together.
    private static let keysPerNode = 16_000
    /// Approximate bytes that one check hashes. Groups often check in the same turn.
    private static let bytesPerCheck = 256 << 10
    private static let slotsMax = 2048

    /// The entry that checks the next slice, if one is due. Call `noteProposed` when it is in the log.
    ///
    /// - Parameter groups: the active groups of this node, which share its time for checks.
    mutating func nextEntry(groups: Int, now: Instant, _ state: borrowing ReplicatedState)
        -> ByteBuffer?
    {
        guard now >= nextAt, !state.isRetired, let slots = state.slots else { return nil }
        nextAt = now + Self.interval
        let (first, last) = (Int(slots.first.raw), Int(slots.last.raw))
        if nextSlot < first || nextSlot > last { nextSlot = first }
        if nextSlot == first {
            guard hasMoreToCheck(state) else { return nil }
            passBeganAt = state.applied
            entriesInPass = 0
            isPassNeeded = false
        }
        let keysMax = min(
            Self.keysPerCheck, 1 + Self.keysPerNode / groups,
            1 + Self.bytesPerCheck / averageKeyBytes(in: state.context.keyspace))
        let end = endOfSlice(from: nextSlot, upTo: last, keysMax: keysMax, state)
        var payload = ByteBuffer()
        ConsistencyCheckPayload(firstSlot: nextSlot, slots: end - nextSlot).encode(into: &payload)
        slotAfterSlice = end > last ? first : end
        return payload
    }

    mutating func noteProposed() {
        entriesInPass += 1
        nextSlot = slotAfterSlice
    }

    /// False between two passes if only consistency checks were applied since the last one began.
    func hasMoreToCheck(_ state: borrowing ReplicatedState) -> Bool {
        guard !state.isRetired, let slots = state.slots else { return false }
        return isPassNeeded || nextSlot != Int(slots.first.raw)
            || state.applied > passBeganAt + entriesInPass
    }

    /// At least 1. Slots do not know their sizes, so a slice is sized by this.
    private func averageKeyBytes(in keyspace: borrowing Keyspace) -> Int {
        var keys = 0
        for database in 0..<Keyspace.databaseCount { keys += keyspace.keyCount(database) }
        let bytes = keyspace.memoryBytes - keyspace.garbageBytes - keyspace.derivedBytes
        return max(1, bytes / max(1, keys))
    }

    private func endOfSlice(
        from first: Int, upTo last: Int, keysMax: Int, _ state: borrowing ReplicatedState
    ) -> Int {
        var keys = 0
        var end = first
        while end <= last, end - first < Self.slotsMax, keys < keysMax {
            for database in 0..<Keyspace.databaseCount {
                keys += state.context.keyspace.keyCount(database, slot: end)
            }
            end += 1
        }
        return end
    }

    /// Adds a member's digest. Returns the nodes that a majority contradicts, once there is one.
    ///
    /// - Parameter members: their number, with silent ones and without read replicas.
    public mutating func add(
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
        pending[at].verdict = majority.digest
        let judged = digests + exchange(&pending[at].ofReaders, with: [])
        return judged.filter { $0.digest != majority.digest }.map(\.node)
    }

    /// Adds the digest of a read replica, which is checked but has no vote. Returns the node if the majority contradicts it.
    public mutating func add(_ digest: UInt64, ofReader node: NodeID, at index: LogIndex)
        -> [NodeID]
    {
        // One that lags must not displace the checks in progress.
        guard let at = pending.firstIndex(where: { $0.index == index }) else { return [] }
        if let verdict = pending[at].verdict { return digest == verdict ? [] : [node] }
        pending[at].ofReaders.removeAll { $0.node == node }
        pending[at].ofReaders.append((node, digest))
        return []
    }

    /// Whether all members have reported, and no digest has a majority.
    public func isTied(at index: LogIndex, members: Int) -> Bool {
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
        for check in pending {
            invariant(
                pending.count { $0.index == check.index } == 1,
                "the consistency check at entry \(check.index) is there twice")
        }
    }
}
