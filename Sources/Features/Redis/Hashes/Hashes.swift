internal import Commands
internal import RESP
internal import Store

/// The hash commands for single fields and whole hashes. `Hashes+Numbers.swift` has the arithmetic,
/// `Hashes+Scan.swift` the iteration and random picks, and `FieldExpiry.swift` fields that expire.
enum Hashes {
    static func hset(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count % 2 == 0 else { return context.wrongArity("hset") }
        guard let added = setAll(&context, request) else { return }
        context.reply.integer(added)
    }

    static func hmset(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count % 2 == 0 else { return context.wrongArity("hmset") }
        if setAll(&context, request) != nil { context.reply.ok() }
    }

    /// Returns the number of new fields; nil if the key has another type.
    private static func setAll(
        _ context: inout CommandContext, _ request: borrowing Request
    ) -> Int64? {
        guard let hash = context.hashOrNew(request[1]) else { return nil }
        var added: Int64 = 0
        for position in stride(from: 2, to: request.count, by: 2) {
            let isNew = hash.set(
                request[position], request[position + 1], limits: context.keyspace.limits)
            if isNew { added += 1 }
        }
        context.note(.hash, "hset", request[1])
        return added
    }

    static func hsetnx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hashOrNew(request[1]) else { return }
        let isNew = !hash.contains(request[2])
        if isNew { _ = hash.set(request[2], request[3], limits: context.keyspace.limits) }
        if isNew { context.note(.hash, "hset", request[1]) }
        context.reply.integer(isNew ? 1 : 0)
    }

    static func hget(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request, fields: 2..<3, orElse: Missing.null) else {
            return
        }
        context.replyValue(of: request[2], in: hash)
    }

    static func hmget(_ context: inout CommandContext, _ request: borrowing Request) {
        var hash = context.hashWithoutPastDue(request, fields: 2..<request.count)
        if hash == nil {
            switch context.find(request[1], .hash) {
            case .found(let handle): hash = context.keyspace.hash(handle)
            case .missing: break
            case .refused: return
            }
        }
        context.reply.array(request.count - 2)
        for position in 2..<request.count {
            if let hash {
                context.replyValue(of: request[position], in: hash)
            } else {
                context.reply.null()
            }
        }
    }

    static func hdel(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let (handle, hash) = context.hash(request[1], orElse: Missing.zero) else {
            return
        }
        var removed: Int64 = 0
        for position in 2..<request.count where hash.remove(request[position]) { removed += 1 }
        if removed > 0 { context.note(.hash, "hdel", request[1]) }
        context.removeIfEmpty(handle, request[1])
        context.reply.integer(removed)
    }

    static func hlen(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request[1], orElse: Missing.zero)?.value else { return }
        context.reply.integer(Int64(hash.count))
    }

    static func hstrlen(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request, fields: 2..<3, orElse: Missing.zero) else {
            return
        }
        context.reply.integer(Int64(hash.withValue(of: request[2]) { $0.count } ?? 0))
    }

    static func hexists(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request, fields: 2..<3, orElse: Missing.zero) else {
            return
        }
        context.reply.integer(hash.contains(request[2]) ? 1 : 0)
    }

    static func hkeys(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        context.reply.array(hash.count)
        hash.forEach { field, _ in
            context.reply.bulk(field)
            return !context.reply.isCut
        }
    }

    static func hvals(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request[1], orElse: Missing.emptyArray)?.value else {
            return
        }
        context.reply.array(hash.count)
        hash.forEach { _, value in
            context.reply.bulk(value)
            return !context.reply.isCut
        }
    }

    static func hgetall(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let hash = context.hash(request[1], orElse: Missing.emptyMap)?.value else {
            return
        }
        context.reply.map(hash.count)
        hash.forEach { field, value in
            context.reply.bulk(field)
            context.reply.bulk(value)
            return !context.reply.isCut
        }
    }
}

extension CommandContext {
    /// The hash for a command that asks only for these fields.
    fileprivate mutating func hash(
        _ request: borrowing Request, fields: Range<Int>,
        orElse missing: (inout CommandContext) -> Void
    ) -> HashValue? {
        hashWithoutPastDue(request, fields: fields) ?? hash(request[1], orElse: missing)?.value
    }

    /// The hash for a read of single fields, which need not wait until the log's time has reached the
    /// expiry of others. Nil if one of these fields has expired, or if the hash must be looked up as usual.
    fileprivate mutating func hashWithoutPastDue(
        _ request: borrowing Request, fields: Range<Int>
    ) -> HashValue? {
        guard mode == .read, let handle = keyspace.locate(request[1], in: database),
            keyspace.kind(of: handle) == .hash, !keyspace.isDead(handle),
            (keyspace.expiry(of: handle) ?? .max) > clock
        else { return nil }
        let hash = keyspace.hash(handle)
        guard let next = hash.nextTime, next <= clock else { return nil }
        for position in fields where (hash.time(of: request[position]) ?? .max) <= clock {
            return nil
        }
        keyspace.countHit()
        if touches { keyspace.touch(handle, at: now) }
        return hash
    }

    mutating func replyValue(of field: Span<UInt8>, in hash: HashValue) {
        let found: Void? = hash.withValue(of: field) { reply.bulk($0) }
        if found == nil { reply.null() }
    }
}
