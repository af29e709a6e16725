internal import Bytes
internal import Cluster
internal import Commands
public import Raft
internal import Store

/// What a leader knows about the audits of one group.
struct AuditBoard {
    struct Pending {
        var index: LogIndex
        var digests: [(node: NodeID, digest: UInt64)] = []
    }

    /// The first slot of the next slice.
    var nextSlot = 0
    var nextAt = Instant(nanoseconds: .min)
    /// The `applied` index when the current pass began. If only audits were applied since then, the
    /// next pass would find nothing new.
    var passBeganAt: LogIndex = 0
    /// Audit entries proposed in the current pass.
    var entriesInPass: LogIndex = 0
    var isPassNeeded = true
    private var pending: [Pending] = []
    /// Audits in which all members agreed.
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

    /// Leadership changed: the pending audits are void.
    mutating func forget() { pending.removeAll() }

    func checkInvariants() {
        invariant(pending.count <= Self.pendingMax, "too many audits are under way")
        for audit in pending {
            invariant(
                pending.count { $0.index == audit.index } == 1,
                "the audit at entry \(audit.index) is there twice")
        }
    }
}

/// Compares the replicas of a group while they work. From time to time the leader logs an entry at which all replicas
/// compute a digest of some slots and send it to the leader. A replica that a majority contradicts is stopped and rebuilt
/// from the others. This finds what no checksum can: a bit that flipped in memory, or two versions of this program that
/// execute a command differently.
extension Replica {
    private static let auditInterval = Interval.seconds(1)
    /// Approximate number of keys that one audit covers.
    private static let auditKeys = 2000
    /// The same for all groups of a node together.
    private static let auditKeysPerNode = 16_000
    private static let auditSlotsMax = 2048

    /// Proposes the audit of the next slice, as leader.
    mutating func proposeAudit(groups: Int, _ moment: Moment) {
        guard core.committedInTerm, moment.now >= audit.nextAt, let slots = state.slots else {
            return
        }
        audit.nextAt = moment.now + Self.auditInterval
        let (first, last) = (Int(slots.first.raw), Int(slots.last.raw))
        if audit.nextSlot < first || audit.nextSlot > last { audit.nextSlot = first }
        if audit.nextSlot == first {
            guard hasMoreToAudit else { return }
            audit.passBeganAt = state.applied
            audit.entriesInPass = 0
            audit.isPassNeeded = false
        }
        let end = endOfSlice(
            from: audit.nextSlot, upTo: last,
            keysMax: min(Self.auditKeys, 1 + Self.auditKeysPerNode / groups))
        var payload = ByteBuffer()
        AuditPayload(firstSlot: audit.nextSlot, slots: end - audit.nextSlot).encode(into: &payload)
        guard propose(.audit, payload.readable, moment) else { return }
        audit.entriesInPass += 1
        audit.nextSlot = end > last ? first : end
    }

    /// False between two passes if only audits were applied since the last one began.
    var hasMoreToAudit: Bool {
        guard let slots = state.slots else { return false }
        return audit.isPassNeeded || audit.nextSlot != Int(slots.first.raw)
            || state.applied > audit.passBeganAt + audit.entriesInPass
    }

    private func endOfSlice(from first: Int, upTo last: Int, keysMax: Int) -> Int {
        var keys = 0
        var end = first
        while end <= last, end - first < Self.auditSlotsMax, keys < keysMax {
            for database in 0..<Keyspace.databaseCount {
                keys += state.context.keyspace.keyCount(database, slot: end)
            }
            end += 1
        }
        return end
    }

    /// The digests of this replica's audits, for the leader.
    public mutating func takeAuditDigests() -> [(index: LogIndex, digest: UInt64)] {
        guard !delivery.auditDigests.isEmpty else { return [] }
        defer { delivery.auditDigests.removeAll(keepingCapacity: true) }
        return delivery.auditDigests
    }

    /// Whether the members differ, and nobody can tell who is right.
    public func isAuditTied(at index: LogIndex, members: Int) -> Bool {
        audit.isTied(at: index, members: members)
    }

    /// Compares a member's digest with the others', as leader. Returns the nodes that a majority contradicts.
    ///
    /// - Parameter members: their number, silent ones included.
    public mutating func judge(
        digest: UInt64, of node: NodeID, at index: LogIndex, members: Int
    ) -> [NodeID] {
        audit.add(digest, of: node, at: index, members: members)
    }
}
