internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication

/// Read replicas: learners that stay learners, on the nodes in `Placement.readers`. Nothing in a group waits for them.
///
///     loading --has applied its admission--> serving --not in the map--> leaving --> dropped
///        ^--the keys fit again-- suspended <--memory is full--'
///
/// Their keys count neither for eviction nor for -OOM. A node that has no memory for them drops the replica instead, with its
/// log, which would otherwise pin the WAL. It stays a member, and tells the leader to send nothing (`readerDemand`).
extension Groups {
    /// Nil unless the map makes this node a read replica of the group.
    public func readerStatus(of group: GroupID, _ context: borrowing NodeContext) -> ReaderStatus? {
        guard context.map?.placement(of: group.raw)?.onlyReads(context.id) == true else {
            return nil
        }
        if readers.isSuspended(group) { return .suspended }
        return replicas.keeps(group) ? .serving : .loading
    }

    /// Tells the system group which of this node's new read replicas serve. Returns whether any has yet to be reported.
    mutating func reportReaders(_ map: ClusterMap, _ context: borrowing NodeContext) -> Bool {
        var isPending = false
        for group in readers.held
        where map.group(group.raw)?.placement.arrivingReaders.contains(context.id.raw) == true {
            isPending = true
            guard replicas.keeps(group) else { continue }
            events.append(
                .request(.changeNodes(.readerReady(group: group.raw, node: context.id.raw))))
        }
        return isPending
    }

    /// Makes a replica a read replica, or ends that, as the map says.
    ///
    /// - Parameter parent: the group whose replica has just created this one.
    mutating func assignReaderPhase(
        of group: GroupID, parent: GroupID? = nil, _ context: borrowing NodeContext
    ) {
        let placement = context.map?.placement(of: group.raw)
        // The map may be older than a split.
        if placement?.onlyReads(context.id) ?? replicas[parent ?? group].isReader {
            guard replicas[group].readerPhase ?? .leaving == .leaving else { return }
            // The leader of a new group adds its read replicas only after its election.
            let isServing = parent.map { replicas.keeps($0) } ?? false
            replicas[group].becomeReader(isServing: isServing)
            if !readers.held.contains(group) { readers.held.append(group) }
        } else if replicas[group].isReader {
            let isPromoted = placement?.names(context.id.raw) == true
            replicas[group].readerPhase = isPromoted ? nil : .leaving
            replicas[group].isMoving = true
            if isPromoted { readers.held.removeAll { $0 == group } }
        }
    }

    /// Whether a replica can be dropped without a report from its leader.
    func isDispensableReader(_ group: GroupID) -> Bool {
        replicas[group].isReader && replicas[group].core.isDispensable
    }

    // MARK: Memory

    /// The number of read replicas on this node.
    public var readerCount: Int { readers.held.count }

    /// The bytes of this node's read replicas: of their keys in memory, and of logged commands that are not executed yet.
    /// O(read replicas).
    public var readerBytes: (keys: Int, pending: Int) {
        var (keys, pending) = (0, 0)
        for group in readers.held {
            keys += replicas[group].state.liveKeyBytes
            keys += merges.retirements[group]?.memoryBytes ?? 0
            pending += replicas[group].state.pendingCommandBytes
        }
        return (keys, pending)
    }

    /// Decides whether the read replicas fit in memory. Call once per turn.
    ///
    /// - Parameters:
    ///   - usedBytes: the size of all keys on this node, without garbage.
    ///   - pendingBytes: the size of logged commands that are not executed yet.
    public mutating func limitReaders(
        usedBytes: Int, pendingBytes: Int, _ context: borrowing NodeContext
    ) {
        let process = context.diagnostics.host.memoryBytes
        let capacity = process > 0 ? MemoryLimits.capacity(ofProcess: process) : Int.max
        let limit = context.keyBytesMax > 0 && !spiller.mayRelieve ? context.keyBytesMax : Int.max
        // Full voters hover around their limit. That must not suspend a read replica of the same size.
        readers.isFull =
            usedBytes - limit > limit / 10 || usedBytes + pendingBytes - capacity > capacity / 32
        // With tiering, only an attempt shows how much of a group must stay in memory.
        readers.freeBytes = context.tier == nil ? min(limit, capacity) - usedBytes : nil
    }

