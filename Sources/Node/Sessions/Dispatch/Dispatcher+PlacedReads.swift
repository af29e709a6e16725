internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// How far a session's input has been searched for a write that follows its reads. Positions are
/// relative to the next command to execute, so that no byte is searched twice.
struct WriteSearch {
    private enum Outcome { case open, write, barrier }

    private var group = GroupID.system
    private var end = 0
    private var outcome = Outcome.open

    /// Moves past the command at the front, which was executed.
    mutating func advance(by bytes: Int) {
        end -= bytes
        if end <= 0 { self = WriteSearch() }
    }

    /// Whether the first request is followed by a write to `group`, with only reads of that group
    /// between.
    ///
    /// - Parameters:
    ///   - first: the length of the first request.
    ///   - input: starts with the first request.
    ///   - judge: nil for a read of the group, true for a write to it, false for anything else,
    ///     which ends the search.
    mutating func finds(
        _ group: GroupID, behind first: Int, in input: Span<UInt8>, limit: Int,
        parser: inout RequestParser, _ judge: (Request) -> Bool?
    ) -> Bool {
        if self.group != group { self = WriteSearch() }
        self.group = group
        end = max(end, first)
        while outcome == .open, end < input.count, end < limit {
            parser.reset()
            let rest = input.extracting(end..<input.count)
            switch parser.parse(rest) {
            case .incomplete: return false
            case .failed: outcome = .barrier
            case .empty: end += parser.consumed
            case .request:
                switch judge(parser.request(over: rest)) {
                case nil: end += parser.consumed
                case true?: outcome = .write
                case false?: outcome = .barrier
                }
            }
        }
        return outcome == .write
    }
}

/// Reads between the writes of a pipeline: see `PlacedReads`.
extension Dispatcher {
    /// Whether a read that cannot be served now may be placed among the session's writes, provided that a write follows
    /// it.
    func mayPlaceRead(
        _ session: borrowing Session, _ group: GroupID, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        replicas.keeps(group) && replicas[group].takesPlacedReads
            && maySend(session, .writes, group, router, context)
    }

    /// Places the session's next request, a read, before a write that the client has already sent
    /// after it. Without such a write it is an ordinary read, which waits for the writes before it.
    mutating func placeRead(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        group: GroupID, _ router: inout Router, _ reads: inout ReadAccess,
        _ context: inout NodeContext
    ) -> Step {
        let request = parser.request(over: input)
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a read that is not in the table")
        }
        guard isWriteBehind(&session, parser.consumed, input, group: group, router, context) else {
            return queueRead(
                &session, request, spec, group: group, &router, reads.replicas, &context)
        }
        if router.routes.ids.onlyData == nil {
            // The read may hit a lock, and only a logged read can make the following write wait. The parents of a merge
            // count, because transactions that began across them take their locks in the child.
            return queueWrite(&session, request, spec, group: group, &router, &context)
        }
        if session.pipeline.refusedBehind > 0
            || isOverloaded(group, .writes, session, router, context)
        {
            return refuseOverload(&session, spec, &context)
        }
        let placed = reads.replicas[group].placedReadBytes
        if let step = awaitCapacity(&session, in: router.routes[group], beside: placed, context) {
            return step
        }
        let number = reads.place(
            in: group, request,
            after: router.routes[group].writes.outstanding(
                session.pipeline.inProgress.last(in: .writes, of: group), of: session.id),
            before: router.routes[group].writes.next, flags: session.flags,
            database: session.database)
        router.routes[group].addPlacedRead(
            number, session.nextItem(UInt16(spec.id), now: context.now))
        context.diagnostics.commands.step(spec.id)
        session.pipeline.begin(.writes, group)
        return .done
    }

    private mutating func isWriteBehind(
        _ session: inout Session, _ first: Int, _ input: Span<UInt8>, group: GroupID,
        _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard input.count > first else { return false }
        var parser = waiting.takeSearchParser(limits: context.respLimits)
        let isRESP3 = session.resp == .three
        let isFound = session.input.search.finds(
            group, behind: first, in: input, limit: context.limits.sessionBytesPerTurn,
            parser: &parser
        ) { request in
            if request.matches(0, "skein.tag"), RequestTags.parse(request)?.wantsReply == false,
                request.count == 3 || isRESP3
            {
                return nil
            }
            guard case .found(let spec) = CommandTable.resolve(request), case .keyed = spec.scope,
                router.group(of: request, spec, context) == group
            else { return false }
            guard spec.isWrite else { return nil }
            if spec.mayWait(request) { return false }
            // A large write is sent in fragments, and only when the session has nothing else in
            // flight. So no read can wait for it.
            return encodedArgumentsCount(of: request) <= context.limits.inlineCommandBytes
        }
        waiting.giveBack(parser)
        return isFound
    }
}
