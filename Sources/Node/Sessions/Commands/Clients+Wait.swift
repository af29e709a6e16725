internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Replication
internal import Routing
internal import Settings

/// WAIT and WAITAOF: see `ReplicaWait`.
extension Clients {
    mutating func waitForReplicas(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let countsDisks = request.count == 4
        if countsDisks {
            guard let local = request.integer(1) else {
                return reply(index, &context) { $0.error(ErrorText.notAnInteger) }
            }
            guard 0...1 ~= local else {
                return reply(
                    index, "ERR value is out of range, value must between 0 and 1", &context)
            }
            guard (request.integer(2) ?? -1) >= 0 else {
                return reply(index, "ERR value is out of range, must be positive", &context)
            }
            // Otherwise leaders do not know what their followers have synced.
            guard context.configuration.appendfsync == .always else {
                return reply(index, "ERR WAITAOF needs appendfsync always", &context)
            }
        }
        guard let wanted = request.integer(request.count - 2) else {
            return reply(index, &context) { $0.error(ErrorText.notAnInteger) }
        }
        guard let timeout = request.integer(request.count - 1) else {
            return reply(index, "ERR timeout is not an integer or out of range", &context)
        }
        if let error = ErrorText.refusal(ofTimeout: timeout) {
            return reply(index, &context) { $0.error(error) }
        }
        let longest = Interval.milliseconds(min(timeout, EngineLimits.blockingTimeMax))
        sessions[index].pipeline.startedAt = context.now.boot
        sessions[index].pipeline.blockedIn = request.arguments
        countReplicas(
            index,
            ReplicaWait(
                router.dataGroups, wanted: wanted, countsDisks: countsDisks,
                deadline: timeout == 0 ? .distantFuture : context.now.boot + longest,
                tableID: UInt16(spec.id)), &router, context)
        return .started
    }

    mutating func countReplicas(
        _ index: Int, _ wait: ReplicaWait, _ router: inout Router, _ context: borrowing NodeContext
    ) {
        var wait = wait
        wait.regroup(router.dataGroups)
        sessions[index].pipeline.begin(
            Gather(
                merge: .replicas, tableID: wait.tableID, groups: wait.targets.map(\.group),
                replicaWait: wait))
        for target in wait.targets {
            enqueue(
                index, target.group, wait.request(for: target.index),
                command: CommandStatistics.none, flags: .countsReplicas, isWrite: false, &router,
                context)
        }
    }

    /// Schedules another poll if too few replicas have the client's writes. Returns false if WAIT should reply now.
    mutating func pause(
        _ index: Int, _ wait: ReplicaWait, _ router: inout Router, _ context: inout NodeContext
    ) -> Bool {
        guard !wait.isOver(now: context.now.boot) else { return false }
        var wait = wait
        let next = wait.nextQuestion(now: context.now.boot)
        sessions[index].pipeline.pause(wait)
        if sessions[index].input.hasEnded {
            stopWaiting(index, &router, &context)
            return true
        }
        dispatcher.waiting.sleep(sessions[index].id, until: next)
        return true
    }

    /// Polls the leaders again for the WAIT clients whose backoff has elapsed.
    mutating func continueReplicaWaits(_ router: inout Router, _ context: borrowing NodeContext) {
        while let session = dispatcher.waiting.takeDue(now: context.now.boot) {
            guard let index = sessions.index(of: session) else { continue }
            continueReplicaWait(index, &router, context)
        }
    }

    private mutating func continueReplicaWait(
        _ index: Int, _ router: inout Router, _ context: borrowing NodeContext
    ) {
        guard let wait = sessions[index].pipeline.endPause() else { return }
        countReplicas(index, wait, &router, context)
    }

    /// CLIENT UNBLOCK. Returns false if the client is not in WAIT.
    mutating func unblockReplicaWait(
        _ index: Int, _ end: BlockedClients.End, _ router: inout Router,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard sessions[index].pipeline.endReplicaWait(end) else { return false }
        continueReplicaWait(index, &router, context)
        return true
    }
}
