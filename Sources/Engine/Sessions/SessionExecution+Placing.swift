internal import Bytes
internal import Commands
internal import DequeModule
internal import RESP
internal import Raft
internal import Replication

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

// Reads between the writes of a pipeline: see `PlacedReads`.
extension NodeState {
    /// Whether a read that cannot be answered now may take a place among the session's writes,
    /// provided that a write follows it.
    func mayPlaceRead(_ session: borrowing Session, _ group: GroupID) -> Bool {
        keeps(group) && replicas[group].takesPlacedReads
            && maySend(session, .writes, group)
    }

    /// Places the session's next request, a read, before a write that the client has already sent
    /// after it. Without such a write it is an ordinary read, which waits for the writes before it.
    mutating func placeRead(
        _ session: inout Session, _ parser: borrowing RequestParser, _ input: Span<UInt8>,
        group: GroupID, now: ClockReading
    ) -> Step {
        let request = parser.request(over: input)
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a read that is not in the table")
        }
        guard isWriteBehind(&session, parser.consumed, input, group: group) else {
            return queueRead(&session, request, spec, group: group, now: now)
        }
        if routes.ids.onlyData == nil {
            // It may meet a lock, and only in the log can it make the write behind it wait.
            return queueWrite(&session, request, spec, group: group, now: now)
        }
        if session.refusedBehind > 0 || isOverloaded(group, .writes, session, now: now) {
            return refuseOverload(&session, spec)
        }
        guard
            routes[group].byteCount + replicas[group].placedReadBytes < limits.queueBytes
        else {
            return blocked(&session, now: now)
        }
        let number = replicas[group].place(
            request,
            after: routes[group].writes.unanswered(
                session.underWay.last(in: .writes, of: group), of: session.id),
            before: routes[group].writes.next, flags: session.flags,
            database: session.database)
        routes[group].addPlacedRead(
            number,
            CommandQueue.Item(
                session: session.id, ticket: session.nextTicket, encodedBytes: 0,
                command: UInt16(spec.id), queuedAt: now.boot))
        diagnostics.commands.step(spec.id)
        session.begin(.writes, group)
        return .done
    }

    private mutating func isWriteBehind(
        _ session: inout Session, _ first: Int, _ input: Span<UInt8>, group: GroupID
    ) -> Bool {
        guard input.count > first else { return false }
        var parser = waiting.takeSearchParser(limits: respLimits)
        let isFound = session.search.finds(
            group, behind: first, in: input, limit: limits.sessionBytesPerTurn, parser: &parser
        ) { request in
            guard case .found(let spec) = CommandTable.resolve(request), case .keyed = spec.scope,
                self.group(of: request, spec) == group
            else { return false }
            guard spec.isWrite else { return nil }
            if spec.mayWait(request) { return false }
            // A large write is sent in fragments, and only when the session has nothing else in
            // flight. So no read can wait for it.
            return encodedArgumentsCount(of: request) <= limits.inlineCommandBytes
        }
        waiting.giveBack(parser)
        return isFound
    }

    /// Turns placed reads into ordinary ones if no write has followed them, and their clients'
    /// previous writes are answered.
    mutating func releasePlacedReads(_ group: GroupID) {
        let positions = readsToRelease(group)
        guard !positions.isEmpty else { return }
        // The last one of each session.
        var last: [SessionID: UInt64] = [:]
        for read in replicas[group].takePlacedReads(at: positions) {
            guard let item = routes[group].takePlacedRead(read.number) else {
                invariantFailed("a placed read that nobody waits for")
            }
            let number = routes[group].release(
                item, after: last[item.session] ?? 0, flags: read.flags, database: read.database,
                arguments: read.arguments)
            last[item.session] = number
            waiting.readReleased(item.session, as: number, of: group)
        }
    }

    /// The placed reads that wait for a write that has not come, and for nothing else.
    ///
    /// All such reads of a session are released together, whatever others wait for: a later read
    /// must not overtake one that stayed behind.
    func readsToRelease(_ group: GroupID, atMost most: Int = .max) -> [Int] {
        var positions: [Int] = []
        var start = replicas[group].placedReadCount
        while start > 0,
            replicas[group].placedRead(at: start - 1).place == routes[group].writes.next
        {
            start -= 1
        }
        // Many reads in a row wait for the same write.
        var (previous, isAwaited): (UInt64, Bool) = (0, false)
        while start < replicas[group].placedReadCount, positions.count < most {
            let read = replicas[group].placedRead(at: start)
            if read.previous != previous {
                (previous, isAwaited) = (
                    read.previous, routes[group].writes.awaits(read.previous)
                )
            }
            if !isAwaited { positions.append(start) }
            start += 1
        }
        return positions
    }

    /// Gives up the group's oldest write or placed read, if it was queued at `limit` or earlier.
    mutating func giveUpOldest(
        _ group: GroupID, queuedBefore limit: Instant
    ) -> (item: CommandQueue.Item, neverSent: Bool)? {
        if let write = routes[group].giveUpWrite(queuedBefore: limit) { return write }
        guard replicas.contains(group), let (number, read) = routes[group].placedReads.first,
            read.queuedAt <= limit,
            replicas[group].placedReadCount > 0, replicas[group].placedRead(at: 0).number == number
        else { return nil }
        _ = replicas[group].takePlacedReads(at: [0])
        _ = routes[group].takePlacedRead(number)
        return (read, true)
    }
}
