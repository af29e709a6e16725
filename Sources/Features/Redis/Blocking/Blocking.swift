internal import Commands
internal import RESP
internal import Store

/// The commands that wait until a list or a sorted set has elements.
///
/// The handlers never wait themselves. They reply at once, or say in `CommandContext.attempt` that
/// the client must wait. Replicas then try again when one of the keys was written. In mode `.read`, a
/// leader only learns whether there would be a reply.
enum Blocking {
    static func blpop(_ context: inout CommandContext, _ request: borrowing Request) {
        popOne(&context, request, .left)
    }

    static func brpop(_ context: inout CommandContext, _ request: borrowing Request) {
        popOne(&context, request, .right)
    }

    private static func popOne(
        _ context: inout CommandContext, _ request: borrowing Request, _ end: Lists.End
    ) {
        let last = request.count - 1
        guard let (position, handle) = context.first(request, 1..<last, .list, timeout: last)
        else { return }
        context.reply.array(2)
        context.reply.bulk(request[position])
        context.keyspace.list(handle).pop(end) { context.reply.bulk($0) }
        context.note(.list, end.popEvent, request[position])
        context.removeIfEmpty(handle, request[position])
    }

    static func blmove(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let from = Lists.End(request, 3), let to = Lists.End(request, 4) else {
            return context.reply.error(ErrorText.syntax)
        }
        move(&context, request, from, to, timeout: 5)
    }

    static func brpoplpush(_ context: inout CommandContext, _ request: borrowing Request) {
        move(&context, request, .right, .left, timeout: 3)
    }

    private static func move(
        _ context: inout CommandContext, _ request: borrowing Request, _ from: Lists.End,
        _ to: Lists.End, timeout: Int
    ) {
        guard context.first(request, 1..<2, .list, timeout: timeout, orElse: Missing.null) != nil
        else { return }
        Lists.move(&context, request, from, to)
    }

    static func blmpop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard
            let arguments = MultiPop(&context, request, from: 2, end: { Lists.End($0, $1) }),
            let (position, handle) = context.first(request, arguments.keys, .list, timeout: 1)
        else { return }
        Lists.pop(&context, request, position, handle, arguments)
    }

    static func bzpopmin(_ context: inout CommandContext, _ request: borrowing Request) {
        popMember(&context, request, max: false)
    }

    static func bzpopmax(_ context: inout CommandContext, _ request: borrowing Request) {
        popMember(&context, request, max: true)
    }

    private static func popMember(
        _ context: inout CommandContext, _ request: borrowing Request, max: Bool
    ) {
        let last = request.count - 1
        guard let (position, handle) = context.first(request, 1..<last, .sortedSet, timeout: last)
        else { return }
        context.reply.array(3)
        context.reply.bulk(request[position])
        context.pop(1, from: context.keyspace.sortedSet(handle), max: max, nested: false)
        context.note(.sortedSet, max ? "zpopmax" : "zpopmin", request[position])
        context.removeIfEmpty(handle, request[position])
    }

    static func bzmpop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let arguments = MultiPop(&context, request, from: 2, end: SortedSets.isMax),
            let (position, handle) = context.first(request, arguments.keys, .sortedSet, timeout: 1)
        else { return }
        SortedSets.pop(&context, request, position, handle, arguments)
    }
}

extension CommandContext {
    /// The first key that has elements. Nil if there is none, or if the arguments are wrong; then
    /// the reply is written, unless the client must wait.
    ///
    /// - Parameter missing: writes the reply of a command that does not wait.
    fileprivate mutating func first(
        _ request: borrowing Request, _ keys: Range<Int>, _ kind: ValueKind, timeout: Int,
        orElse missing: (inout CommandContext) -> Void = Missing.nullArray
    ) -> (position: Int, handle: KeyHandle)? {
        guard let milliseconds = BlockingAttempt.timeout(request, at: timeout) else {
            return refuse("ERR timeout is not a float or out of range")
        }
        if let error = ErrorText.refusal(ofTimeout: milliseconds) {
            return refuse(error)
        }
        // The other keys are left to those who have waited longer for them.
        if let written = attempt?.key, written > 0, !holds(kind, request[written]) {
            attempt?.mustWait = true
            return nil
        }
        for position in keys {
            guard let handle = lookUp(request[position]) else { continue }
            if keyspace.kind(of: handle) == kind {
                return mode == .apply ? (position, handle) : nil
            }
            if let attempt, attempt.isLater, attempt.key == 0 { continue }
            return refuse(ErrorText.wrongType)
        }
        if attempt == nil { missing(&self) } else { attempt?.mustWait = true }
        return nil
    }

    private mutating func holds(_ kind: ValueKind, _ key: Span<UInt8>) -> Bool {
        guard let handle = keyspace.locate(key, in: database) else { return false }
        return isAlive(handle) && keyspace.kind(of: handle) == kind
    }

    mutating func lookUp(_ key: Span<UInt8>) -> KeyHandle? {
        if mode == .apply { return find(key) }
        // A leader's question is no client's read, and not counted as one.
        guard let handle = keyspace.locate(key, in: database), isAlive(handle) else { return nil }
        return handle
    }
}
