internal import Bytes
internal import Commands
internal import RESP

/// CLIENT and its subcommands.
extension Engine {
    mutating func client(
        _ index: Int, _ command: NodeCommand.ClientCommand, _ request: NodeRequest,
        now: ClockReading
    ) -> NodeCommandStep? {
        var error: String?
        switch command {
        case .id:
            let id = sessions[index].clientID
            return reply(index) { $0.integer(id) }
        case .getName:
            let name = sessions[index].name
            return reply(index) { writer in
                if name.isEmpty { writer.null() } else { writer.bulk(name) }
            }
        case .setName:
            if ClientName.isValid(request.arguments[2]) {
                sessions[index].name = request.text(2)
            } else {
                error = ClientName.error
            }
        case .setInfo:
            error = setLibrary(index, request)
        case .info:
            let line = describe(index, now: now) + "\n"
            return reply(index) { $0.verbatim(Array(line.utf8).span) }
        case .list:
            return list(index, request, now: now)
        case .noEvict:
            error = Self.flag(request, &sessions[index].noEvict)
        case .noTouch:
            error = Self.flag(request, &sessions[index].noTouch)
        case .reply:
            return replyMode(index, request)
        case .kill:
            return kill(index, request, now: now)
        case .unblock:
            return unblock(index, request, now: now)
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "CLIENT <subcommand>:",
                        "GETNAME",
                        "ID", "INFO", "KILL <ip:port>", "KILL <option> <value> [...]",
                        "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <id> ...]",
                        "NO-EVICT (ON|OFF)", "NO-TOUCH (ON|OFF)", "REPLY (ON|OFF|SKIP)",
                        "SETINFO (LIB-NAME|LIB-VER) <value>", "SETNAME <name>",
                        "UNBLOCK <clientid> [TIMEOUT|ERROR]",
                    ], to: &$0)
            }
        }
        return reply(index, error)
    }

    private static func flag(_ request: NodeRequest, _ flag: inout Bool) -> String? {
        switch request.word(2) {
        case "on": flag = true
        case "off": flag = false
        default: return "ERR syntax error"
        }
        return nil
    }

    private mutating func setLibrary(_ index: Int, _ request: NodeRequest) -> String? {
        let option = request.word(2)
        guard option == "lib-name" || option == "lib-ver" else {
            return "ERR Unrecognized option '\(request.shown(2))'"
        }
        guard ClientName.isValid(request.arguments[3]) else {
            return "ERR \(option) cannot contain spaces, newlines or special characters."
        }
        if option == "lib-name" {
            sessions[index].libraryName = request.text(3)
        } else {
            sessions[index].libraryVersion = request.text(3)
        }
        return nil
    }

    /// CLIENT REPLY: OFF and SKIP themselves get no reply.
    private mutating func replyMode(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        switch request.word(2) {
        case "on":
            sessions[index].replyMode = .on
            return reply(index) { $0.ok() }
        case "off":
            sessions[index].replyMode = .off
        case "skip":
            if sessions[index].replyMode != .off { sessions[index].replyMode = .skipping }
        default:
            return reply(index) { $0.error("ERR syntax error") }
        }
        return .done(.success)
    }

    // MARK: Listing

    /// One line of CLIENT LIST.
    private func describe(_ index: Int, now: ClockReading) -> String {
        let age = (now.boot - sessions[index].openedAt).milliseconds / 1000
        let idle = (now.boot - sessions[index].lastActive).milliseconds / 1000
        let letters = [
            (node.monitors.clients.contains(sessions[index].id), "O"),
            (sessions[index].subscriptions != nil, "P"), (sessions[index].isBlocked, "b"),
            (sessions[index].isClosing, "c"),
            (sessions[index].noEvict, "e"),
        ]
        let flags = letters.contains { $0.0 } ? letters.map { $0 ? $1 : "" }.joined() : "N"
        let held = sessions[index].input.count
        let output = sessions[index].output.count + sessions[index].queuedInHost
        let last = sessions[index].lastCommand.flatMap { id in
            CommandTable.all.first { $0.id == id }
        }
        let command = last?.name.description ?? "NULL"
        let subscriptions = sessions[index].subscriptions
        let (channels, patterns, shards) = (
            subscriptions?.count(.channel) ?? 0, subscriptions?.count(.pattern) ?? 0,
            subscriptions?.count(.shardChannel) ?? 0
        )
        return
            "id=\(sessions[index].clientID) addr=\(sessions[index].address) laddr=\(sessions[index].localAddress) fd=\(sessions[index].descriptor) name=\(sessions[index].name) age=\(age) idle=\(idle) flags=\(flags) db=\(sessions[index].database) sub=\(channels) psub=\(patterns) ssub=\(shards) multi=-1 qbuf=\(held) qbuf-free=\(sessions[index].input.capacity - held) argv-mem=0 multi-mem=0 rbs=\(sessions[index].output.capacity) rbp=0 obl=\(output) oll=0 omem=0 tot-mem=\(sessions[index].input.capacity + sessions[index].output.capacity) events=r cmd=\(command) user=default redir=-1 resp=\(sessions[index].resp.rawValue) lib-name=\(sessions[index].libraryName) lib-ver=\(sessions[index].libraryVersion)"
    }

    private mutating func list(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        var wanted: Set<Int64>?
        var type: ClientType?
        if request.count == 4, request.word(2) == "type" {
            type = ClientType(request.word(3))
            guard type != nil else {
                let type = request.shown(3)
                return reply(index) { $0.error(text: "ERR Unknown client type '\(type)'") }
            }
        } else if request.count > 3, request.word(2) == "id" {
            var ids: Set<Int64> = []
            for at in 3..<request.count {
                guard let id = request.integer(at) else {
                    return reply(index) { $0.error("ERR Invalid client ID") }
                }
                ids.insert(id)
            }
            wanted = ids
        } else if request.count != 2 {
            return reply(index) { $0.error("ERR syntax error") }
        }
        var text = ""
        for other in sessions.openIndices where type?.includes(sessions[other]) ?? true {
            if let wanted, !wanted.contains(sessions[other].clientID) { continue }
            text += describe(other, now: now) + "\n"
        }
        return reply(index) { $0.verbatim(Array(text.utf8).span) }
    }

    // MARK: Killing

    /// The types of clients in Redis. Nodes are no clients of each other here.
    private enum ClientType {
        case normal, subscribed, node

        init?(_ name: String) {
            switch name {
            case "normal": self = .normal
            case "pubsub": self = .subscribed
            case "master", "replica", "slave": self = .node
            default: return nil
            }
        }

        func includes(_ session: borrowing Session) -> Bool {
            switch self {
            case .normal: session.subscriptions == nil
            case .subscribed: session.subscriptions != nil
            case .node: false
            }
        }
    }

    private struct KillFilter {
        var id: Int64?
        var address: String?
        var localAddress: String?
        var type: ClientType?
        var skipsMe = true
        var error: String?

        init(_ request: NodeRequest) {
            var at = 2
            while at < request.count {
                guard at + 1 < request.count else {
                    error = "ERR syntax error"
                    return
                }
                let value = request.shown(at + 1)
                switch request.word(at) {
                case "id":
                    guard let id = request.integer(at + 1), id > 0 else {
                        error = "ERR client-id should be greater than 0"
                        return
                    }
                    self.id = id
                case "addr": address = value
                case "laddr": localAddress = value
                case "user":
                    guard value == "default" else {
                        error = "ERR No such user '\(value)'"
                        return
                    }
                case "type":
                    type = ClientType(value.lowercased())
                    guard type != nil else {
                        error = "ERR Unknown client type '\(value)'"
                        return
                    }
                case "skipme":
                    switch value.lowercased() {
                    case "yes": skipsMe = true
                    case "no": skipsMe = false
                    default:
                        error = "ERR syntax error"
                        return
                    }
                default:
                    error = "ERR syntax error"
                    return
                }
                at += 2
            }
        }
    }

    private mutating func kill(
        _ index: Int, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        if request.count == 3 {
            let address = request.text(2)
            guard
                let victim = sessions.openIndices.first(where: { sessions[$0].address == address })
            else { return reply(index) { $0.error("ERR No such client") } }
            let step = reply(index) { $0.ok() }
            cutOff(victim, by: index)
            return step
        }
        let filter = KillFilter(request)
        if let error = filter.error { return reply(index) { $0.error(text: error) } }
        let victims = sessions.openIndices.filter { other in
            if filter.skipsMe && other == index { return false }
            if let type = filter.type, !type.includes(sessions[other]) { return false }
            if let id = filter.id, sessions[other].clientID != id { return false }
            if let address = filter.address, sessions[other].address != address { return false }
            if let local = filter.localAddress, sessions[other].localAddress != local {
                return false
            }
            return true
        }
        let step = reply(index) { $0.integer(Int64(victims.count)) }
        for victim in victims { cutOff(victim, by: index) }
        return step
    }

    /// Closes a connection. A client that kills itself still gets the reply; others get nothing
    /// more.
    private mutating func cutOff(_ victim: Int, by index: Int) {
        if victim != index { sessions[victim].output.removeAll(keepingCapacityUpTo: 0) }
        sessions[victim].isClosing = true
        sessions.markFlushing(victim)
    }
}
