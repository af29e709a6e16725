internal import NIOCore

/// A connection that one task has to itself: for commands that change a connection, such as SELECT and WATCH. Nothing is
/// retried on it. See `SkeinClient.withConnection`.
public struct SkeinConnection: Sendable {
    let connection: Connection

    /// Executes a command.
    ///
    /// - Throws: `SkeinError.refused` for an error reply, and `unknownOutcome` if the connection closes first.
    @discardableResult
    public func command(_ name: String, _ arguments: any CommandArgument...) async throws -> Reply {
        let reply = try await pipeline([Command(name, arguments)])[0]
        if case .error(let error) = reply { throw SkeinError.refused(error) }
        return reply
    }

    /// Sends commands at once, and returns their replies, errors included. Each command must have exactly one reply.
    ///
    /// - Throws: `SkeinError.unknownOutcome` if the connection closes first, or a reply takes longer than `responseTimeout`.
    public func pipeline(_ commands: [Command]) async throws -> [Reply] {
        guard !commands.isEmpty else { return [] }
        var bytes = ByteBuffer()
        let tag = SkeinClient.validRequestID.map { Command("SKEIN.TAG", $0, "NOREPLY") }
        for command in commands {
            tag?.encode(into: &bytes)
            command.encode(into: &bytes)
        }
        let delivery = await connection.send(Request(bytes: bytes, replyCount: commands.count))
        guard delivery.replies.count == commands.count else {
            throw SkeinError.unknownOutcome(delivery.failure ?? "the connection was closed")
        }
        return delivery.replies
    }

    /// Reads a string, like `SkeinClient.get`.
    ///
    /// - Throws: like `command`; `SkeinError.unexpectedValue` if the string spells no such value.
    public func get<Value: CommandResult>(
        _ key: some CommandArgument, as type: Value.Type = String.self
    )
        async throws -> Value?
    {
        try await command("GET", key).optional()
    }
}

extension SkeinClient {
    /// Runs `body` with a connection of its own, and closes that afterwards.
    ///
    /// - Parameter replyBytesMax: the connection closes when its replies exceed this.
    /// - Throws: `SkeinError.notExecuted` if no node can be reached, `refused` if authentication fails; what `body` throws.
    public func withConnection<Value>(
        replyBytesMax: Int = .max, _ body: (SkeinConnection) async throws -> Value
    ) async throws -> Value {
        let connection = try await pool.borrow()
        connection.limitInput(to: replyBytesMax)
        let outcome: Result<Value, any Error>
        do { outcome = .success(try await body(SkeinConnection(connection: connection))) } catch {
            outcome = .failure(error)
        }
        await pool.giveBack(connection, isReusable: false)
        return try outcome.get()
    }

    /// Executes a command that may take long, on a connection that other tasks do not use meanwhile. It is sent once.
    ///
    /// - Parameter time: how long the node may block, beyond `responseTimeout`.
    /// - Throws: `SkeinError.refused` for any error reply, `notExecuted` if no node can be reached, and `unknownOutcome` if
    ///   the connection closes first.
    @discardableResult
    public func command(_ command: Command, blockingFor time: Duration) async throws -> Reply {
        try check(command)
        return try await executeAlone(command, blockingFor: time, changesKeys: false)
    }

    private func executeAlone(_ command: Command, blockingFor time: Duration, changesKeys: Bool)
        async throws(SkeinError) -> Reply
    {
        let connection = try await pool.borrow()
        var request = Request(
            bytes: ByteBuffer(), replyCount: 1,
            blockingTime: .nanoseconds(min(time, .seconds(1_000_000_000)).nanoseconds))
        command.encode(into: &request.bytes)
        // Giving up on a pop could lose the element that it is just taking.
        let delivery =
            changesKeys
            ? await connection.sendUninterrupted(request) : await connection.send(request)
        let error: ServerError? =
            if case .error(let error)? = delivery.replies.first { error } else { nil }
        let isUnfit = delivery.replies.isEmpty || error?.isPassing == true
        await pool.giveBack(connection, isReusable: !isUnfit && connection.isOpen)
        if isUnfit, !Task.isCancelled { pool.avoid(connection.node) }
        if let error { throw .refused(error) }
        guard let reply = delivery.replies.first else {
            throw .unknownOutcome(delivery.failure ?? "the connection was closed")
        }
        return reply
    }

