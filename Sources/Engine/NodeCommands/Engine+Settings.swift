internal import Bytes
internal import Commands
internal import Configuration
internal import RESP

/// Commands that change the settings of the session or the node: SELECT, RESET, HELLO, CONFIG.
extension Engine {
    /// Returns an error, or nil.
    mutating func select(_ index: Int, _ request: NodeRequest) -> String? {
        guard let number = request.integer(1) else {
            return "ERR value is not an integer or out of range"
        }
        guard Int32(exactly: number) != nil else {
            return "ERR value is out of range, value must between -2147483648 and 2147483647"
        }
        if sessions[index].isInClusterMode, number != 0 { return NodeState.noSelect }
        guard (0..<16).contains(number) else { return "ERR DB index is out of range" }
        sessions[index].database = Int(number)
        return nil
    }

    mutating func reset(_ index: Int) -> NodeCommandStep? {
        sessions[index].database = 0
        sessions[index].endTransaction()
        sessions[index].resp = .two
        sessions[index].name = ""
        sessions[index].replyMode = .on
        sessions[index].noEvict = false
        sessions[index].noTouch = false
        sessions[index].wantsFollowerReads = false
        forgetLogin(index)
        node.monitors.remove(sessions[index].id)
        unsubscribeAll(index)
        node.pushes.withdraw(from: sessions[index].id)
        return reply(index) { $0.simple("RESET") }
    }

    /// `HELLO [protover [AUTH user password] [SETNAME name]]`. If any part is invalid, only what stands in
    /// front of it takes effect.
    mutating func hello(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        var version: RESPVersion?
        if request.count > 1 {
            guard let number = request.integer(1) else {
                return reply(index) {
                    $0.error("ERR Protocol version is not an integer or out of range")
                }
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                return reply(index) { $0.error("NOPROTO unsupported protocol version") }
            }
            version = known
        }
        var at = 2
        while at < request.count {
            let left = request.count - at - 1
            switch request.word(at) {
            case "auth" where left >= 2:
                guard node.accepts(user: request.arguments[at + 1], request.arguments[at + 2])
                else { return reply(index) { $0.error(Login.refused) } }
                // As in Redis, also if a later option is wrong.
                sessions[index].isLoggedIn = true
                at += 3
            case "setname" where left >= 1:
                guard ClientName.isValid(request.arguments[at + 1]) else {
                    return reply(index) { $0.error(text: ClientName.error) }
                }
                // The same.
                sessions[index].name = request.text(at + 1)
                at += 2
            default:
                let option = request.shown(at)
                return reply(index) {
                    $0.error(text: "ERR Syntax error in HELLO option '\(option)'")
                }
            }
        }
        guard sessions[index].isLoggedIn || node.configuration.requirepass.isEmpty else {
            return reply(index) { $0.error(Login.helloRefused) }
        }
        if let version { sessions[index].resp = version }
        let (id, resp) = (sessions[index].clientID, sessions[index].resp)
        let mode = sessions[index].isInClusterMode ? "cluster" : "standalone"
        return reply(index) { NodeReplies.hello(id: id, version: resp, mode: mode, to: &$0) }
    }

    /// `DEBUG SLEEP seconds`: blocks the whole node after this turn, as in Redis, for a day at
    /// most. Invalid and negative numbers count as 0.
    mutating func debug(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count == 3, request.word(1) == "sleep" else {
            let name = request.arguments[1]
            return reply(index) {
                $0.openError("ERR unknown subcommand or wrong number of arguments for '")
                $0.errorText(CommandTable.clipped(name.span))
                $0.errorText("'. Try DEBUG HELP.")
                $0.closeError()
            }
        }
        let text = request.arguments[2]
        let seconds = min(max(0, FloatText.parseBound(text.span) ?? 0), 86_400)
        outbox.sleep = .microseconds(Int64(seconds * 1_000_000))
        return reply(index) { $0.ok() }
    }

    /// `BGSAVE [SCHEDULE]`: writes snapshots of all groups, one after the other. As in Redis,
    /// SCHEDULE avoids the error if a save is already in progress.
    mutating func backgroundSave(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let isScheduled = request.count == 2 && request.word(1) == "schedule"
        guard request.count == 1 || isScheduled else { return reply(index, "ERR syntax error") }
        if node.saveAll() { return reply(index) { $0.simple("Background saving started") } }
        guard isScheduled else { return reply(index, "ERR Background save already in progress") }
        return reply(index) { $0.simple("Background saving scheduled") }
    }

    // MARK: CONFIG

    mutating func config(
        _ index: Int, _ command: NodeCommand.ConfigCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .get:
            let pairs = node.configuration.get((2..<request.count).map { request.text($0) })
            return reply(index) { writer in
                writer.map(pairs.count)
                for pair in pairs {
                    writer.bulk(pair.name)
                    writer.bulk(pair.value)
                }
            }
        case .set:
            return setConfiguration(index, request)
        case .resetStatistics:
            node.diagnostics.reset(replicas: node.replicaCounts)
            return reply(index) { $0.ok() }
        case .rewrite:
            return reply(index) {
                $0.error("ERR Rewriting the configuration file is not supported; edit it")
            }
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "CONFIG <subcommand>:", "GET <pattern> [<pattern> ...]",
                        "SET <directive> <value> [<directive> <value> ...]", "RESETSTAT",
                    ], to: &$0)
            }
        }
    }

    mutating func setConfiguration(_ index: Int, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        guard request.count % 2 == 0 else {
            return reply(index, "ERR wrong number of arguments for 'config|set' command")
        }
        do throws(ConfigSetError) {
            var changed = node.configuration
            try changed.set((2..<request.count).map { request.text($0) })
            try checkRoom(for: changed)
            try checkFactor(of: changed)
            let hello = node.hello
            node.configuration = changed
            if node.hello != hello { node.sendHelloAgain() }
            // `node-replace-after` or `maxmemory` may be lower.
            node.roster.check(at: Instant(nanoseconds: .min))
        } catch {
            guard case .unknown(let name) = error,
                let at = (2..<request.count).first(where: { request.text($0) == name })
            else { return reply(index, error.reply) }
            // Print the raw name, which may be invalid UTF-8.
            let bytes = request.arguments[at]
            return reply(index) {
                $0.openError("ERR Unknown option or number of arguments for CONFIG SET - '")
                $0.errorText(CommandTable.printed(bytes.span))
                $0.errorText("'")
                $0.closeError()
            }
        }
        let limits = node.respLimits
        for session in sessions.openIndices {
            sessions[session].parser.limits = limits
            // A client that connected while there was a password may stay without one.
            sessions[session].parser.limits.isStranger =
                !sessions[session].isLoggedIn && !node.configuration.requirepass.isEmpty
        }
        return reply(index) { $0.ok() }
    }

    /// `replication-factor` is the cluster's. The system group's leader changes it.
    private mutating func checkFactor(of changed: Configuration) throws(ConfigSetError) {
        guard changed.replicationFactor != node.configuration.replicationFactor else { return }
        node.roster.wantedFactor = changed.replicationFactor
        node.roster.check(at: Instant(nanoseconds: .min))
    }

    /// Refuses a `maxclients` that exceeds the process's limit of file descriptors.
    private func checkRoom(for changed: Configuration) throws(ConfigSetError) {
        let room = node.diagnostics.host.clientsMax
        guard room > 0, changed.maxclients > room,
            changed.maxclients > node.configuration.maxclients
        else { return }
        throw .failed(
            directive: "maxclients",
            reason:
                "The operating system is not able to handle the specified number of clients, try with \(room)"
        )
    }
}
