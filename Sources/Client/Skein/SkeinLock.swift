/// A lock that its holder loses unless it renews it in time.
///
/// A holder can be paused for longer than that, and then continue without knowing. So pass `token` along with each write to what
/// the lock protects, and let that refuse tokens below the highest that it has seen (Kleppmann, "How to do distributed locking").
///
/// It uses the keys `{name}:lock` and `{name}:token`. The second one must be neither deleted nor evicted.
public struct SkeinLock: Sendable {
    public let name: String
    /// The fencing token: greater than that of every earlier holder.
    public let token: Int
    let client: SkeinClient

    fileprivate static let acquiring = """
        if redis.call('EXISTS', KEYS[1]) == 1 then return false end
        local token = redis.call('INCR', KEYS[2])
        redis.call('SET', KEYS[1], token, 'PX', ARGV[1])
        return token
        """

    private static let renewing = """
        if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
        return redis.call('PEXPIRE', KEYS[1], ARGV[2])
        """

    /// Keeps the lock for `time` from now on. Returns false if it was lost.
    ///
    /// - Throws: `SkeinError`.
    public func renew(for time: Duration) async throws -> Bool {
        try await client.evaluate(
            Self.renewing, keys: ["{\(name)}:lock"], arguments: [token, time.milliseconds]
        )
        .integer == 1
    }

    /// Frees the lock. Returns false if it was lost.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func release() async throws -> Bool { try await renew(for: .zero) }
}

extension SkeinClient {
    /// Takes a lock; nil if others hold it for all of `timeout`. Those who wait get it in any order.
    ///
    /// - Parameter expiry: how long it lasts without a renewal; at least a millisecond.
    /// - Throws: `SkeinError`. After `unknownOutcome` the lock may be taken until it expires. `CancellationError`.
    public func lock(_ name: String, expiry: Duration, waitingUpTo timeout: Duration = .zero)
        async throws -> SkeinLock?
    {
        guard expiry >= .milliseconds(1) else {
            throw SkeinError.refused(
                ServerError(message: "ERR a lock must last for a millisecond or longer"))
        }
        let deadline = ContinuousClock.now + timeout
        var pause = 2.0
        while true {
            let reply = try await evaluate(
                SkeinLock.acquiring, keys: ["{\(name)}:lock", "{\(name)}:token"],
                arguments: [expiry.milliseconds])
            if let token = reply.integer {
                return SkeinLock(name: name, token: Int(token), client: self)
            }
            guard .now < deadline else { return nil }
            try await Task.sleep(
                until: min(deadline, .now + .milliseconds(Double.random(in: pause / 2...pause))))
            pause = min(100, 2 * pause)
        }
    }

    /// Runs `body` with a lock, which is renewed meanwhile and released afterwards. `body` is cancelled as soon as the lock is
    /// lost, or may have expired.
    ///
    /// - Throws: `SkeinError.notExecuted` if the lock is not free within `timeout`, and `lockLost`; like `lock`; what `body` throws.
    public func withLock<Value: Sendable>(
        _ name: String, expiry: Duration = .seconds(30),
        waitingUpTo timeout: Duration = .seconds(30),
        _ body: @escaping @Sendable (SkeinLock) async throws -> Value
    ) async throws -> Value {
        guard let lock = try await lock(name, expiry: expiry, waitingUpTo: timeout) else {
            throw SkeinError.notExecuted("others hold the lock \(name)")
        }
        let outcome: Result<Value, any Error>
        do {
            outcome = .success(
                try await first {
                    try await body(lock)
                } or: {
                    try await Self.keep(lock, expiry: expiry)
                    throw SkeinError.lockLost(name)
                })
        } catch { outcome = .failure(error) }
        // Also if this task is cancelled. A lock that cannot be released expires.
        _ = await Task { try await lock.release() }.result
        return try outcome.get()
    }

    /// Renews a lock three times per `expiry`. Returns when it is lost, or a renewal is overdue.
    private static func keep(_ lock: SkeinLock, expiry: Duration) async throws {
        var validUntil = ContinuousClock.now + expiry * 0.9
        var pause = expiry / 3
        while true {
            try await Task.sleep(for: pause)
            let sent = ContinuousClock.now
            let isRenewed: Bool? = try await first {
                try? await lock.renew(for: expiry)
            } or: { [validUntil] in
                try await Task.sleep(until: validUntil)
                return false
            }
            guard isRenewed != false else { return }
            (validUntil, pause) =
                isRenewed == nil ? (validUntil, expiry / 30) : (sent + expiry * 0.9, expiry / 3)
            guard .now < validUntil else { return }
        }
    }
}

/// The outcome of whichever ends first. The other is cancelled, and awaited.
private func first<Value: Sendable>(
    _ one: @escaping @Sendable () async throws -> Value,
    or other: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup { group in
        group.addTask { try await one() }
        group.addTask { try await other() }
        defer { group.cancelAll() }
        guard let value = try await group.next() else { throw CancellationError() }
        return value
    }
}
