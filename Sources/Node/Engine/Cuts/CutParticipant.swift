internal import Bytes
internal import NodeCore
internal import Raft
internal import Replication

/// This node's part in the cuts that any node takes, for the groups that it leads.
///
/// Safety rests on the second round alone. Pausing the commits only makes it likely to succeed, so a pause may end at any
/// time.
struct CutParticipant {
    private final class Hold {
        enum Stage { case holding, held, confirming, over }

        let coordinator: NodeID
        let request: CutMessage
        let resumeAt: Instant
        let deadline: Instant
        var stage = Stage.holding
        var isPausing = true
        /// The groups that have no position yet.
        var missing: [GroupID]
        var positions: [Cut.Position] = []
        var labels: [Cut.Label] = []
        var changes: UInt64 = 0
        /// The groups whose leadership is yet to be confirmed, each with its read round if one was begun.
        var unconfirmed: [(position: Cut.Position, round: UInt64?)] = []

        init(_ request: CutMessage, from coordinator: NodeID, _ context: borrowing NodeContext) {
            self.coordinator = coordinator
            self.request = request
            resumeAt = context.now.boot + request.pause
            deadline = context.now.boot + CutAttempt.timeout(pause: request.pause, context)
            missing = request.positions.map(\.group)
        }

        func reply(_ kind: CutMessage.Kind, then next: Stage, _ mail: inout CutMail) {
            stage = next
            let message = CutMessage(
                kind: kind, attempt: request.attempt,
                positions: positions.sorted { $0.group < $1.group },
                labels: kind == .confirmed ? labels : [], changes: changes)
            mail.append((coordinator, message))
        }
    }

    /// At most two for each coordinator: a backup's, and one that is logged.
    private var holds: [Hold] = []

    var isIdle: Bool { holds.isEmpty }

    /// Takes a coordinator's request. Call `proceed` afterwards.
    ///
    /// - Parameter waiting: the labels of this node's commands that wait for a cut now.
    mutating func receive(
        _ request: CutMessage, from node: NodeID, waiting: [Cut.Label],
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext, _ mail: inout CutMail
    ) {
        let known = holds.first { $0.coordinator == node && $0.request.attempt == request.attempt }
        switch request.kind {
        case .probe:
            var kind = CutMessage.Kind.ready
            for position in request.positions where !replicas.leads(position.group) {
                kind = .refused
            }
            mail.append(
                (
                    node,
                    CutMessage(kind: kind, attempt: request.attempt, positions: request.positions)
                ))
        case .hold where known == nil:
            for old in holds
            where old.coordinator == node && old.request.mark.isEmpty == request.mark.isEmpty {
                old.stage = .over
            }
            let hold = Hold(request, from: node, context)
            hold.labels = waiting
            holds.append(hold)
        case .confirm:
            guard let hold = known, hold.stage == .held else { return }
            // A command that has stopped waiting may be in the cut.
            hold.labels.removeAll { !waiting.contains($0) }
            beginConfirming(hold, replicas, &mail)
        case .release: known?.stage = .over
        default: break
        }
    }

    /// Continues all holds. The time must have been read after the last request arrived, since leases are compared with it.
    mutating func proceed(
        _ replicas: inout LocalReplicas, _ context: borrowing NodeContext, _ mail: inout CutMail
    ) {
        let moment = context.moment
        for hold in holds {
            if hold.deadline <= moment.now { hold.stage = .over }
            if hold.stage == .holding { takePositions(hold, &replicas, moment, &mail) }
            if hold.stage == .confirming || hold.stage == .over || hold.resumeAt <= moment.now {
                resume(hold, &replicas)
            }
            if hold.stage == .confirming { confirmLeadership(hold, &replicas, moment, &mail) }
        }
        holds.removeAll { $0.stage == .over }
    }

    // MARK: The first round

    /// Only a mark can take several turns: it must wait for a running script.
    private func takePositions(
        _ hold: Hold, _ replicas: inout LocalReplicas, _ moment: Moment, _ mail: inout CutMail
    ) {
        for group in exchange(&hold.missing, with: []) {
            guard hold.isPausing, replicas.leads(group) else {
                return hold.reply(.refused, then: .over, &mail)
            }
            if !hold.request.mark.isEmpty, !replicas[group].proposeMark(hold.request.mark, moment) {
                hold.missing.append(group)
                continue
            }
            let position = Cut.Position(
                group: group, index: replicas[group].core.lastIndex, term: replicas[group].core.term
            )
            hold.positions.append(position)
            hold.changes &+= replicas[group].lastProposedChange
            let limit = min(position.index, replicas[group].core.commitLimit)
            replicas[group].limitCommit(to: limit)
        }
        if hold.missing.isEmpty { hold.reply(.held, then: .held, &mail) }
    }

    /// Lets the groups commit again, as far as the other holds allow.
    private func resume(_ hold: Hold, _ replicas: inout LocalReplicas) {
        guard exchange(&hold.isPausing, with: false) else { return }
        var limits: [GroupID: LogIndex] = [:]
        for other in holds where other.isPausing {
            for position in other.positions where replicas.leads(at: position) {
                limits[position.group] = min(position.index, limits[position.group] ?? .max)
            }
        }
        for position in hold.positions where replicas.leads(at: position) {
            replicas[position.group].limitCommit(to: limits[position.group] ?? .max)
        }
    }

    // MARK: The second round

    /// Checks that this node has committed nothing beyond the positions.
    private func beginConfirming(
        _ hold: Hold, _ replicas: borrowing LocalReplicas, _ mail: inout CutMail
    ) {
        for position in hold.positions {
            guard replicas.leads(at: position),
                replicas[position.group].core.commit <= position.index
            else { return hold.reply(.refused, then: .over, &mail) }
            hold.unconfirmed.append((position, nil))
        }
        hold.stage = .confirming
    }

    /// Waits until the positions are committed, and proves, as for a read, that no other leader can have gone beyond them.
    private func confirmLeadership(
        _ hold: Hold, _ replicas: inout LocalReplicas, _ moment: Moment, _ mail: inout CutMail
    ) {
        for (position, begun) in exchange(&hold.unconfirmed, with: []) {
            let group = position.group
            guard replicas.leads(at: position) else {
                return hold.reply(.refused, then: .over, &mail)
            }
            if replicas[group].core.commit < position.index {
                hold.unconfirmed.append((position, nil))
            } else if !replicas[group].core.holdsLease(now: moment.now, liveness: moment.liveness) {
                let round = begun ?? replicas[group].core.beginReadRound()
                if replicas[group].core.confirmedReadRound < round {
                    hold.unconfirmed.append((position, round))
                }
            }
        }
        if hold.unconfirmed.isEmpty { hold.reply(.confirmed, then: .over, &mail) }
    }
}

extension LocalReplicas {
    fileprivate func leads(_ group: GroupID) -> Bool { contains(group) && self[group].isLeader }

    fileprivate func leads(at position: Cut.Position) -> Bool {
        contains(position.group) && self[position.group].leads(in: position.term)
    }
}
