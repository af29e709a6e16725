internal import Bytes
internal import Commands
internal import RESP
internal import Store

// HGETDEL, HGETEX and HSETEX.
extension FieldExpiry {
    static func hgetdel(_ context: inout CommandContext, _ request: borrowing Request) {
        let found = context.find(request[1], .hash)
        if case .refused = found { return }
        guard let fields = context.fields(request, from: 2) else { return }
        context.replyValues(request, fields, found) { changes, field, hash, _ in
            changes.delete(field, of: hash)
        }
    }

    static func hgetex(_ context: inout CommandContext, _ request: borrowing Request) {
        let found = context.find(request[1], .hash)
        if case .refused = found { return }
        let option = ExpiryOption.named(request, 2)
        var time: Int64?
        if let option {
            time = context.fieldTime(request, option, command: "hgetex")
            if time == nil { return }
        }
        let persists = option == nil && request.matches(2, "persist")
        let start = option != nil ? 4 : persists ? 3 : 2
        guard start + 1 < request.count else { return context.wrongArity("hgetex") }
        guard let fields = context.fields(request, from: start) else { return }
        let isAdmitted = context.mayPin(found, until: time) { hash in
            fields.contains { hash.contains(request[$0]) }
        }
        guard isAdmitted else { return }
        context.replyValues(request, fields, found) { changes, field, hash, now in
            if let time {
                _ = changes.expire(field, of: hash, at: time, now: now)
            } else if persists {
                _ = changes.persist(field, of: hash)
            }
        }
    }

    static func hsetex(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = SetFieldsOptions(&context, request) else { return }
        let found = context.find(request[1], .hash)
        switch found {
        case .refused: return
        case .missing where options.existence == .all || options.keyMustExist == true,
            .found where options.keyMustExist == false:
            context.reply.integer(0)
            return
        case .missing: break
        case .found(let handle):
            let hash = context.keyspace.hash(handle)
            for position in options.fields where options.existence != .any {
                guard hash.contains(request[position]) == (options.existence == .all) else {
                    return context.reply.integer(0)
                }
            }
        }
        guard context.mayPin(found, until: options.time, setsAny: { _ in true }),
            let hash = context.hashOrNew(request[1])
        else { return }
        var changes = FieldChanges()
        for position in options.fields {
            _ = hash.set(
                request[position], request[position + 1],
                keepsTime: options.keepsTimes || options.time != nil,
                limits: context.keyspace.limits)
            guard let time = options.time else { continue }
            _ = changes.expire(request[position], of: hash, at: time, now: context.expiryTime)
        }
        context.note(.hash, "hset", request[1])
        changes.note(request[1], &context)
        if let handle = context.find(request[1]) { context.removeIfEmpty(handle, request[1]) }
        context.reply.integer(1)
    }
}

/// The arguments of HSETEX behind the key.
private struct SetFieldsOptions {
    enum Existence {
        case any
        /// FXX: all fields must exist.
        case all
        /// FNX: none may exist.
        case none
    }

    private(set) var existence = Existence.any
    /// XX and NX of Valkey 9.
    private(set) var keyMustExist: Bool?
    private(set) var time: Int64?
    private(set) var keepsTimes = false
    /// The positions of the fields; each is followed by its value.
    private(set) var fields = stride(from: 0, to: 0, by: 2)

    /// Writes the error reply and returns nil for invalid arguments.
    init?(_ context: inout CommandContext, _ request: borrowing Request) {
        var position = 2
        while position < request.count, !request.matches(position, "fields") {
            let option = ExpiryOption.named(request, position)
            let keeps = request.matches(position, "keepttl")
            let mustExist = request.matches(position, "fxx")
            if option != nil || keeps {
                guard time == nil, !keepsTimes else {
                    context.reply.error(
                        "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
                    return nil
                }
                keepsTimes = keeps
            } else if mustExist || request.matches(position, "fnx") {
                guard existence == .any else {
                    context.reply.error(
                        "ERR Only one of FXX or FNX arguments can be specified")
                    return nil
                }
                existence = mustExist ? .all : .none
            } else if keyMustExist != true, request.matches(position, "nx") {
                keyMustExist = false
            } else if keyMustExist != false, request.matches(position, "xx") {
                keyMustExist = true
            } else if request.matches(position, "nx") || request.matches(position, "xx") {
                context.reply.error(ErrorText.syntax)
                return nil
            } else {
                context.reply.error("ERR unknown argument: ", request[position].beforeZero)
                return nil
            }
            position += 1
            guard let option else { continue }
            guard position < request.count else {
                context.reply.error("ERR missing expire time")
                return nil
            }
            time = context.fieldTime(request, option, command: "hsetex")
            if time == nil { return nil }
            position += 1
        }
        guard position + 3 < request.count else {
            context.wrongArity("hsetex")
            return nil
        }
        guard let count = IntegerText.parse(request[position + 1]), count > 0,
            count <= Int64(Int32.max)
        else {
            context.reply.error("ERR invalid number of fields")
            return nil
        }
        let first = position + 2
        guard (request.count - first) % 2 == 0, count == (request.count - first) / 2 else {
            context.wrongArity("hsetex")
            return nil
        }
        fields = stride(from: first, to: request.count, by: 2)
    }
}

extension CommandContext {
    /// Replies with the value of each field, and applies `change` to those that exist.
    fileprivate mutating func replyValues(
        _ request: borrowing Request, _ fields: Range<Int>, _ found: Found,
        _ change: (inout FieldChanges, Span<UInt8>, HashValue, _ now: Int64) -> Void
    ) {
        reply.array(fields.count)
        guard case .found(let handle) = found else {
            for _ in fields { reply.null() }
            return
        }
        let hash = keyspace.hash(handle)
        var changes = FieldChanges()
        for position in fields {
            replyValue(of: request[position], in: hash)
            if hash.contains(request[position]) {
                change(&changes, request[position], hash, expiryTime)
            }
        }
        changes.note(request[1], &self)
        removeIfEmpty(handle, request[1])
    }
}
