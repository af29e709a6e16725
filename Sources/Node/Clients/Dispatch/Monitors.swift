internal import Access
internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Replication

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

    /// The flags of a client's command that runs scripts.
    func scriptFlags(of session: borrowing Session) -> LoggedCommand.Flags {
        [
            .scripted, monitors.isEmpty ? [] : .monitored,
            LoggedCommand.Flags(user: session.login.scriptUser?.number ?? 0),
        ]
    }

    /// Counts the commands that a client's scripts have called, and shows them to the monitors.
    mutating func report(scriptCalls encoded: Span<UInt8>, _ context: inout NodeContext) {
        var reader = ByteReader(encoded)
        do throws(DecodeError) {
            try CallReport.readCounts(from: &reader) {
                context.diagnostics.commands.add($0)
                if gate.audit.isOn || OperatorActions.isFlush($0.command) {
                    gate.scriptCalls.append($0)
                }
            }
            while reader.remaining > 0 {
                let line = try reader.readLengthPrefixed()
                if line.count >= 2, line[0] == 0, let kind = Denial.Kind(rawValue: line[1]) {
                    gate.scriptDenials.append(
                        Denial(kind, line.extracting(droppingFirst: 2).copied))
                } else if !monitors.isEmpty {
                    show(line, context)
                }
            }
        } catch {
            context.fail("the calls of a script cannot be read: \(error)")
        }
    }

    /// Shows the commands of a transaction, which were not shown when they were queued.
    mutating func show(
        _ transaction: TransactionQueue, of session: inout Session, _ context: borrowing NodeContext
    ) {
        for position in transaction.commands.indices where transaction.refusals[position] == nil {
            transaction.withRequest(at: position) { request, _ in
                show(request, of: &session, context)
            }
        }
    }

    /// Reports the script calls and publishes the messages that precede a reply.
    ///
    /// - Parameter transaction: the client's transaction, if its node-local commands have yet to run. They may also
    ///   publish, and all messages must stay in order.
    mutating func announce(
        _ ahead: Span<UInt8>, within transaction: TransactionQueue?, _ context: inout NodeContext
    ) {
        let calls = Announcement.calls(in: ahead)
        if !calls.isEmpty { report(scriptCalls: calls, &context) }
        let list = Announcement.list(in: ahead)
        guard !list.isEmpty else { return }
        if let transaction {
            transaction.announcements.append(list)
        } else {
            var list = ByteBuffer(copying: list)
            bus.announce(&list, &context)
        }
    }
}
