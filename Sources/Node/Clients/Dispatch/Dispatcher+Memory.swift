internal import Bytes
internal import NodeCore

/// Why a client's connection is closed at once.
enum DropReason: String {
    case noLogin = "no login"
    case clientMemory = "maxmemory-clients"
    case outputLimit = "client-output-buffer-limit"
    case longReply = "the answer is longer than what clients may still hold"
}

extension Session {
    /// Output that the kernel has not taken yet.
    var unsentBytes: Int { output.count + flow.queuedInHost }

    /// The session's memory usage in bytes, as counted against `maxmemory-clients`.
    var heldBytes: Int {
        input.bytes.count + unsentBytes + pipeline.order.earlyBytes + (transaction?.byteCount ?? 0)
            + watched.byteCount + (pipeline.gather?.byteCount ?? 0)
            + (subscriptions?.heldBytes ?? 0)
    }
}

extension ClientMemory {
    /// Updates the total with the session's current memory usage.
    mutating func account(_ session: inout Session) {
        let held = session.isClosing ? 0 : session.heldBytes
        update(from: session.flow.countedBytes, to: held)
        session.flow.countedBytes = held
    }
}

extension Dispatcher {
    /// Closes a connection immediately, discarding its output and open transaction. In-flight commands continue.
    mutating func drop(_ session: inout Session, reason: DropReason, _ context: inout NodeContext) {
        guard !session.isClosing else { return }
        context.log(
            reason == .noLogin ? .verbose : .warning,
            "client-closed addr=\(session.info.address) reason=\"\(reason.rawValue)\" bytes=\(session.heldBytes) all-clients=\(context.clientMemory.bytes)"
        )
        context.diagnostics.count(
            reason == .noLogin
                ? .connectionsRejected
                : reason == .clientMemory ? .clientsEvicted : .outputLimitDisconnections)
        session.isClosing = true
        session.output.removeAll(keepingCapacityUpTo: 0)
        session.endTransaction()
        context.clientMemory.account(&session)
        dropped.append(session.id)
    }
}
