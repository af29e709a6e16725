extension SkeinClient {
    // MARK: Values

    /// The value of a key; nil if there is none.
    ///
    /// - Parameter type: `String`, `[UInt8]`, `Int` or `Double`.
    /// - Throws: `SkeinError`; `unexpectedValue` if the value spells no such number.
    public func get<Value: CommandResult>(
        _ key: some CommandArgument, as type: Value.Type = String.self
    ) async throws -> Value? {
        try await read("GET", [key]).optional()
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
    /// - Throws: `SkeinError`.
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
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func delete(_ keys: any CommandArgument...) async throws -> Int {
        try await delete(keys)
    }

    /// Deletes an array of keys, and returns how many of them existed.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func delete(_ keys: [any CommandArgument]) async throws -> Int {
        guard !keys.isEmpty else { return 0 }
        return Int(try await execute(.command(Command("DEL", keys)), .once).integer ?? 0)
    }

    /// Adds to an integer, which is 0 if the key does not exist, and returns the sum.
    ///
    /// - Throws: `SkeinError`; `refused` if the value is not an integer, or the sum overflows.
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
    /// executed.
    ///
    /// - Throws: `SkeinError`; `refused` also for commands that would change the shared connection: see `withConnection`.
    @discardableResult
    public func command(
        _ name: String, _ arguments: any CommandArgument...
    ) async throws -> Reply {
        try await command(Command(name, arguments))
    }

    /// Sends a prebuilt command, and returns its reply.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func command(_ command: Command) async throws -> Reply {
        try await execute(.command(command), repetition(of: command))
    }

    /// They would change the connection, which all tasks share.
    private static let connectionCommands: Set = [
        "ASKING", "AUTH", "CLIENT", "DISCARD", "EXEC", "HELLO", "MONITOR", "MULTI", "PSUBSCRIBE",
        "QUIT",
        "READONLY", "READWRITE", "RESET", "SELECT", "SKEIN.PIPELINE", "SKEIN.TAG", "SSUBSCRIBE",
        "SUBSCRIBE",
        "UNWATCH", "WATCH",
    ]

    func check(_ command: Command) throws {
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
    ///
    /// - Throws: `SkeinError` if a command would change the shared connection, or the node cannot be asked what a command does.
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

    /// Executes all commands at once or none of them, and returns their replies. It is fastest if all keys are in one group, which
    /// a common `{tag}` ensures.
    ///
    /// A command that fails, for example because a key has another type, does not undo the others: its reply is
    /// `Reply.error`.
    ///
    /// - Throws: `SkeinError`; `refused` if a command cannot be queued, and then none is executed.
    public func transaction(_ commands: [Command]) async throws -> [Reply] {
        guard !commands.isEmpty else { return [] }
        for command in commands { try check(command) }
        return try await execute(.transaction(commands), .once).array ?? []
    }
}

/// For the typed commands, which know without asking whether they write.
extension SkeinClient {
    func read(_ name: String, _ arguments: [any CommandArgument]) async throws -> Reply {
        try await execute(.command(Command(name, arguments)), .harmless)
    }

    @discardableResult
    func write(_ name: String, _ arguments: [any CommandArgument]) async throws -> Reply {
        try await execute(.command(Command(name, arguments)), .once)
    }
}

/// Conversions that throw `SkeinError.unexpectedValue`.
extension Reply {
    func optional<Value: CommandResult>(_: Value.Type = Value.self) throws -> Value? {
        guard self != .null else { return nil }
        guard let value = (bytes ?? string?.argumentBytes).flatMap(Value.init(storedBytes:)) else {
            throw SkeinError.unexpectedValue("the value cannot be converted to \(Value.self)")
        }
        return value
    }

    func value<Value: CommandResult>(_: Value.Type = Value.self) throws -> Value {
        guard let value: Value = try optional() else { throw SkeinError.unexpectedValue("null") }
        return value
    }

    func values<Value: CommandResult>() throws -> [Value] {
        try (array ?? []).map { try $0.value() }
    }

    /// The elements of an array that has at least `count`.
    func elements(_ count: Int) throws -> [Reply] {
        guard let array, array.count >= count else { throw SkeinError.unexpectedValue("\(self)") }
        return array
    }

    /// Of a map, or of an array in which each name is followed by its value.
    var fields: [Field] {
        if case .map(let fields) = self { return fields }
        let parts = array ?? []
        return stride(from: 1, to: parts.count, by: 2).map {
            Field(name: parts[$0 - 1], value: parts[$0])
        }
    }

    func namedValues<Value: CommandResult>() throws -> NamedValues<Value> {
        NamedValues(
            try fields.map {
                (key: try $0.name.value([UInt8].self), value: try $0.value.value(Value.self))
            })
    }
}
