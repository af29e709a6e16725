internal import Commands
internal import RESP
internal import Store

// XGROUP and XACK.
extension Streams {
    fileprivate static let needsKey: StaticString =
        "ERR The XGROUP subcommand requires the key to exist. Add an entry first, or give MKSTREAM to XGROUP CREATE"

    /// The options of XGROUP CREATE and SETID.
    private struct Options {
        var makesStream = false
        var entriesRead: Int64?

        /// Writes the error reply and returns nil for invalid options.
        init?(_ context: inout CommandContext, _ request: borrowing Request, creates: Bool) {
            var position = 5
            while position < request.count {
                if creates, request.matches(position, "mkstream") {
                    makesStream = true
                    position += 1
                    continue
                }
                guard position + 1 < request.count, request.matches(position, "entriesread") else {
                    context.wrongSubcommand(request, "XGROUP")
                    return nil
                }
                guard let count = context.integer(request, position + 1) else { return nil }
                guard count >= -1 else {
                    context.reply.error("ERR value for ENTRIESREAD must be positive or -1")
                    return nil
                }
                entriesRead = count < 0 ? nil : count
                position += 2
            }
        }
    }

    static func createGroup(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = Options(&context, request, creates: true) else { return }
        let found = context.find(request[2], .stream)
        if case .refused = found { return }
        if case .missing = found, !options.makesStream {
            return context.reply.error(needsKey)
        }
        // Options that are there twice.
        guard request.count <= 8 else { return context.wrongSubcommand(request, "XGROUP") }
        var id = StreamID.zero
        if !request.matches(4, "$") {
            guard let given = context.streamID(request[4]) else { return }
            id = given
        } else if case .found(let handle) = found {
            id = context.keyspace.stream(handle).head.lastID
        }
        guard let stream = context.streamOrNew(request[2]) else { return }
        guard stream.group(request[3]) == nil else {
            return context.reply.error("BUSYGROUP Consumer Group name already exists")
        }
        stream.addGroup(request[3], lastID: id, entriesRead: options.entriesRead)
        context.reply.ok()
        context.note(.stream, "xgroup-create", request[2])
    }

    static func setGroupID(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = Options(&context, request, creates: false),
            case (let stream, var group)? = context.group(request)
        else { return }
        guard request.count <= 7 else { return context.wrongSubcommand(request, "XGROUP") }
        var id = stream.head.lastID
        if !request.matches(4, "$") {
            guard let given = context.streamID(request[4], isStrict: false) else { return }
            id = given
        }
        group.lastID = id
        group.entriesRead = options.entriesRead
        stream.set(group, request[3])
        context.reply.ok()
        context.note(.stream, "xgroup-setid", request[2])
    }

    static func destroyGroup(
        _ context: inout CommandContext, _ request: borrowing Request
    ) {
        guard let stream = context.stream(request[2], orElse: { $0.reply.error(needsKey) }) else {
            return
        }
        guard let group = stream.group(request[3]) else {
            return context.reply.integer(0)
        }
        guard context.mayLookAt(4 * stream.pendingCount(of: group)) else { return }
        stream.removeGroup(request[3])
        context.reply.integer(1)
        context.note(.stream, "xgroup-destroy", request[2])
    }

    static func createConsumer(
        _ context: inout CommandContext, _ request: borrowing Request
    ) {
        guard let (stream, group) = context.group(request) else { return }
        let isNew = stream.consumer(request[4], of: group) == nil
        if isNew { _ = context.consumer(request[4], of: group, stream, request[2]) }
        context.reply.integer(isNew ? 1 : 0)
    }

    static func removeConsumer(
        _ context: inout CommandContext, _ request: borrowing Request
    ) {
        guard let (stream, group) = context.group(request) else { return }
        guard let consumer = stream.consumer(request[4], of: group) else {
            return context.reply.integer(0)
        }
        let pending = stream.pendingCount(of: consumer)
        guard context.mayLookAt(4 * pending) else { return }
        stream.removeConsumer(request[4], of: group)
        context.reply.integer(Int64(pending))
        context.note(.stream, "xgroup-delconsumer", request[2])
    }

    static func groupHelp(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.help([
            "XGROUP <subcommand>:",
            "CREATE <key> <group> (<id>|$) [MKSTREAM] [ENTRIESREAD <count>]",
            "    Add a consumer group that reads the entries after <id>; $ means only future",
            "    entries. With MKSTREAM, a missing key becomes an empty stream. ENTRIESREAD",
            "    says how many entries count as already read when the lag is computed.",
            "CREATECONSUMER <key> <group> <consumer>",
            "    Add a consumer ahead of its first read. Replies with 0 if it already exists.",
            "DELCONSUMER <key> <group> <consumer>",
            "    Drop a consumer and its pending entries, and reply with how many it had.",
            "DESTROY <key> <group>",
            "    Drop a group with its consumers and pending entries. The stream is kept.",
            "SETID <key> <group> (<id>|$) [ENTRIESREAD <count>]",
            "    Move a group so that it continues after <id>. The arguments are as for CREATE.",
            "HELP",
            "    Show this text.",
        ])
    }

    static func xack(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.stream(request[1], orElse: Missing.zero) else { return }
        guard let group = stream.group(request[2]) else {
            return context.reply.integer(0)
        }
        guard let ids = context.streamIDs(request, at: 3..<request.count) else { return }
        var count: Int64 = 0
        for id in ids where stream.removePending(id, in: group) { count += 1 }
        context.reply.integer(count)
    }
}

extension CommandContext {
    /// The stream and the group that a subcommand of XGROUP names, both of which must exist.
    fileprivate mutating func group(
        _ request: borrowing Request
    ) -> (StreamValue, StreamGroup)? {
        guard let stream = stream(request[2], orElse: { $0.reply.error(Streams.needsKey) }) else {
            return nil
        }
        if let group = stream.group(request[3]) { return (stream, group) }
        noGroup(request[3], forKey: request[2])
        return nil
    }

    /// A consumer that acts now, and is created if it is missing.
    mutating func consumer(
        _ name: Span<UInt8>, of group: StreamGroup, _ stream: StreamValue, _ key: Span<UInt8>,
        getsEntries: Bool = false
    ) -> StreamConsumer {
        if events != nil, stream.consumer(name, of: group) == nil {
            events?.add(.stream, "xgroup-createconsumer", key, in: database)
        }
        return stream.see(name, of: group, at: now, active: getsEntries ? now : nil)
    }
}
