internal import Bytes
internal import Commands
internal import RDB
internal import RESP
internal import Store

// DUMP and RESTORE, for moving keys between Redis and Skein.
extension Keys {
    static func dump(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.find(request[1]) else {
            return context.reply.null()
        }
        // A sparse value costs nothing to create, and would take seconds to fail below.
        if context.keyspace.chunked(handle)?.chunkedBytes ?? 0 > Keyspace.stringBytesMax {
            return context.reply.error(ErrorText.stringTooLong)
        }
        guard context.mayLookAt(context.keyspace.dumpingEffort(handle)) else { return }
        guard context.keyspace.logicalBytes(handle) <= context.wholeValueBytesMax,
            !context.keyspace.hasText(handle, longerThan: context.wholeValueBytesMax)
        else {
            return context.refuseAllocation()
        }
        let payload = context.keyspace.dump(handle)
        // RESTORE could not take it: no argument is longer.
        if payload.count > Keyspace.stringBytesMax {
            context.reply.error(ErrorText.stringTooLong)
        } else {
            context.reply.bulk(payload.readable)
        }
    }

    static func restore(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = RestoreOptions(&context, request) else { return }
        guard options.replaces || context.find(request[1]) == nil else {
            return context.reply.error("BUSYKEY Target key name already exists.")
        }
        guard let life = context.integer(request, 2) else { return }
        guard life >= 0 else {
            return context.reply.error("ERR Invalid TTL value, must be >= 0")
        }
        guard let dialect = DumpFormat.dialect(of: request[3]),
            let payload = DumpFormat.verified(request[3])
        else {
            return context.reply.error("ERR DUMP payload version or checksum are wrong")
        }
        guard context.mayLookAt(bytes: payload.count) else { return }
        // To insert an element takes longer than to look at one.
        let most = (CommandContext.lookedAtMax - context.lookedAt) / 4
        let expansionMax = min(Keyspace.stringBytesMax, context.scratchBytesMax)
        var reader = DumpReader(payload, expansionMax: expansionMax, elementsMax: most)
        let result = Result { () throws(DecodeError) in
            try RestoredValue(
                dialect, from: &reader, order: context.keyspace.order,
                limits: context.keyspace.limits,
                ahead: context.keyspace.ahead, context.keyspace.extensions)
        }
        context.lookedAt += 4 * (most - max(0, reader.elementsLeft))
        guard case .success(let value) = result else {
            if case .failure(DumpReader.tooExpanded) = result,
                expansionMax < Keyspace.stringBytesMax
            {
                context.refuseAllocation()
            } else if case .failure(DumpReader.tooMuchText) = result {
                context.reply.error("ERR The document is too large to restore at once")
            } else {
                context.reply.error("ERR Bad data format")
            }
            return
        }
        guard context.mayStore(value.logicalBytes, at: request[1]) else { return }
        context.reply.ok()
        // As in Redis, a time too far in the future wraps around to the past.
        let expiry = life &+ (options.isAbsolute ? context.keyspace.ahead : context.now)
        guard life == 0 || expiry > context.expiryTime else {
            context.removeTarget(request[1])
            return
        }
        context.store(value, at: request[1])
        context.note(.new, "new", request[1])
        context.note(.generic, "restore", request[1])
        guard life > 0 || options.idleSeconds > 0 || options.frequency != nil,
            let handle = context.keyspace.locate(request[1], in: context.database)
        else { return }
        context.keyspace.setUse(
            handle, at: context.now - 1000 * options.idleSeconds, frequency: options.frequency)
        if life > 0 { context.keyspace.setExpiry(handle, expiry) }
    }

