internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Slots
internal import Store

/// Applies SKEIN.ONCE and SKEIN.SESSION OPEN.
extension ReplicatedState {
    /// Executes the inner command, or repeats the earlier reply.
    mutating func runOnce(_ request: Request, isTransaction: Bool) -> ReplyStatus {
        let command = OnceCall.command(of: request)
        guard let sequence = OnceCall.sequence(of: request) else {
            invariantFailed("a request in the log without a sequence")
        }

        let first = isTransaction ? LoggedTransaction.firstCommand(of: command) : 1
        let digest = OnceCall.digest(of: command, from: first, database: context.database)
        guard let session = admit(request[1], sequence, digest: digest) else { return .complete }
        guard !hasExpired(session, for: command, isTransaction: isTransaction) else {
            context.reply.error(OnceCall.expired)
            return .complete
        }
        let start = context.reply.bytes.count
        let status = Self.run(
            command, isTransaction: isTransaction, slots: slots, context: &context)
        // The keys belong to another group: the command was not executed, so record nothing.
        guard status == .complete else { return status }
        var reply: [UInt8]?
        if !isLong(from: start) {
            let end = context.reply.bytes.count
            reply = context.reply.bytes.readable.extracting(start..<end).copied
        }
        sessions.record(session, sequence, digest: digest, reply: reply)
        return .complete
    }

    /// The client session if the request is to be executed. Otherwise this appends the reply to it.
    mutating func admit(_ id: Span<UInt8>, _ sequence: UInt64, digest: UInt64) -> OnceSession? {
        guard let session = OnceSession(id, sessionKey) else {
            context.reply.error(OnceCall.expired)
            return nil
        }
        switch sessions.admit(session, sequence, digest: digest, at: context.keyspace.logTime) {
        case .repeated(let reply): context.reply.raw(reply.span)
        case .replyDropped: context.reply.error(OnceCall.replyDropped)
        case .mismatch: context.reply.error(OnceCall.mismatch)
        case .behind: context.reply.error(OnceCall.behind)
        case .expired: context.reply.error(OnceCall.expired)
        case .fresh: return session
        }
        return nil
    }

    /// Whether a group that has forgotten the session may have executed the command, before it was merged into this one.
    func hasExpired(_ session: OnceSession, for command: Request, isTransaction: Bool) -> Bool {
        let expired = sessions.expiredSlots(of: session)
        guard !expired.isEmpty else { return false }
        var used: [HashSlot] = []
        let kind: CommandKind = isTransaction ? .transaction : .command
        kind.forEachCommand(of: command, database: 0, withConditions: true) { command, spec, _ in
            spec.keys.forEachKey(of: command) { used.append(HashSlot.of(key: command[$0])) }
        }
        return used.isEmpty || expired.contains { used.contains(where: $0.contains) }
    }

    /// Opens a session; the reply is its id.
    mutating func openOnce(_ request: Request) {
        guard let window = OnceCall.window(ofOpening: request) else {
            invariantFailed("an opening in the log without a window")
        }
        let session = sessions.open(
            window: window, group: group.raw, owner: OnceCall.owner(ofOpening: request),
            at: context.keyspace.logTime)
        var id = ByteBuffer(minimumCapacity: OnceSession.bytesMax)
        session.write(sessionKey, into: &id)
        context.reply.bulk(id.readable)
    }

    /// Whether a request was executed before, according to the entries that this replica has
    /// applied.
    func knowsOnce(_ request: Request) -> Bool {
        guard let sequence = OnceCall.sequence(of: request),
            let session = OnceSession(request[1], sessionKey)
        else { return false }
        return sessions.knows(session, sequence)
    }
}