    /// Executes a blocking command, and tries again for `timeout` after the first failure, where that is safe.
    ///
    /// - Parameter make: returns the command for each attempt, and how long it blocks.
    func executeBlocking(changesKeys: Bool, _ make: () -> (Command, Duration))
        async throws(SkeinError) -> Reply
    {
        var attempts: Attempts?
        var attempt = 0
        while true {
            let reason: String
            do {
                let (command, time) = make()
                return try await executeAlone(command, blockingFor: time, changesKeys: changesKeys)
            } catch {
                switch error {
                case .refused(let refusal) where refusal.isPassing: reason = refusal.message
                case .refused(let refusal) where refusal.code == "UNCERTAIN":
                    guard !changesKeys else { throw .unknownOutcome(refusal.message) }
                    reason = refusal.message
                case .notExecuted(let why): reason = why
                case .unknownOutcome(let why) where !changesKeys: reason = why
                default: throw error
                }
            }
            attempts =
                attempts
                ?? Attempts(pool: pool, sessions: nil, deadline: .now + configuration.timeout)
            guard await attempts?.pause(attempt) == true else { throw .notExecuted(reason) }
            attempt += 1
        }
    }

    /// An optimistic transaction: `body` reads, and returns the commands to execute. They are executed only if none of `keys`
    /// has changed since before `body` began. Otherwise `body` runs again, after a short pause.
    ///
    ///     try await client.transaction(watching: ["stock"]) { connection in
    ///         let stock = try await connection.get("stock", as: Int.self) ?? 0
    ///         return stock > 0 ? [Command("DECR", "stock"), Command("RPUSH", "orders", order)] : []
    ///     }
    ///
    /// - Returns: the commands' replies, errors included; none if `body` returns no commands.
    /// - Throws: `SkeinError.notExecuted` if conflicts or failures last for `timeout`; `unknownOutcome` if the reply to EXEC is
    ///   lost; `refused` if a command cannot be queued; any other error of `body`.
    @discardableResult
    public func transaction(
        watching keys: [any CommandArgument], _ body: (SkeinConnection) async throws -> [Command]
    ) async throws -> [Reply] {
        let attempts = Attempts(pool: pool, sessions: nil, deadline: .now + configuration.timeout)
        var attempt = 0
        while true {
            var reason = "the watched keys kept changing"
            var isSent = false
            do {
                let replies = try await withConnection { connection -> [Reply]? in
                    if case .error(let error) = try await connection.pipeline([
                        Command("WATCH", keys)
                    ])[0] {
                        throw SkeinError.refused(error)
                    }
                    let commands = try await body(connection)
                    guard !commands.isEmpty else { return [] }
                    for command in commands { try check(command) }
                    isSent = true
                    let replies = try await connection.pipeline(
                        [Command("MULTI")] + commands + [Command("EXEC")])
                    for case .error(let error) in replies {
                        throw error.code == "UNCERTAIN"
                            ? SkeinError.unknownOutcome(error.message) : .refused(error)
                    }
                    return replies.last?.array
                }
                if let replies { return replies }
            } catch SkeinError.refused(let error) where error.isPassing {
                reason = error.message
            } catch SkeinError.notExecuted(let why) {
                reason = why
            } catch SkeinError.unknownOutcome(let why) where !isSent {
                reason = why
            }
            guard await attempts.pause(min(attempt, 5)) else {
                throw SkeinError.notExecuted(reason)
            }
            attempt += 1
        }
    }
}

extension ServerError {
    /// The command was not executed, and another attempt may succeed.
    var isPassing: Bool { ["TRYAGAIN", "CLUSTERDOWN", "LOADING"].contains(code) }
}
