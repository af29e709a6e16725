internal import Bytes
internal import RESP
internal import Store

// DUMP and RESTORE, for moving keys between Redis and Skein.
extension Keys {
    @Sendable
    static func dump(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        guard let handle = context.find(request[1]) else {
            context.reply.null()
            return .done
        }
        guard context.mayLookAt(context.keyspace.copyingEffort(handle)) else { return .done }
        guard context.keyspace.logicalBytes(handle) <= context.scratchBytesMax else {
            context.refuseAllocation()
            return .done
        }
        let payload = context.keyspace.dump(handle)
        // RESTORE could not take it: no argument is longer.
        if payload.count > Strings.bytesMax {
            context.reply.error(ErrorText.stringTooLong)
        } else {
            context.reply.bulk(payload.readable)
        }
        return .done
    }

    @Sendable
    static func restore(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        guard let options = RestoreOptions(&context, request) else { return .done }
        guard options.replaces || context.find(request[1]) == nil else {
            context.reply.error("BUSYKEY Target key name already exists.")
            return .done
        }
        guard let life = context.integer(request, 2) else { return .done }
        guard life >= 0 else {
            context.reply.error("ERR Invalid TTL value, must be >= 0")
            return .done
        }
        guard let payload = DumpFormat.verified(request[3]) else {
            context.reply.error("ERR DUMP payload version or checksum are wrong")
            return .done
        }
        guard context.mayLookAt(bytes: payload.count) else { return .done }
        // To insert an element takes longer than to look at one.
        let most = (CommandContext.lookedAtMax - context.lookedAt) / 4
        var left = most
        let expansionMax = min(Strings.bytesMax, context.scratchBytesMax)
        let result = Result { () throws(DecodeError) in
            try RestoredValue(
                payload, order: context.keyspace.order, limits: context.keyspace.limits,
                ahead: context.keyspace.ahead, expansionMax: expansionMax, elementsLeft: &left)
        }
        context.lookedAt += 4 * (most - max(0, left))
        guard case .success(let value) = result else {
            if case .failure(DumpReader.tooExpanded) = result, expansionMax < Strings.bytesMax {
                context.refuseAllocation()
            } else {
                context.reply.error("ERR Bad data format")
            }
            return .done
        }
        guard context.mayStore(value.logicalBytes, at: request[1]) else { return .done }
        context.reply.ok()
        // As in Redis, a time too far in the future wraps around to the past.
        let expiry = life &+ (options.isAbsolute ? context.keyspace.ahead : context.now)
        guard life == 0 || expiry > context.now else {
            context.removeTarget(request[1])
            return .done
        }
        context.store(value, at: request[1])
        context.note(.new, "new", request[1])
        context.note(.generic, "restore", request[1])
        if life > 0, let handle = context.find(request[1]) {
            context.keyspace.setExpiry(handle, expiry)
        }
        return .done
    }
}

private struct RestoreOptions {
    private(set) var replaces = false
    private(set) var isAbsolute = false

    /// Writes the error reply and returns nil for invalid options. IDLETIME and FREQ are checked,
    /// but have no effect: they help Redis choose keys to evict.
    init?(_ context: inout CommandContext, _ request: borrowing Request) {
        var (hasIdleTime, hasFrequency) = (false, false)
        var position = 4
        while position < request.count {
            let hasValue = position + 1 < request.count
            if request.matches(position, "replace") {
                replaces = true
            } else if request.matches(position, "absttl") {
                isAbsolute = true
            } else if hasValue, !hasFrequency, request.matches(position, "idletime") {
                position += 1
                guard let seconds = context.integer(request, position) else { return nil }
                guard seconds >= 0 else {
                    context.reply.error("ERR Invalid IDLETIME value, must be >= 0")
                    return nil
                }
                hasIdleTime = true
            } else if hasValue, !hasIdleTime, request.matches(position, "freq") {
                position += 1
                guard let frequency = context.integer(request, position) else { return nil }
                guard frequency >= 0, frequency <= 255 else {
                    context.reply.error("ERR Invalid FREQ value, must be >= 0 and <= 255")
                    return nil
                }
                hasFrequency = true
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
        case .stream(let stream): keyspace.set(key, in: database, to: stream)
        }
    }
}

extension RestoredValue {
    fileprivate var logicalBytes: Int {
        switch self {
        case .string(let text): text.count
        case .list(let list): list.logicalBytes
        case .hash(let hash): hash.logicalBytes
        case .set(let set): set.logicalBytes
        case .sortedSet(let set): set.logicalBytes
        case .stream(let stream): stream.logicalBytes
        }
    }
}
