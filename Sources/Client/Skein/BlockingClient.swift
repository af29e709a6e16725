internal import Dispatch
internal import NIOConcurrencyHelpers

/// The client for code that is not `async`: each method blocks its thread until the reply is there.
///
/// Do not use it in tasks: they share few threads, and all of them could end up waiting.
public struct BlockingClient: Sendable {
    private let client: SkeinClient

    init(_ client: SkeinClient) { self.client = client }

    /// See `SkeinClient.get`.
    ///
    /// - Throws: `SkeinError`.
    public func get<Value: CommandResult>(
        _ key: some CommandArgument, as type: Value.Type = String.self
    ) throws -> Value? {
        try wait { try await $0.get(key, as: type) }
    }

    /// See `SkeinClient.set`.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func set(
        _ key: some CommandArgument, to value: some CommandArgument, expiry: Duration? = nil,
        _ condition: SkeinClient.Condition = .always
    ) throws -> Bool {
        try wait { try await $0.set(key, to: value, expiry: expiry, condition) }
    }

    /// See `SkeinClient.delete`.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func delete(_ keys: any CommandArgument...) throws -> Int {
        try wait { try await $0.delete(keys) }
    }

    /// See `SkeinClient.increment`.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func increment(_ key: some CommandArgument, by amount: Int = 1) throws -> Int {
        try wait { try await $0.increment(key, by: amount) }
    }

    /// See `SkeinClient.command`.
    ///
    /// - Throws: `SkeinError`.
    @discardableResult
    public func command(_ name: String, _ arguments: any CommandArgument...) throws -> Reply {
        let command = Command(name, arguments)
        return try wait { try await $0.command(command) }
    }

    /// See `SkeinClient.pipeline`.
    ///
    /// - Throws: `SkeinError`.
    public func pipeline(_ commands: [Command]) throws -> [Result<Reply, SkeinError>] {
        try wait { try await $0.pipeline(commands) }
    }

    /// See `SkeinClient.transaction`.
    ///
    /// - Throws: `SkeinError`.
    public func transaction(_ commands: [Command]) throws -> [Reply] {
        try wait { try await $0.transaction(commands) }
    }

    private func wait<Value: Sendable>(
        _ body: @escaping @Sendable (SkeinClient) async throws -> Value
    ) throws -> Value {
        let outcome = NIOLockedValueBox<Result<Value, any Error>?>(nil)
        let isDone = DispatchSemaphore(value: 0)
        let client = client
        Task.detached {
            let result: Result<Value, any Error>
            do { result = .success(try await body(client)) } catch { result = .failure(error) }
            outcome.withLockedValue { $0 = result }
            isDone.signal()
        }
        isDone.wait()
        guard let result = outcome.withLockedValue({ $0 }) else { throw SkeinError.closed }
        return try result.get()
    }
}

extension SkeinClient {
    /// A synchronous interface to this client, for code that is not `async`.
    public var blocking: BlockingClient { BlockingClient(self) }
}
