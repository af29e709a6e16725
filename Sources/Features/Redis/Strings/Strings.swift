internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The string commands.
enum Strings {
    static func get(_ context: inout CommandContext, _ request: borrowing Request) {
        switch context.find(request[1], .string) {
        case .found(let handle): context.replyString(handle)
        case .missing: context.reply.null()
        case .refused: break
        }
    }

    static func mget(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.array(request.count - 1)
        for position in 1..<request.count {
            // A key of another type is not an error here.
            if let handle = context.find(request[position]),
                context.keyspace.kind(of: handle) == .string
            {
                context.replyString(handle)
                context.keyspace.dropTransientValues()
            } else {
                context.reply.null()
            }
        }
    }

    static func strlen(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.string(request[1], orElse: Missing.zero) else { return }
        context.reply.integer(Int64(context.keyspace.length(ofString: handle)))
    }

    static func getrange(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let start = context.integer(request, 2), let end = context.integer(request, 3),
            let handle = context.string(request[1], orElse: { $0.reply.bulk("") })
        else { return }
        context.replyString(handle, from: start, through: end)
    }

    static func getset(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.replyOldString(request[1]) else { return }
        context.setString(request[1], to: request[2])
        context.note(.string, "set", request[1])
    }

    static func getdel(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.string(request[1], orElse: Missing.null) else { return }
        context.replyString(handle)
        context.remove(handle, request[1])
    }

    static func mset(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count % 2 == 1 else { return context.wrongArity("mset") }
        setAll(&context, request)
        context.reply.ok()
    }

    static func msetnx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count % 2 == 1 else { return context.wrongArity("msetnx") }
        for position in stride(from: 1, to: request.count, by: 2)
        where context.find(request[position]) != nil {
            return context.reply.integer(0)
        }
        setAll(&context, request)
        context.reply.integer(1)
    }

    private static func setAll(_ context: inout CommandContext, _ request: borrowing Request) {
        for position in stride(from: 1, to: request.count, by: 2) {
            context.setString(request[position], to: request[position + 1])
            context.note(.string, "set", request[position])
        }
    }

    static func append(_ context: inout CommandContext, _ request: borrowing Request) {
        switch context.find(request[1], .string) {
        case .missing:
            context.setString(request[1], to: request[2])
            context.note(.string, "append", request[1])
            context.reply.integer(Int64(request[2].count))
        case .found(let handle):
            let count = context.keyspace.string(handle).count
            guard request[2].count <= Keyspace.stringBytesMax - count else {
                return context.reply.error(ErrorText.stringTooLong)
            }
            context.reply.integer(Int64(context.keyspace.append(handle, request[2])))
            context.note(.string, "append", request[1])
        case .refused: break
        }
    }

    static func setrange(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let offset = context.integer(request, 2) else { return }
        guard offset >= 0 else {
            return context.reply.error("ERR offset is out of range")
        }
        let found = context.find(request[1], .string)
        if case .refused = found { return }
        let value = request[3]
        guard !value.isEmpty else {
            // Nothing to write: reply with the current length, and create no key.
            context.reply.integer(
                Int64(found.handle.map { context.keyspace.string($0).count } ?? 0))
            return
        }
        guard offset <= Int64(Keyspace.stringBytesMax - value.count) else {
            return context.reply.error(ErrorText.stringTooLong)
        }
        guard context.mayExtend(found, to: Int(offset) + value.count) else { return }
        if case .missing = found {
            context.noteIfNew(request[1])
            context.keyspace.set(request[1], in: context.database, to: Span(), as: .raw)
        }
        guard let handle = context.find(request[1]) else {
            invariantFailed("a key vanished during its own change")
        }
        let count = context.keyspace.overwrite(handle, at: Int(offset), with: value)
        context.note(.string, "setrange", request[1])
        context.reply.integer(Int64(count))
    }
}

extension CommandContext {
    /// Replies with the value of a string key.
    mutating func replyString(_ handle: KeyHandle) {
        reply.string(handle, of: keyspace)
    }

    /// Replies with part of a string key by the rules of GETRANGE: an end before the start of the
    /// string means its first byte.
    mutating func replyString(_ handle: KeyHandle, from start: Int64, through end: Int64) {
        let count = Int64(keyspace.string(handle).count)
        let isReversed = start < 0 && end < 0 && start > end
        let end = end < 0 ? max(0, end + count) : end
        guard !isReversed, let range = Ranges.clamp(start, end, count: count) else {
            reply.bulk("")
            return
        }
        reply.string(handle, of: keyspace, range)
    }

    /// Replies with the value of a string key, or null. Returns false if the key has another type;
    /// the error reply is then written.
    mutating func replyOldString(_ key: Span<UInt8>) -> Bool {
        switch find(key, .string) {
        case .found(let handle): replyString(handle)
        case .missing: reply.null()
        case .refused: return false
        }
        return true
    }

    /// Sets a key to a string from a client; a large one is not copied.
    mutating func setString(
        _ key: Span<UInt8>, to value: Span<UInt8>, expiry: ExpiryChange = .remove
    ) {
        noteIfNew(key)
        keyspace.set(key, in: database, to: value, expiry: expiry, owner: argumentOwner)
    }
}

// These write parts of a keyspace to the reply, as separate arguments: the compiler does not allow
// reading one field of the context while changing the other.
extension ReplyWriter {
    /// The value of a string key.
    fileprivate mutating func string(_ handle: KeyHandle, of keyspace: borrowing Keyspace) {
        switch keyspace.string(handle) {
        case .integer(let number): bulk(decimal: number)
        case .bytes(let bytes): bulk(bytes)
        }
    }

    /// Part of the value of a string key.
    fileprivate mutating func string(
        _ handle: KeyHandle, of keyspace: borrowing Keyspace, _ range: Range<Int>
    ) {
        keyspace.withBytes(of: handle) { bulk($0.extracting(range)) }
    }

    /// The name of a key.
    mutating func key(_ handle: KeyHandle, of keyspace: borrowing Keyspace) {
        bulk(keyspace.key(of: handle))
    }
}
