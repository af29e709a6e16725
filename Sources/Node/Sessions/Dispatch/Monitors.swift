internal import Bytes
internal import Commands
internal import NodeCore
internal import PubSub
internal import RESP

/// The MONITOR clients, which see the commands of this node's clients.
struct Monitors {
    private(set) var clients: [SessionID] = []

    var isEmpty: Bool { clients.isEmpty }

    mutating func add(_ client: SessionID) {
        if !clients.contains(client) { clients.append(client) }
    }

    mutating func remove(_ client: SessionID) { clients.removeAll { $0 == client } }

    func checkInvariants(_ sessions: borrowing SessionTable) {
        for client in clients {
            invariant(sessions.index(of: client) != nil, "a client that is gone watches")
            invariant(clients.count { $0 == client } == 1, "a client sees every command twice")
        }
    }
}

extension Dispatcher {
    /// Shows a command to all monitors. As in Redis, admin commands are hidden.
    mutating func show(
        _ request: Request, of session: inout Session, _ context: borrowing NodeContext
    ) {
        guard case .found(let spec) = CommandTable.resolve(request), !spec.flags.contains(.admin)
        else { return }
        // It carries administrative commands, and with them passwords.
        if case .node(.ask) = spec.scope { return }
        // It carries the gateway's secret.
        if case .node(.proxy) = spec.scope { return }
        var text = ByteBuffer()
        text.append("[\(session.database) \(session.info.address)]")
        MonitorLine.write(request, hiding: Redaction.secrets(in: request), to: &text)
        show(text.readable, context)
    }

    /// Sends a line as redis-server 7.0 does: `+1339518083.107412 [0 127.0.0.1:60866] "get" "k"`.
    ///
    /// - Parameter text: what follows the time.
    mutating func show(_ text: Span<UInt8>, _ context: borrowing NodeContext) {
        var line = ByteBuffer()
        line.append(
            "+\(IntegerText.seconds(context.now.wall * 1000 + context.now.wallMicroseconds)) ")
        line.append(text)
        line.append("\r\n")
        let receivers = monitors.clients
        bus.pushes.push(to: receivers) { $0.append(line.readable) }
    }

    /// Shows the commands of a transaction, which were not shown when they were queued.
    mutating func show(
        _ transaction: TransactionQueue, of session: inout Session, _ context: borrowing NodeContext
    ) {
        transaction.forEachRequest { request, _ in show(request, of: &session, context) }
    }
}
