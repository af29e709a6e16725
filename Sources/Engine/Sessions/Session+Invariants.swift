internal import Bytes
internal import RESP

extension Session {
    /// What must be true between two events.
    func checkInvariants() {
        switch wait {
        case .subscription:
            invariant(inFlight == 0, "commands in flight behind a subscription")
            invariant(subscriptions != nil, "a confirmation of no subscription")
        case .nothing, .gather, .replicas:
            invariant(inFlight == 0, "commands in flight that nobody waits for")
        case .transaction, .elements, .coordinatedElements:
            invariant(inFlight == 1, "a command that goes alone is not alone")
        case .answers, .largeCommand:
            invariant(inFlight > 0, "a session waits for no command")
        }
        invariant((wait == .gather) == (gather != nil), "a gathered command that nobody awaits")
        invariant((wait == .replicas) == (replicaWait != nil), "a WAIT that nobody continues")
        if inFlight == 0 {
            invariant(job == nil, "the coordinator owes an answer that was given")
            invariant(underWay.isEmpty, "a group owes an answer that was given")
            invariant(refusedBehind == 0, "refused commands that are never answered")
            invariant(executing.isEmpty, "a transaction in flight that is answered")
        }
        invariant(
            refusedBehind == 0 || wait == .answers || inFlight > 1,
            "refused commands behind one that goes alone")
        order.checkInvariants(inFlight: inFlight)
        underWay.checkInvariants()
        gather?.checkInvariants()
        let isCompleted = completing.map { $0.groupReply != nil } ?? false
        invariant(
            underWay.count + order.earlyCount + (isCompleted ? 1 : 0) == inFlight,
            "a command in flight that no group owes an answer to")

        if let transaction {
            invariant(
                wait == .nothing && leaseMark == nil, "MULTI while earlier commands are in flight")
            invariant(transaction.groupReply == nil, "a transaction is answered before its EXEC")
            transaction.checkInvariants()
        }
        if let completing {
            invariant(inFlight == 1, "commands in flight with one that the node must complete")
            invariant(!completing.ownCommands.isEmpty, "a transaction with nothing to complete")
            completing.checkInvariants()
        } else {
            invariant(wait != .transaction, "a transaction that nobody completes")
        }

        invariant(
            leaseMark == nil || wait == .nothing, "commands in flight behind provisional replies")
        invariant(cursor <= input.count, "more input was executed than there is")
        invariant(cursor == 0 || leaseMark != nil, "executed input is kept for nothing")
        invariant(
            !parsed || isClosing || cursor + parser.consumed <= input.count,
            "a parsed command's bytes are gone")
        invariant(queuedInHost >= 0, "the host holds less than nothing")
        invariant(
            outputAllowance >= EngineLimits.heldOutputBytesMax,
            "a session may have less unsent output than at its start")
    }
}
