internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// HEXPIRE and its relatives, as in Redis 8. `FieldExpiry+Values.swift` has the commands that also
/// return or set values.
enum FieldExpiry {
    static func hexpire(_ context: inout CommandContext, _ request: borrowing Request) {
        setTimes(&context, request, .seconds, isRelative: true, command: "hexpire")
    }

    static func hpexpire(_ context: inout CommandContext, _ request: borrowing Request) {
        setTimes(&context, request, .milliseconds, isRelative: true, command: "hpexpire")
    }

    static func hexpireat(_ context: inout CommandContext, _ request: borrowing Request) {
        setTimes(&context, request, .seconds, isRelative: false, command: "hexpireat")
    }

    static func hpexpireat(_ context: inout CommandContext, _ request: borrowing Request) {
        setTimes(&context, request, .milliseconds, isRelative: false, command: "hpexpireat")
    }

    private static func setTimes(
        _ context: inout CommandContext, _ request: borrowing Request, _ unit: ExpiryOption.Unit,
        isRelative: Bool, command: StaticString
    ) {
        let found = context.find(request[1], .hash)
        if case .refused = found { return }
        let conditions = ExpireConditions.named(request, 3)
        let option = ExpiryOption(position: 2, unit: unit, isRelative: isRelative)
        guard let time = context.fieldTime(request, option, command: command),
            let fields = context.fields(
                request, from: conditions == nil ? 3 : 4,
                noCount: "ERR Parameter `numFields` should be greater than 0")
        else { return }
        guard case .found(let handle) = found else { return context.replyToEach(fields, -2) }
        let hash = context.keyspace.hash(handle)
        let isAdmitted = context.mayPin(found, until: time) { hash in
            (conditions?.allow(nil, time) ?? true) && fields.contains { hash.contains(request[$0]) }
        }
        guard isAdmitted else { return }
        var changes = FieldChanges()
        context.reply.array(fields.count)
        for position in fields {
            guard hash.contains(request[position]) else {
                context.reply.integer(-2)
                continue
            }
            guard conditions?.allow(hash.time(of: request[position]), time) ?? true else {
                context.reply.integer(0)
                continue
            }
            let isDeleted = changes.expire(
                request[position], of: hash, at: time, now: context.expiryTime)
            context.reply.integer(isDeleted ? 2 : 1)
        }
        changes.note(request[1], &context)
        context.removeIfEmpty(handle, request[1])
    }

    static func httl(_ context: inout CommandContext, _ request: borrowing Request) {
        context.replyTimes(request) { seconds($0 - $1) }
    }

    static func hpttl(_ context: inout CommandContext, _ request: borrowing Request) {
        context.replyTimes(request) { $0 - $1 }
    }

    static func hexpiretime(_ context: inout CommandContext, _ request: borrowing Request) {
        let ahead = context.keyspace.ahead
        context.replyTimes(request) { time, _ in seconds(time - ahead) }
    }

    static func hpexpiretime(_ context: inout CommandContext, _ request: borrowing Request) {
        let ahead = context.keyspace.ahead
        context.replyTimes(request) { time, _ in time - ahead }
    }

    /// Rounded up, unlike the times of keys.
    private static func seconds(_ milliseconds: Int64) -> Int64 { (milliseconds + 999) / 1000 }

    static func hpersist(_ context: inout CommandContext, _ request: borrowing Request) {
        let found = context.find(request[1], .hash)
        if case .refused = found { return }
        guard let fields = context.fields(request, from: 2) else { return }
        guard case .found(let handle) = found else { return context.replyToEach(fields, -2) }
        let hash = context.keyspace.hash(handle)
        var changes = FieldChanges()
        context.reply.array(fields.count)
        for position in fields {
            if !hash.contains(request[position]) {
                context.reply.integer(-2)
            } else {
                context.reply.integer(changes.persist(request[position], of: hash) ? 1 : -1)
            }
        }
        changes.note(request[1], &context)
    }
}

