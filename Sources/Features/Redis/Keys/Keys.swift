internal import Commands
internal import RDB
internal import RESP
internal import Store

/// Commands on single keys of any type.
enum Keys {
    /// DEL and UNLINK. Large collections are freed later in both cases.
    static func del(_ context: inout CommandContext, _ request: borrowing Request) {
        var removed: Int64 = 0
        for position in 1..<request.count {
            guard let handle = context.find(request[position]) else { continue }
            context.remove(handle, request[position])
            removed += 1
        }
        context.reply.integer(removed)
    }

    static func exists(_ context: inout CommandContext, _ request: borrowing Request) {
        var found: Int64 = 0
        for position in 1..<request.count where context.peek(request[position]) != nil {
            found += 1
        }
        context.reply.integer(found)
    }

    /// TOUCH, which counts as a use of the keys even after CLIENT NO-TOUCH ON.
    static func touch(_ context: inout CommandContext, _ request: borrowing Request) {
        let counts = context.touches
        context.touches = true
        defer { context.touches = counts }
        var found: Int64 = 0
        for position in 1..<request.count where context.find(request[position]) != nil {
            found += 1
        }
        context.reply.integer(found)
    }

    static func type(_ context: inout CommandContext, _ request: borrowing Request) {
        let handle = context.peek(request[1])
        context.reply.simple(handle.map { context.keyspace.typeName(of: $0) } ?? "none")
    }

    static func rename(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.find(request[1]) else {
            return context.reply.error(ErrorText.noSuchKey)
        }
        context.rename(handle, request[1], to: request[2])
        context.reply.ok()
    }

    static func renamenx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard context.find(request[1]) != nil else {
            return context.reply.error(ErrorText.noSuchKey)
        }
        // If both names are the same, the new name exists, too.
        guard context.find(request[2]) == nil, let handle = context.find(request[1]) else {
            return context.reply.integer(0)
        }
        context.rename(handle, request[1], to: request[2])
        context.reply.integer(1)
    }

    static func objectEncoding(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.peek(request[2]) else {
            return context.reply.null()
        }
        context.reply.bulk(context.keyspace.reportedEncoding(of: handle))
    }

    static func objectRefcount(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.peek(request[2]) else {
            return context.reply.null()
        }
        context.reply.integer(context.isSharedInteger(handle) ? Int64(Int32.max) : 1)
    }

    /// OBJECT IDLETIME. In the log it is 0, because every replica must give the same reply there,
    /// and each knows of other reads.
    static func objectIdletime(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.peek(request[2]) else {
            return context.reply.null()
        }
        context.reply.integer(context.idleSeconds(handle))
    }

    static func objectFreq(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.peek(request[2]) else {
            return context.reply.null()
        }
        // Counters differ between replicas, so a logged command cannot see them.
        guard context.mode == .read, let count = context.keyspace.frequency(handle, at: context.now)
        else {
            return context.reply.error(
                "ERR An LFU maxmemory policy is not selected, so keys have no access counts. Set maxmemory-policy to allkeys-lfu or volatile-lfu"
            )
        }
        context.reply.integer(Int64(count))
    }

    static func objectHelp(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.help(objectHelpLines)
    }

    private static let objectHelpLines: [String] = [
        "OBJECT <subcommand>:",
        "ENCODING <key>",
        "    Name the encoding of the value, such as int, listpack or hashtable.",
        "FREQ <key>",
        "    Fails for any existing key: Skein never evicts, so it does not count accesses.",
        "IDLETIME <key>",
        "    Seconds since the key was last written, or last read on the replying node.",
        "REFCOUNT <key>",
        "    For compatibility only: 2147483647 for the integers 0 to 9999, otherwise 1.",
        "HELP",
        "    Show this text.",
    ]
}

extension CommandContext {
    /// Renames a key; does nothing if the name stays the same.
    fileprivate mutating func rename(
        _ handle: KeyHandle, _ old: Span<UInt8>, to name: Span<UInt8>
    ) {
        if let other = keyspace.locate(name, in: database), keyspace.isSame(handle, other) {
            return
        }
        keyspace.rename(handle, to: name)
        note(.new, "new", name)
        note(.generic, "rename_from", old)
        note(.generic, "rename_to", name)
    }

    /// Whether Redis would share this small integer between keys, which OBJECT REFCOUNT shows.
    fileprivate func isSharedInteger(_ handle: KeyHandle) -> Bool {
        guard keyspace.kind(of: handle) == .string,
            case .integer(let number) = keyspace.string(handle)
        else { return false }
        return number >= 0 && number < 10000
    }
}

extension Keyspace {
    func typeName(of handle: KeyHandle) -> StaticString { extensions.name(of: kind(of: handle)) }

    /// For OBJECT ENCODING. Redis reports the values of all modules as raw.
    func reportedEncoding(of handle: KeyHandle) -> StaticString {
        hasModuleValue(handle) ? "raw" : encodingName(handle)
    }
}
