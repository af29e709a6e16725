internal import Bytes
internal import NodeCore
internal import RESP

extension Session {
    /// What must be true between two events.
    func checkInvariants() {
        switch pipeline.wait {
        case .subscription:
            invariant(pipeline.inFlight == 0, "commands in flight behind a subscription")
            invariant(subscriptions != nil, "a confirmation of no subscription")
        case .nothing, .gather, .replicas:
            invariant(pipeline.inFlight == 0, "commands in flight that nobody waits for")
        case .transaction, .elements, .coordinatedElements:
            invariant(pipeline.inFlight == 1, "a command that goes alone is not alone")
        case .replies, .largeCommand:
            invariant(pipeline.inFlight > 0, "a session waits for no command")
        }
        invariant(
            (pipeline.wait == .gather) == (pipeline.gather != nil),
            "a gathered command that nobody awaits")
        invariant(
            (pipeline.wait == .replicas) == (pipeline.replicaWait != nil),
            "a WAIT that nobody continues")
        if pipeline.inFlight == 0 {
            invariant(pipeline.job == nil, "the coordinator owes a reply that was given")
            invariant(pipeline.inProgress.isEmpty, "a group owes a reply that was given")
            invariant(pipeline.refusedBehind == 0, "refused commands that are never answered")
            invariant(pipeline.executing.isEmpty, "a transaction in flight that is answered")
        }
        invariant(
            pipeline.refusedBehind == 0 || pipeline.wait == .replies || pipeline.inFlight > 1,
            "refused commands behind one that goes alone")
        pipeline.order.checkInvariants(inFlight: pipeline.inFlight)
        pipeline.inProgress.checkInvariants()
        invariant(pipeline.batch == nil || pipeline.job != nil, "a batch was not submitted")
        pipeline.gather?.checkInvariants()
        let isCompleted = pipeline.completing.map { $0.groupReply != nil } ?? false
        invariant(
            pipeline.inProgress.count + pipeline.order.earlyCount + (isCompleted ? 1 : 0)
                == pipeline.inFlight,
            "a command in flight that no group owes a reply to")

        if let transaction {
            invariant(
                pipeline.wait == .nothing && leaseMark == nil,
                "MULTI while earlier commands are in flight")
            invariant(transaction.groupReply == nil, "a transaction is answered before its EXEC")
            transaction.checkInvariants()
        }
        if let completing = pipeline.completing {
            invariant(
                pipeline.inFlight == 1, "commands in flight with one that the node must complete")
            invariant(!completing.ownCommands.isEmpty, "a transaction with nothing to complete")
            completing.checkInvariants()
        } else {
            invariant(pipeline.wait != .transaction, "a transaction that nobody completes")
        }

        invariant(
            leaseMark == nil || pipeline.wait == .nothing,
            "commands in flight behind provisional replies")
        invariant(input.cursor <= input.bytes.count, "more input was executed than there is")
        invariant(input.cursor == 0 || leaseMark != nil, "executed input is kept for nothing")
        invariant(
            !input.isParsed || isClosing
                || input.cursor + input.parser.consumed <= input.bytes.count,
            "a parsed command's bytes are gone")
        invariant(flow.queuedInHost >= 0, "the host holds less than nothing")
        invariant(
            flow.allowance >= EngineLimits.heldOutputBytesMax,
            "a session may have less unsent output than at its start")
    }
}
