internal import Bytes
public import NodeCore
public import NodeWAL
public import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Snapshot

/// Lets a replica in the receiver's region send a snapshot, so that it does not cross regions.
///
///     leader                    delegate                            receiver
///       request         ->        writes a snapshot if need be
///                       <-        preparing
///       request         ->        pieces                    ->
///       renew           <->       sending                   <-      progress
///                       <-        installed                 <-      installed
///
/// 1. The snapshot ends where the leader's log can continue it, and no later than the delegate's log
///    is known to match the leader's. So it is one that the leader could have sent.
/// 2. The delegate acts only in the leader's term, and only while the leader renews its request.
/// 3. Whatever goes wrong, the leader sends its own snapshot. The receiver prefers that one.
/// 4. `installed` acknowledges no entry: it only tells the leader where to probe.
///
/// Only one delegate is asked. Trying each replica in the region could multiply the time without full redundancy.
extension Snapshotter {
    public mutating func receive(
        _ frame: DelegationFrame, of group: GroupID, from peer: NodeID,
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        if replicas[group].core.isLeader {
            return receiveReply(frame, of: group, from: peer, &replicas, wal, &peers, &context)
        }
        guard let step = reply(to: frame, of: group, from: peer, replicas, peers, &context) else {
            return
        }
        let reply = DelegationFrame(term: frame.term, receiver: frame.receiver, step)
        peers.send(.snapshotDelegation, of: group, to: peer) { reply.encode(into: &$0) }
    }

    /// Sends a step of a transfer to its leader or its delegate.
    func tell(
        _ step: DelegationFrame.Step, of sending: GroupSnapshots.Sending, to peer: NodeID,
        _ peers: inout Peers
    ) {
        let frame = DelegationFrame(term: sending.leaderTerm, receiver: sending.peer, step)
        peers.send(.snapshotDelegation, of: sending.id.group, to: peer) { frame.encode(into: &$0) }
    }

    // MARK: At the leader

    /// Chooses a replica to send its snapshot instead of `stored`. Returns false if there is none.
    mutating func delegate(
        _ stored: StoredSnapshot, for peer: NodeID, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    )
        -> Bool
    {
        guard let region = remoteRegion(of: peer, context) else { return false }
        let group = stored.id.group
        // With several groups, `replaces` might follow an older snapshot with this one.
        let floor =
            replicas.ids.data.count > 1
            ? stored.id.index : replicas[group].core.snapshotFloor(of: peer)
        var best: FollowerStatus?
        for follower in replicas[group].core.followers where follower.state == .replicate {
            guard follower.id != peer, remoteRegion(of: follower.id, context) == region,
                !replicas[group].core.witnesses.contains(follower.id),
                context.reaches(follower.id), !context.liveness.isLoading(follower.id),
                replicas.expectedMatch(of: follower, in: group, context) >= floor
            else { continue }
            if follower.match >= best?.match ?? 0 { best = follower }
        }
        guard let best else { return false }
        delegate(
            stored, for: peer, Delegation(to: best.id, floor: floor, now: context.now.boot),
            leaderTerm: replicas[group].core.term, now: context.now.boot)
        context.log(.notice, "snapshot-delegate \(fields(group, peer, best.id, context))")
        return true
    }

    /// Renews the group's delegations, and takes over those that have failed.
    mutating func checkDelegations(
        _ group: GroupID, _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog,
        _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        for sending in groups[group].sending {
            guard let delegation = sending.delegation else { continue }
            guard
                let follower = replicas[group].core.followers.first(where: {
                    $0.id == delegation.delegate
                }),
                follower.isLinked,
                now - sending.heardAt < context.liveness.scaled(Delegation.silenceTime)
            else {
                takeOver(
                    sending, from: delegation.delegate, "unreachable", &replicas, wal, &peers,
                    &context)
                continue
            }
            if delegation.isSlow(now: now) {
                takeOver(
                    sending, from: delegation.delegate, "slow", &replicas, wal, &peers, &context)
            } else if now >= delegation.askAt {
                update(sending) { $0.delegation?.askAt = now + Delegation.askInterval }
                let request = DelegationFrame.Step.request(
                    floor: delegation.floor, ceiling: follower.match)
                tell(delegation.isSending ? .renew : request, of: sending, to: follower.id, &peers)
            }
        }
    }