    /// Suspends a read replica if memory is full, and returns it to be dropped: one that does not serve, or else the largest.
    mutating func suspendReader(_ map: ClusterMap, _ context: inout NodeContext) -> GroupID? {
        guard exchange(&readers.isFull, with: false) else { return nil }
        var victim: (group: GroupID, rank: (Int, Int))?
        for group in readers.held {
            let hasKeys = replicas[group].isLoading || replicas[group].state.applied > 0
            guard hasKeys, map.placement(of: group.raw)?.onlyReads(context.id) == true,
                isDispensableReader(group), !holdsLogOfVoter(group),
                !replaysSplits(of: group, map, context)
            else { continue }
            let rank = (replicas.keeps(group) ? 0 : 1, replicas[group].state.liveKeyBytes)
            if rank > victim?.rank ?? (-1, 0) { victim = (group, rank) }
        }
        guard let victim else { return nil }
        readers.suspend(victim.group, now: context.now.boot)
        context.log(
            .warning,
            "reader-suspended group=\(victim.group) bytes=\(victim.rank.1) reason=\"memory is full\" effect=\"other nodes serve its reads\""
        )
        return victim.group
    }

    /// Whether the group's log is this node's only durable copy of a group that it votes in.
    private func holdsLogOfVoter(_ group: GroupID) -> Bool {
        splits.unsaved.contains { $0.value == group && !isDispensableReader($0.key) }
    }

    /// Takes back a suspended replica that fits again, and has leaders contact the replicas that wait for them. Call once a
    /// second.
    public mutating func maintainReaders(_ peers: inout Peers, _ context: inout NodeContext) {
        resumeReader(&context)
        // A split or a resumption can add a read replica without a change of the map.
        if let map = context.map, reportReaders(map, context) {
            context.reconcile(at: context.now.boot)
        }
        for group in replicas.ids.data
        where (replicas[group].isReader || replicas[group].isMoving) && !leaving.contains(group)
            && (replicas[group].lacksState || replicas[group].core.leader == nil)
        {
            guard let leader = replicas.leader(of: group, context), leader != context.id else {
                continue
            }
            peers.send(.readerDemand, of: group, to: leader) { $0.append(UInt8(1)) }
        }
    }

    private mutating func resumeReader(_ context: inout NodeContext) {
        let due = readers.due(now: context.now.boot)
        guard !due.isEmpty else { return }
        let loads = context.cluster.loads
        var arriving = 0
        for group in readers.held where !replicas.keeps(group) {
            let bytes = loads[group.raw]?.load.bytes ?? 0
            arriving += max(0, bytes - replicas[group].state.liveKeyBytes)
        }
        let free = (readers.freeBytes ?? .max) - arriving
        guard let group = due.first(where: { loads[$0.raw]?.load.bytes ?? 0 <= free }) else {
            return
        }
        readers.resume(group)
        splits.mustArrange = true
        context.log(.notice, "reader-resumed group=\(group)")
    }

    /// Replies to a leader's message for a group that has no replica here.
    func declineIfSuspended(_ group: GroupID, to leader: NodeID, _ peers: inout Peers) {
        guard readers.isSuspended(group) else { return }
        peers.send(.readerDemand, of: group, to: leader) { $0.append(UInt8(0)) }
    }

    mutating func receiveReaderDemand(_ reader: inout ByteReader, group: GroupID, from peer: NodeID)
        throws(DecodeError)
    {
        if try reader.read(UInt8.self) != 0 {
            replicas[group].core.resume(peer)
        } else if replicas[group].core.suspend(reader: peer) {
            snapshots.stopSending(group, to: peer)
        }
    }
}

extension Placement {
    /// Whether the node is a read replica, and no longer among the voters if it was one.
    func onlyReads(_ node: NodeID) -> Bool {
        readers.contains(node.raw) && !voters.contains(node.raw)
    }
}
