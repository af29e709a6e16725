internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// Commands that set, return and remove the expiry of keys.
enum Expiry {
    static func expire(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiry(&context, request, .seconds, isRelative: true, command: "expire")
    }

    static func pexpire(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiry(&context, request, .milliseconds, isRelative: true, command: "pexpire")
    }

    static func expireat(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiry(&context, request, .seconds, isRelative: false, command: "expireat")
    }

    static func pexpireat(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiry(&context, request, .milliseconds, isRelative: false, command: "pexpireat")
    }

    /// Unlike SET's options, these accept times in the past, which delete the key.
    private static func setExpiry(
        _ context: inout CommandContext, _ request: borrowing Request, _ unit: ExpiryOption.Unit,
        isRelative: Bool, command: StaticString
    ) {
        guard let conditions = context.expireConditions(request) else { return }
        guard let number = context.integer(request, 2) else { return }
        guard
            let time = ExpiryOption.milliseconds(
                number, unit, since: isRelative ? context.now : context.keyspace.ahead)
        else {
            ExpiryOption.writeInvalid(&context, command)
            return
        }
        guard let handle = context.find(request[1]),
            conditions.allow(context.keyspace.expiry(of: handle), time)
        else {
            return context.reply.integer(0)
        }
        context.expire(handle, request[1], at: time)
        context.reply.integer(1)
    }

    /// Milliseconds rounded to the nearest second, half up; cannot overflow.
    private static func seconds(_ milliseconds: Int64) -> Int64 {
        milliseconds / 1000 + (milliseconds % 1000 >= 500 ? 1 : 0)
    }

    static func ttl(_ context: inout CommandContext, _ request: borrowing Request) {
        context.replyExpiry(request[1]) { seconds($0 - $1) }
    }

    static func pttl(_ context: inout CommandContext, _ request: borrowing Request) {
        context.replyExpiry(request[1]) { $0 - $1 }
    }

    static func expiretime(_ context: inout CommandContext, _ request: borrowing Request) {
        let ahead = context.keyspace.ahead
        context.replyExpiry(request[1]) { time, _ in seconds(timeOfDay(time, ahead)) }
    }

    static func pexpiretime(_ context: inout CommandContext, _ request: borrowing Request) {
        let ahead = context.keyspace.ahead
        context.replyExpiry(request[1]) { time, _ in timeOfDay(time, ahead) }
    }

    /// Converts a log time to milliseconds since 1970; `.max` on overflow.
    private static func timeOfDay(_ time: Int64, _ ahead: Int64) -> Int64 {
        let (result, overflow) = time.subtractingReportingOverflow(ahead)
        return overflow ? .max : result
    }

    static func persist(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.find(request[1]), context.keyspace.expiry(of: handle) != nil
        else {
            return context.reply.integer(0)
        }
        context.keyspace.setExpiry(handle, nil)
        context.note(.generic, "persist", request[1])
        context.reply.integer(1)
    }
}

/// NX, XX, GT and LT of the EXPIRE and HEXPIRE commands.
struct ExpireConditions: OptionSet {
    let rawValue: UInt8
    static let ifNone = ExpireConditions(rawValue: 1)
    static let ifAny = ExpireConditions(rawValue: 2)
    static let ifLater = ExpireConditions(rawValue: 4)
    static let ifEarlier = ExpireConditions(rawValue: 8)

    /// The condition in an argument, if it is one.
    static func named(_ request: borrowing Request, _ position: Int) -> ExpireConditions? {
        if request.matches(position, "nx") { return .ifNone }
        if request.matches(position, "xx") { return .ifAny }
        if request.matches(position, "gt") { return .ifLater }
        return request.matches(position, "lt") ? .ifEarlier : nil
    }

    /// A key without an expiry is treated as one that never expires.
    func allow(_ old: Int64?, _ new: Int64) -> Bool {
        if contains(.ifNone), old != nil { return false }
        if contains(.ifAny), old == nil { return false }
        if contains(.ifLater) {
            guard let old, new > old else { return false }
        }
        if contains(.ifEarlier), let old, new >= old { return false }
        return true
    }
}

extension CommandContext {
    /// Parses the options after the time. Writes the error reply and returns nil for an invalid
    /// one.
    fileprivate mutating func expireConditions(_ request: borrowing Request) -> ExpireConditions? {
        var conditions: ExpireConditions = []
        for position in stride(from: 3, to: request.count, by: 1) {
            guard let condition = ExpireConditions.named(request, position) else {
                reply.error("ERR Unsupported option ", request[position].beforeZero)
                return nil
            }
            conditions.insert(condition)
        }
        if conditions.contains(.ifNone), conditions != .ifNone {
            return refuse("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if conditions.contains([.ifLater, .ifEarlier]) {
            return refuse("ERR GT and LT options at the same time are not compatible")
        }
        return conditions
    }

    /// Replies with `form(expiry, now)` for a key's expiry, -1 if it has none, -2 if there is no
    /// key.
    fileprivate mutating func replyExpiry(
        _ key: Span<UInt8>, _ form: (Int64, Int64) -> Int64
    ) {
        guard let handle = peek(key) else {
            return reply.integer(-2)
        }
        guard let expiry = keyspace.expiry(of: handle) else {
            return reply.integer(-1)
        }
        reply.integer(form(expiry, min(expiry, now)))
    }
}