/// What a command did to the fields of one hash.
struct FieldChanges {
    private var haveTimes = false
    private var areDeleted = false
    private var arePersistent = false

    /// Sets the time of an existing field, or deletes the field if that time has come. Returns
    /// whether it did.
    mutating func expire(
        _ field: Span<UInt8>, of hash: HashValue, at time: Int64, now: Int64
    ) -> Bool {
        guard time <= now else {
            hash.setTime(of: field, to: time)
            haveTimes = true
            return false
        }
        areDeleted = true
        return hash.remove(field)
    }

    /// Removes the time of a field. Returns false if it has none.
    mutating func persist(_ field: Span<UInt8>, of hash: HashValue) -> Bool {
        guard hash.time(of: field) != nil else { return false }
        hash.setTime(of: field, to: nil)
        arePersistent = true
        return true
    }

    mutating func delete(_ field: Span<UInt8>, of hash: HashValue) {
        if hash.remove(field) { areDeleted = true }
    }

    /// Notes one event, as Redis does.
    func note(_ key: Span<UInt8>, _ context: inout CommandContext) {
        if areDeleted {
            context.note(.hash, "hdel", key)
        } else if haveTimes {
            context.note(.hash, "hexpire", key)
        } else if arePersistent {
            context.note(.hash, "hpersist", key)
        }
    }
}

extension CommandContext {
    /// The latest time of a field, in milliseconds since 1970, as in Redis.
    private static let lastFieldTime: Int64 = 1 << 46 - 1

    /// The time in an argument, as log time. Writes the error reply and returns nil if it is
    /// invalid. Times in the past are valid.
    mutating func fieldTime(
        _ request: borrowing Request, _ option: ExpiryOption, command: StaticString
    ) -> Int64? {
        guard let number = integer(request, option.position) else { return nil }
        guard number >= 0 else { return refuse("ERR invalid expire time, must be >= 0") }
        let scale: Int64 = option.unit == .seconds ? 1000 : 1
        let base = option.isRelative ? now - keyspace.ahead : 0
        guard number <= Self.lastFieldTime / scale, number * scale <= Self.lastFieldTime - base
        else {
            ExpiryOption.writeInvalid(&self, command)
            return nil
        }
        return number * scale + base + keyspace.ahead
    }

    /// The positions of the fields in `FIELDS numfields field [field ...]`, with which a command
    /// ends. Writes the error reply and returns nil for anything else.
    mutating func fields(
        _ request: borrowing Request, from position: Int,
        noCount: StaticString = "ERR Number of fields must be a positive integer"
    ) -> Range<Int>? {
        guard request.matches(position, "fields") else {
            return refuse("ERR Mandatory argument FIELDS is missing or not at the right position")
        }
        guard let count = IntegerText.parse(request[position + 1]), count > 0 else {
            return refuse(noCount)
        }
        let first = position + 2
        guard count == request.count - first else {
            return refuse("ERR The `numfields` parameter must match the number of arguments")
        }
        return first..<request.count
    }

    /// Replies with the same number for each field or id, because there is no key.
    mutating func replyToEach(_ fields: Range<Int>, _ number: Int64) {
        reply.array(fields.count)
        for _ in fields { reply.integer(number) }
    }

    /// Replies with `form(time, now)` for each field's time, -1 if it has none, -2 if there is no
    /// such field.
    fileprivate mutating func replyTimes(
        _ request: borrowing Request, _ form: (Int64, Int64) -> Int64
    ) {
        let found = find(request[1], .hash)
        if case .refused = found { return }
        guard let fields = fields(request, from: 2) else { return }
        guard case .found(let handle) = found else { return replyToEach(fields, -2) }
        let hash = keyspace.hash(handle)
        reply.array(fields.count)
        for position in fields {
            if !hash.contains(request[position]) {
                reply.integer(-2)
            } else {
                reply.integer(hash.time(of: request[position]).map { form($0, min($0, now)) } ?? -1)
            }
        }
    }
}