    private mutating func receiveReply(
        _ frame: DelegationFrame, of group: GroupID, from peer: NodeID,
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard frame.term == replicas[group].core.term, let sending = transfer(frame, of: group),
            sending.delegation?.delegate == peer
        else { return }
        let now = context.now.boot
        update(sending) { $0.heardAt = now }
        switch frame.step {
        case .request, .renew: break
        case .preparing(let bytes):
            update(sending) {
                $0.delegation?.advance(to: bytes, isSending: false, now: now)
            }
        case .sending(let bytes):
            update(sending) {
                $0.delegation?.advance(to: bytes, isSending: true, now: now)
            }
        case .throttled: update(sending) { $0.delegation?.throttled(now: now) }
        case .declined: takeOver(sending, from: peer, "declined", &replicas, wal, &peers, &context)
        case .installed(let index):
            sentByDelegate(group, to: sending.peer)
            context.log(.notice, "snapshot-delegated \(fields(group, sending.peer, peer, context))")
            replicas[group].snapshotInstalled(at: sending.peer, index: index, now: now)
        }
    }

    private mutating func takeOver(
        _ sending: GroupSnapshots.Sending, from delegate: NodeID, _ reason: String,
        _ replicas: inout LocalReplicas, _ wal: borrowing NodeLog, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        let group = sending.id.group
        context.log(
            .notice,
            "snapshot-delegate-failed \(fields(group, sending.peer, delegate, context)) reason=\(reason)"
        )
        stopSending(group, to: sending.peer)
        // The receiver may have been removed, or have caught up.
        guard
            replicas[group].core.followers.contains(where: {
                $0.id == sending.peer && $0.state == .snapshot
            })
        else { return }
        beginSending(group, to: sending.peer, mayDelegate: false, &replicas, wal, &peers, &context)
    }

    private func fields(
        _ group: GroupID, _ peer: NodeID, _ delegate: NodeID, _ context: borrowing NodeContext
    ) -> String {
        "group=\(group) peer=\(context.name(of: peer)) delegate=\(context.name(of: delegate))"
    }

    private func transfer(_ frame: DelegationFrame, of group: GroupID) -> GroupSnapshots.Sending? {
        groups[group].sending.first {
            $0.peer == frame.receiver && $0.leaderTerm == frame.term
        }
    }

    // MARK: At the delegate

    /// Acts on a leader's frame. Returns nil if it is itself a reply, to a leadership that is over.
    private mutating func reply(
        to frame: DelegationFrame, of group: GroupID, from leader: NodeID,
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> DelegationFrame.Step? {
        switch frame.step {
        case .request, .renew: break
        case .preparing, .sending, .throttled, .installed, .declined: return nil
        }
        guard replicas[group].core.term == frame.term, replicas[group].core.leader == leader,
            replicas[group].hasState, !replicas[group].isWitness,
            frame.receiver != context.id
        else { return .declined }
        if case .request(let floor, let ceiling) = frame.step {
            // A node that has just started may have reached the leader first.
            guard peers.isLinked(frame.receiver) else { return .preparing(bytes: 0) }
            guard let stored = groups[group].durable.first, stored.id.index >= floor,
                !groups[group].isInherited
            else { return prepareSnapshot(of: group, reaching: floor, replicas, context) }
            // The ceiling rises when this replica's acknowledgements arrive.
            guard stored.id.index <= ceiling else { return .preparing(bytes: 0) }
            if transfer(frame, of: group)?.id != stored.id {
                stopSending(group, to: frame.receiver)
                sendFile(stored, to: frame.receiver, replicas, peers, &context)
            }
        }
        guard let sending = transfer(frame, of: group) else { return .declined }
        let until = context.now.boot + context.liveness.scaled(Delegation.silenceTime)
        update(sending) { $0.lease = (leader, until) }
        if sending.isThrottled, moveBudget.allowance == 0 { return .throttled }
        return .sending(bytes: sending.acknowledged)
    }

    private mutating func prepareSnapshot(
        of group: GroupID, reaching floor: LogIndex, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> DelegationFrame.Step {
        guard context.capacity.onDisk == .ample,
            context.now.boot >= groups[group].retryAt,
            !replicas[group].state.isRetired, !unsaved.needLog(of: group)
        else { return .declined }
        if replicas[group].state.applied >= floor { want(group) }
        guard let taking, taking.group == group else {
            return .preparing(bytes: 0)
        }
        return .preparing(bytes: taking.written * SnapshotLimits.chunkBytes)
    }

    // MARK: At the receiver

    /// Whether a delegate's piece may begin or continue a transfer. One that the leader has given
    /// up on may still be sending, and must not displace its successor.
    func admitsDelegate(
        _ peer: NodeID, of group: GroupID, isFirstPiece: Bool, _ replicas: borrowing LocalReplicas
    ) -> Bool {
        guard let receiving = groups[group].receiving,
            receiving.leaderTerm == replicas[group].core.term
        else { return isFirstPiece }
        return receiving.isDelegated && (isFirstPiece || receiving.from == peer)
    }
}