    /// `SKEIN.LOAD key staging count expiry header piece`: stores a `ValueImage` atomically. Its first `count` pieces are in the
    /// list `staging`, which is deleted. The expiry is in milliseconds since 1970, or 0.
    static func load(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.importID != 0 else {
            return context.reply.error(CommandSpec.followerOnlyError)
        }
        guard let count = context.integer(request, 3), let expiry = context.integer(request, 4)
        else { return }
        let old = context.peek(request[1])
        var staged: ListValue?
        if count > 0, let handle = context.peek(request[2]),
            context.keyspace.kind(of: handle) == .list
        {
            staged = context.keyspace.list(handle)
        }
        guard let image = try? ValueImage(header: request[5], context.keyspace.extensions),
            staged?.count ?? 0 == count, image.fits(old, in: context.keyspace)
        else { return context.reply.error("ERR The image does not fit the key") }

        let bytes = request[5].count + request[6].count
        guard context.mayLookAt(bytes: bytes + (staged?.logicalBytes ?? 0)) else { return }
        var isValid = image.isValid(request[6])
        staged?.forEach {
            if !image.isValid($0) { isValid = false }
            return isValid
        }
        guard isValid else { return context.reply.error("ERR Bad data format") }
        // The staged pieces were charged when they arrived.
        guard image.isWhole ? context.mayStore(bytes, at: request[1]) : context.mayAllocate(bytes)
        else { return }

        let handle = image.store(at: request[1], in: context.database, of: &context.keyspace) {
            add in
            staged?.forEach(add)
            _ = add(request[6])
        }
        context.keyspace.setExpiry(handle, expiry > 0 ? expiry &+ context.keyspace.ahead : nil)
        if staged != nil { context.removeTarget(request[2]) }
        context.note(.generic, "restore", request[1])
        context.reply.ok()
    }

    /// `SKEIN.DIGEST key time`: the value's `DumpedValue.digest(at:)`, or null. Unlike DUMP, it needs no copy of the value.
    static func digest(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let time = context.integer(request, 2) else { return }
        guard let handle = context.peek(request[1]) else {
            return context.reply.null()
        }
        guard context.mayLookAt(context.keyspace.dumpingEffort(handle)) else { return }
        if let digest = context.keyspace.contentDigest(handle, at: time) {
            context.reply.integer(Int64(bitPattern: digest))
        } else {
            context.reply.null()
        }
    }

    /// `SKEIN.DELIFSAME key checksum`, the last step of MIGRATE: deletes the key if it still has the value and the expiry
    /// that were sent. Replies with 1 if it does, 0 if they differ, and -1 if the key is gone.
    static func deleteIfSame(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let checksum = context.integer(request, 2) else { return }
        guard let handle = context.peek(request[1]) else {
            return context.reply.integer(-1)
        }
        guard context.mayLookAt(context.keyspace.dumpingEffort(handle)) else { return }
        let isSame = context.keyspace.checksum(handle) == checksum
        if isSame { context.remove(handle, request[1]) }
        context.reply.integer(isSame ? 1 : 0)
    }
}

private struct RestoreOptions {
    private(set) var replaces = false
    private(set) var isAbsolute = false
    private(set) var idleSeconds: Int64 = 0
    private(set) var frequency: UInt8?

    /// Writes the error reply and returns nil for invalid options.
    init?(_ context: inout CommandContext, _ request: borrowing Request) {
        var hasIdleTime = false
        var position = 4
        while position < request.count {
            let hasValue = position + 1 < request.count
            if request.matches(position, "replace") {
                replaces = true
            } else if request.matches(position, "absttl") {
                isAbsolute = true
            } else if hasValue, frequency == nil, request.matches(position, "idletime") {
                position += 1
                guard let seconds = context.integer(request, position) else { return nil }
                guard seconds >= 0 else {
                    context.reply.error("ERR Invalid IDLETIME value, must be >= 0")
                    return nil
                }
                hasIdleTime = true
                idleSeconds = min(seconds, 1 << 23)
            } else if hasValue, !hasIdleTime, request.matches(position, "freq") {
                position += 1
                guard let frequency = context.integer(request, position) else { return nil }
                guard frequency >= 0, frequency <= 255 else {
                    context.reply.error("ERR Invalid FREQ value, must be >= 0 and <= 255")
                    return nil
                }
                self.frequency = UInt8(frequency)
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
    }
}

extension CommandContext {
    /// Sets a key to a restored value; the key then has no expiry.
    fileprivate mutating func store(_ value: RestoredValue, at key: Span<UInt8>) {
        switch value {
        case .string(let text): keyspace.set(key, in: database, to: text.span)
        case .list(let list): keyspace.set(key, in: database, to: list)
        case .hash(let hash): keyspace.set(key, in: database, to: hash)
        case .set(let set): keyspace.set(key, in: database, to: set)
        case .sortedSet(let set): keyspace.set(key, in: database, to: set)
        case .composite(let value): keyspace.set(key, in: database, to: value)
        }
    }
}
