internal import Bytes
internal import Commands
internal import RESP
internal import Store

extension Strings {
    static func incr(_ context: inout CommandContext, _ request: borrowing Request) {
        increment(&context, request[1], by: 1)
    }

    static func decr(_ context: inout CommandContext, _ request: borrowing Request) {
        increment(&context, request[1], by: -1)
    }

    static func incrby(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let increment = context.integer(request, 2) else { return }
        Self.increment(&context, request[1], by: increment)
    }

    static func decrby(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let decrement = context.integer(request, 2) else { return }
        guard decrement != .min else {
            return context.reply.error("ERR decrement would overflow")
        }
        increment(&context, request[1], by: -decrement)
    }

    private static func increment(
        _ context: inout CommandContext, _ key: Span<UInt8>, by increment: Int64
    ) {
        let found = context.find(key, .string)
        let old: Int64?
        switch found {
        case .refused: return
        case .missing: old = 0
        case .found(let handle): old = context.keyspace.string(handle).integer
        }
        guard let old else { return context.reply.error(ErrorText.notAnInteger) }
        let (sum, overflow) = old.addingReportingOverflow(increment)
        guard !overflow else {
            return context.reply.error(ErrorText.overflow)
        }
        if case .found(let handle) = found {
            context.keyspace.setInteger(handle, to: sum)
        } else {
            context.noteIfNew(key)
            context.keyspace.set(key, in: context.database, to: sum, expiry: .remove)
        }
        context.note(.string, "incrby", key)
        context.reply.integer(sum)
    }

    static func incrbyfloat(_ context: inout CommandContext, _ request: borrowing Request) {
        let old: LongDouble?
        switch context.find(request[1], .string) {
        case .refused: return
        case .missing: old = 0
        case .found(let handle): old = context.keyspace.string(handle).longDouble
        }
        guard let old, let increment = FloatText.parseLongDouble(request[2]) else {
            return context.reply.error(ErrorText.notAFloat)
        }
        let sum = old + increment
        guard sum.isFinite else {
            return context.reply.error("ERR increment would produce NaN or Infinity")
        }
        var text = ByteBuffer()
        LongDoubleText.append(sum, to: &text)
        context.noteIfNew(request[1])
        context.keyspace.set(
            request[1], in: context.database, to: text.readable, as: .bytes, expiry: .keep)
        context.note(.string, "incrbyfloat", request[1])
        context.reply.bulk(text.readable)
    }
}

extension StringContent {
    /// Nil if the text is not a number.
    var longDouble: LongDouble? {
        switch self {
        case .integer(let number): LongDouble(number)
        case .bytes(let bytes): FloatText.parseLongDouble(bytes)
        }
    }

    /// The number if the text is exactly an integer; else nil.
    var integer: Int64? {
        switch self {
        case .integer(let number): number
        case .bytes(let bytes): IntegerText.parse(bytes)
        }
    }
}
