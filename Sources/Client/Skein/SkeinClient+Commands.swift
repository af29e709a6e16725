extension SkeinClient {
    // MARK: Values

    /// The value of a key; nil if there is none.
    ///
    /// - Parameter type: `String`, `[UInt8]`, `Int` or `Double`.
    /// - Throws: `SkeinError`; `unexpectedValue` if the value spells no such number.
    public func get<Value: CommandResult>(
        _ key: some CommandArgument, as type: Value.Type = String.self
    ) async throws -> Value? {
        let reply = try await execute(.command(Command("GET", key)), .harmless)
        guard let bytes = reply.bytes else { return nil }
        guard let value = Value(storedBytes: bytes) else {
            throw SkeinError.unexpectedValue("the value is no \(Value.self)")
        }
        return value
    }

    /// When `set` stores the value.
    public enum Condition: Sendable {
        case always
        /// Only if the key does not exist.
        case ifAbsent
        /// Only if the key exists.
        case ifPresent
    }

    /// Stores a value, and removes any expiry the key had.
    ///
    /// - Parameter expiry: after which the key is deleted; at least a millisecond.
    /// - Returns: whether it was stored; false only if `condition` was not met.
    @discardableResult
    public func set(
        _ key: some CommandArgument, to value: some CommandArgument, expiry: Duration? = nil,
        _ condition: Condition = .always
    ) async throws -> Bool {
        var words: [any CommandArgument] = [key, value]
        if let expiry { words += ["PX", expiry.milliseconds] as [any CommandArgument] }
        switch condition {
        case .always: break
        case .ifAbsent: words.append("NX")
        case .ifPresent: words.append("XX")
        }
        return try await execute(.command(Command("SET", words)), .once) != .null
    }

    /// Deletes keys of any type, and returns how many there were.
    @discardableResult
    public func delete(_ keys: any CommandArgument...) async throws -> Int {
        try await delete(keys)
    }

    @discardableResult
    public func delete(_ keys: [any CommandArgument]) async throws -> Int {
        guard !keys.isEmpty else { return 0 }
        return Int(try await execute(.command(Command("DEL", keys)), .once).integer ?? 0)
    }

    /// Adds to an integer, which is 0 if the key does not exist, and returns the sum.
    @discardableResult
    public func increment(
        _ key: some CommandArgument, by amount: Int = 1
    ) async throws -> Int {
        Int(try await execute(.command(Command("INCRBY", key, amount)), .once).integer ?? 0)
    }

    // MARK: Any command

    /// Executes any command that Redis has and Skein knows.
    ///
    /// Reads and writes of keys are tried again if a node fails. Other commands are, too, unless they may have been
    /// executed: then `SkeinError.unknownOutcome` is thrown.
    @discardableResult
    public func command(
        _ name: String, _ arguments: any CommandArgument...
    ) async throws -> Reply {
        try await command(Command(name, arguments))
    }

    @discardableResult
    public func command(_ command: Command) async throws -> Reply {
        try await execute(.command(command), repetition(of: command))
    }

    /// They would change the connection, which all tasks share.
    private static let connectionCommands: Set = [
        "ASKING", "AUTH", "CLIENT", "DISCARD", "EXEC", "HELLO", "MONITOR", "MULTI", "PSUBSCRIBE",
        "QUIT",
        "READONLY", "READWRITE", "RESET", "SELECT", "SSUBSCRIBE", "SUBSCRIBE", "UNWATCH", "WATCH",
    ]

    private func check(_ command: Command) throws {
        guard Self.connectionCommands.contains(command.name) else { return }
        throw SkeinError.refused(
            ServerError(message: "ERR \(command.name) would change a connection that others share"))
    }

    private func repetition(of command: Command) async throws -> Repetition {
        try check(command)
        if let known = facts.repetition(of: command.name) { return known }
        do {
            let info = try await execute(
                .command(Command("COMMAND", "INFO", command.name)), .harmless)
            return facts.learn(command.name, from: info)
        } catch .refused(let error) where error.code == "NOPERM" {
            return facts.learn(command.name, from: .null)
        }
    }

    /// Sends many commands at once, and returns their outcomes in the same order.
    ///
    /// They take effect in order as long as no node fails. Use `transaction` for commands that belong together.
    public func pipeline(
        _ commands: [Command]
    ) async throws -> [Result<Reply, SkeinError>] {
        var outcomes: [Result<Reply, SkeinError>] = []
        for start in stride(from: 0, to: commands.count, by: OnceSessions.pipelineMax) {
            var jobs: [Job] = []
            for command in commands[start..<min(commands.count, start + OnceSessions.pipelineMax)] {
                var repetition = try await repetition(of: command)
                if repetition == .once, !configuration.writesOnce { repetition = .never }
                jobs.append(Job(.command(command), repetition))
            }
            for job in await execute(jobs) {
                outcomes.append(job.outcome ?? .failure(.notExecuted("no attempt was made")))
            }
        }
        return outcomes
    }

    /// Executes all commands at once or none of them, and returns their replies. Their keys must belong to one group: in
    /// a cluster with several groups, give them a common `{tag}`.
    ///
    /// A command that fails, for example because a key has another type, does not undo the others: its reply is
    /// `Reply.error`.
    public func transaction(_ commands: [Command]) async throws -> [Reply] {
        guard !commands.isEmpty else { return [] }
        for command in commands { try check(command) }
        return try await execute(.transaction(commands), .once).array ?? []
    }
}
