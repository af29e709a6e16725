internal import Commands
internal import RESP
internal import Store

// SET and its variants with an expiry. As in Redis, options are parsed before any lookup, so that a
// syntax error takes precedence over WRONGTYPE.
extension Strings {
    static func set(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count > 3 else {
            // The hot path: one lookup, no options.
            context.setString(request[1], to: request[2])
            context.note(.string, "set", request[1])
            context.reply.ok()
            return
        }
        guard let options = SetOptions(parsing: request, from: 3, getex: false) else {
            return context.reply.error(ErrorText.syntax)
        }
        var change = options.keepsExpiry ? ExpiryChange.keep : .remove
        if let expiry = options.expiry {
            guard let time = expiry.time(&context, request, command: "set") else { return }
            change = .set(time)
        }
        guard let isMet = context.allows(options, request) else { return }
        if options.returnsOld {
            guard context.replyOldString(request[1]) else { return }
        }
        guard isMet else {
            if !options.returnsOld { context.reply.null() }
            return
        }
        context.setString(request[1], to: request[2], expiry: change)
        context.note(.string, "set", request[1])
        if options.expiry != nil { context.note(.generic, "expire", request[1]) }
        if !options.returnsOld { context.reply.ok() }
    }

    static func setnx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.find(request[1]) == nil else {
            return context.reply.integer(0)
        }
        context.setString(request[1], to: request[2])
        context.note(.string, "set", request[1])
        context.reply.integer(1)
    }

    static func setex(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiring(&context, request, .seconds, command: "setex")
    }

    static func psetex(_ context: inout CommandContext, _ request: borrowing Request) {
        setExpiring(&context, request, .milliseconds, command: "psetex")
    }

    private static func setExpiring(
        _ context: inout CommandContext, _ request: borrowing Request, _ unit: ExpiryOption.Unit,
        command: StaticString
    ) {
        let option = ExpiryOption.relative(unit, at: 2)
        guard let time = option.time(&context, request, command: command) else { return }
        context.setString(request[1], to: request[3], expiry: .set(time))
        context.note(.string, "set", request[1])
        context.note(.generic, "expire", request[1])
        context.reply.ok()
    }

    static func getex(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = SetOptions(parsing: request, from: 2, getex: true) else {
            return context.reply.error(ErrorText.syntax)
        }
        guard let handle = context.string(request[1], orElse: Missing.null) else { return }
        guard let expiry = options.expiry else {
            context.replyString(handle)
            if options.persists, context.keyspace.expiry(of: handle) != nil {
                context.keyspace.setExpiry(handle, nil)
                context.note(.generic, "persist", request[1])
            }
            return
        }
        guard let time = expiry.time(&context, request, command: "getex") else { return }
        context.replyString(handle)
        context.expire(handle, request[1], at: time)
    }
}

/// The options of SET, GETEX and MSETEX.
private struct SetOptions {
    enum Condition {
        case always
        case ifAbsent
        case ifPresent
        /// If the value passes a comparison with that argument.
        case ifValue(ValueComparison, position: Int)
    }

    var condition = Condition.always
    var returnsOld = false
    var keepsExpiry = false
    var persists = false
    var expiry: ExpiryOption?

    /// Nil on a syntax error. An option may be repeated; the last one counts, as in Redis.
    init?(parsing request: borrowing Request, from start: Int, getex: Bool) {
        var position = start
        while position < request.count {
            if !getex, let option = Self.condition(request, position), allows(option) {
                condition = option
                if case .ifValue = option { position += 1 }
            } else if !getex, request.matches(position, "get") {
                returnsOld = true
            } else if !getex, request.matches(position, "keepttl"), expiry == nil {
                keepsExpiry = true
            } else if getex, request.matches(position, "persist"), expiry == nil {
                persists = true
            } else if !keepsExpiry, !persists, position + 1 < request.count,
                let option = ExpiryOption.named(request, position), isSame(option)
            {
                expiry = option
                position += 1
            } else {
                return nil
            }
            position += 1
        }
    }

    private static func condition(_ request: borrowing Request, _ position: Int) -> Condition? {
        if request.matches(position, "nx") { return .ifAbsent }
        if request.matches(position, "xx") { return .ifPresent }
        guard position + 1 < request.count else { return nil }
        return ValueComparison(request, position).map { .ifValue($0, position: position + 1) }
    }

    /// Whether a condition may follow those before it: only the same one may.
    private func allows(_ next: Condition) -> Bool {
        switch (condition, next) {
        case (.always, _), (.ifAbsent, .ifAbsent), (.ifPresent, .ifPresent): true
        case (.ifValue(let one, _), .ifValue(let other, _)): one == other
        default: false
        }
    }

    private func isSame(_ option: ExpiryOption) -> Bool {
        guard let expiry else { return true }
        return expiry.unit == option.unit && expiry.isRelative == option.isRelative
    }
}

extension Strings {
    /// `MSETEX count key value ... [NX | XX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]`
    static func msetex(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let count = request.integer(at: 1), 1...Int64(Int32.max) ~= count else {
            return context.reply.error("ERR invalid numkeys value")
        }
        let end = 2 + 2 * Int(count)
        guard end <= request.count else {
            return context.reply.error("ERR wrong number of key-value pairs")
        }
        guard let options = SetOptions(parsing: request, from: end, getex: false),
            !options.returnsOld
        else { return context.reply.error(ErrorText.syntax) }
        let mustExist: Bool?
        switch options.condition {
        case .always: mustExist = nil
        case .ifAbsent: mustExist = false
        case .ifPresent: mustExist = true
        case .ifValue: return context.reply.error(ErrorText.syntax)
        }
        let time = options.expiry?.time(&context, request, command: "msetex")
        guard options.expiry == nil || time != nil else { return }
        let keys = stride(from: 2, to: end, by: 2)
        if let mustExist {
            for key in keys where (context.find(request[key]) != nil) != mustExist {
                return context.reply.integer(0)
            }
        }
        for key in keys {
            context.setString(
                request[key], to: request[key + 1],
                expiry: time.map { .set($0) } ?? (options.keepsExpiry ? .keep : .remove))
            context.note(.string, "set", request[key])
            if time != nil { context.note(.generic, "expire", request[key]) }
        }
        context.reply.integer(1)
    }
}

extension CommandContext {
    /// Whether the key's present value allows SET to change it. If it cannot be compared,
    /// writes the error reply and returns nil.
    fileprivate mutating func allows(_ options: SetOptions, _ request: borrowing Request) -> Bool? {
        switch options.condition {
        case .always: return true
        case .ifAbsent: return find(request[1]) == nil
        case .ifPresent: return find(request[1]) != nil
        case .ifValue(let comparison, let position):
            switch find(request[1], .string) {
            case .refused: return nil
            case .missing: return comparison.isNegated
            case .found(let handle): return passes(handle, comparison, request[position])
            }
        }
    }

    /// Sets a key's expiry, or removes the key at once if that time has come.
    mutating func expire(_ handle: KeyHandle, _ key: Span<UInt8>, at time: Int64) {
        if time <= expiryTime {
            remove(handle, key)
        } else {
            keyspace.setExpiry(handle, time)
            note(.generic, "expire", key)
        }
    }
}
