internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Snapshotting

/// Read replicas: learners that stay learners, on the nodes in `Placement.readers`. Nothing in a group waits for them.
///
///     loading --has applied its admission--> serving --removed, or memory is full--> leaving --> dropped
///        ^---------------------the keys fit again-------------------- suspended <-------'
///
/// Their keys count neither for eviction nor for -OOM. A node that has no memory for them drops the replica instead, with its
/// log, which would otherwise pin the WAL. It stays a member, and tells the leader to send nothing (`readerDemand`).
///
/// Rejected: evicting through the leader, which would let the least important node delete the cluster's data; and evicting
/// locally, which would give wrong replies.
extension Groups {
    /// Enough for a long round trip. A full replica keeps growing meanwhile.
    private static let drainTime = Interval.milliseconds(500)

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
            guard replicas[group].readerPhase ?? .leaving == .leaving, readers.victim != group
            else { return }
            readers.drainDeadlines[group] = nil
            // The leader of a new group adds its read replicas only after its election.
            let isServing = parent.map { replicas.keeps($0) } ?? false
            replicas[group].becomeReader(isServing: isServing)
            if !readers.held.contains(group) { readers.held.append(group) }
        } else if replicas[group].isReader {
            guard placement?.names(context.id.raw) == true else {
                return drain(group, now: context.now.boot)
            }
            replicas[group].readerPhase = nil
            readers.remove(group)
        }
    }

    /// Keeps new reads from a read replica. Those that it has when it is dropped fail with -TRYAGAIN.
    private mutating func drain(_ group: GroupID, now: Instant) {
        guard replicas[group].readerPhase != .leaving else { return }
        replicas[group].readerPhase = .leaving
        replicas[group].isMoving = true
        readers.drainDeadlines[group] = now + Self.drainTime
    }

    /// Whether a read replica that is leaving still has reads, and time for them.
    func isDraining(_ group: GroupID, now: Instant) -> Bool {
        guard let deadline = readers.drainDeadlines[group], now < deadline else { return false }
        return replicas[group].reader.hasBacklog || replicas[group].placedReadCount > 0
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

    /// Takes the next step to suspend a read replica if memory is full. Returns it once it is to be dropped.
    mutating func suspendReader(_ map: ClusterMap, _ context: inout NodeContext) -> GroupID? {
        guard let group = readers.victim else {
            if readers.isFull { chooseVictim(map, &context) }
            return nil
        }
        guard !isDraining(group, now: context.now.boot) else { return nil }
        readers.victim = nil
        guard readers.isFull, maySuspend(group, map, context) else {
            assignReaderPhase(of: group, context)
            return nil
        }
        readers.suspend(group, now: context.now.boot)
        context.log(
            .warning,
            "reader-suspended group=\(group) bytes=\(replicas[group].state.liveKeyBytes) reason=\"memory is full\" effect=\"other nodes serve its reads\""
        )
        return group
    }

    /// Drains a read replica that does not serve, or else the largest.
    private mutating func chooseVictim(_ map: ClusterMap, _ context: inout NodeContext) {
        var highest = (-1, 0)
        for group in readers.held where maySuspend(group, map, context) {
            let rank = (replicas.keeps(group) ? 0 : 1, replicas[group].state.liveKeyBytes)
            if rank > highest { (readers.victim, highest) = (group, rank) }
        }
        guard let group = readers.victim else { return }
        drain(group, now: context.now.boot)
        context.hasMoreWork = true
    }

    private mutating func maySuspend(
        _ group: GroupID, _ map: ClusterMap, _ context: borrowing NodeContext
    ) -> Bool {
        guard replicas[group].isLoading || replicas[group].state.applied > 0,
            map.placement(of: group.raw)?.onlyReads(context.id) == true,
            isDispensableReader(group), !holdsLogOfVoter(group)
        else { return false }
        return !replaysSplits(of: group, map, context)
    }

    /// Whether the group's log is this node's only durable copy of a group that it votes in.
    private func holdsLogOfVoter(_ group: GroupID) -> Bool {
        snapshots.unsaved.parents.contains { $0.value == group && !isDispensableReader($0.key) }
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
