internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The list commands for ends, lengths and ranges. `Lists+Middle.swift` has those for the middle.
enum Lists {
    enum End {
        case left
        case right

        var popEvent: StaticString { self == .left ? "lpop" : "rpop" }
    }

    static func lpush(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let list = context.listOrNew(request[1]) else { return }
        for position in 2..<request.count { list.pushFirst(request[position]) }
        context.note(.list, "lpush", request[1])
        context.reply.integer(Int64(list.count))
    }

    static func rpush(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let list = context.listOrNew(request[1]) else { return }
        for position in 2..<request.count { list.pushLast(request[position]) }
        context.note(.list, "rpush", request[1])
        context.reply.integer(Int64(list.count))
    }

    static func lpushx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let list = context.list(request[1], orElse: Missing.zero)?.value else { return }
        for position in 2..<request.count { list.pushFirst(request[position]) }
        context.note(.list, "lpush", request[1])
        context.reply.integer(Int64(list.count))
    }

    static func rpushx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let list = context.list(request[1], orElse: Missing.zero)?.value else { return }
        for position in 2..<request.count { list.pushLast(request[position]) }
        context.note(.list, "rpush", request[1])
        context.reply.integer(Int64(list.count))
    }

    static func lpop(_ context: inout CommandContext, _ request: borrowing Request) {
        pop(&context, request, .left, "lpop")
    }

    static func rpop(_ context: inout CommandContext, _ request: borrowing Request) {
        pop(&context, request, .right, "rpop")
    }

    private static func pop(
        _ context: inout CommandContext, _ request: borrowing Request, _ end: End,
        _ name: StaticString
    ) {
        guard request.count <= 3 else { return context.wrongArity(name) }
        guard request.count == 3 else {
            guard let (handle, list) = context.list(request[1], orElse: Missing.null) else {
                return
            }
            list.pop(end) { context.reply.bulk($0) }
            context.note(.list, name, request[1])
            context.removeIfEmpty(handle, request[1])
            return
        }
        guard let wanted = context.count(request, 2) else { return }
        guard let (handle, list) = context.list(request[1], orElse: Missing.nullArray) else {
            return
        }
        let popped = min(wanted, list.count)
        context.reply.array(popped)
        for _ in 0..<popped { list.pop(end) { context.reply.bulk($0) } }
        if popped > 0 { context.note(.list, name, request[1]) }
        context.removeIfEmpty(handle, request[1])
    }

    /// Pops from the first key that exists.
    static func lmpop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let arguments = MultiPop(&context, request, end: { End($0, $1) }) else {
            return
        }
        for position in arguments.keys {
            switch context.find(request[position], .list) {
            case .refused: return
            case .missing: continue
            case .found(let handle):
                pop(&context, request, position, handle, arguments)
                return
            }
        }
        context.reply.nullArray()
    }

    /// The part of LMPOP and BLMPOP after a key was found.
    static func pop(
        _ context: inout CommandContext, _ request: borrowing Request, _ position: Int,
        _ handle: KeyHandle, _ arguments: MultiPop<End>
    ) {
        let list = context.keyspace.list(handle)
        let popped = min(arguments.count, list.count)
        context.reply.array(2)
        context.reply.bulk(request[position])
        context.reply.array(popped)
        for _ in 0..<popped { list.pop(arguments.end) { context.reply.bulk($0) } }
        context.note(.list, arguments.end.popEvent, request[position])
        context.removeIfEmpty(handle, request[position])
    }

    static func llen(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let list = context.list(request[1], orElse: Missing.zero)?.value else { return }
        context.reply.integer(Int64(list.count))
    }

    static func lrange(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let start = context.integer(request, 2), let end = context.integer(request, 3) else {
            return
        }
        guard let list = context.list(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        guard let range = Ranges.clamp(start, end, count: Int64(list.count)) else {
            return context.reply.emptyArray()
        }
        context.reply.array(range.count)
        list.forEach(in: range) {
            context.reply.bulk($0)
            return !context.reply.isCut
        }
    }

    static func ltrim(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let start = context.integer(request, 2), let end = context.integer(request, 3),
            let (handle, list) = context.list(request[1], orElse: { $0.reply.ok() })
        else { return }
        list.trim(to: Ranges.clamp(start, end, count: Int64(list.count)) ?? 0..<0)
        context.note(.list, "ltrim", request[1])
        context.removeIfEmpty(handle, request[1])
        context.reply.ok()
    }

    static func lmove(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let from = End(request, 3), let to = End(request, 4) else {
            return context.reply.error(ErrorText.syntax)
        }
        move(&context, request, from, to)
    }

    static func rpoplpush(_ context: inout CommandContext, _ request: borrowing Request) {
        move(&context, request, .right, .left)
    }

    static func move(
        _ context: inout CommandContext, _ request: borrowing Request, _ from: End, _ to: End
    ) {
        guard let source = context.list(request[1], orElse: Missing.null)?.value else {
            return
        }
        let bytes = source.withElement(at: from == .left ? 0 : source.count - 1) { $0.count }
        guard context.mayLookAt(bytes: bytes ?? 0) else { return }
        // This also rejects a target of another type before anything changes.
        guard let target = context.listOrNew(request[2]) else { return }
        // Copied, because both may be the same list, whose memory can move.
        var element = ByteBuffer()
        source.pop(from) { element.append($0) }
        target.push(element.readable, to)
        context.note(.list, to == .left ? "lpush" : "rpush", request[2])
        context.note(.list, from.popEvent, request[1])
        context.reply.bulk(element.readable)
        // Creating the target may have made the first handle stale.
        if case .found(let handle) = context.find(request[1], .list) {
            context.removeIfEmpty(handle, request[1])
        }
    }
}

extension Lists.End {
    /// LEFT or RIGHT at `position`; nil for anything else.
    init?(_ request: borrowing Request, _ position: Int) {
        if request.matches(position, "left") {
            self = .left
        } else if request.matches(position, "right") {
            self = .right
        } else {
            return nil
        }
    }
}

extension ListValue {
    fileprivate func push(_ bytes: Span<UInt8>, _ end: Lists.End) {
        switch end {
        case .left: pushFirst(bytes)
        case .right: pushLast(bytes)
        }
    }

    func pop(_ end: Lists.End, _ body: (Span<UInt8>) -> Void) {
        switch end {
        case .left: popFirst(body)
        case .right: popLast(body)
        }
    }
}
