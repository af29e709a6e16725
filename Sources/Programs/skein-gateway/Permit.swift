import Hummingbird
import NIOConcurrencyHelpers
import NIOCore
import Skein

/// A caller's permission to stream, which can be revoked while data flows.
///
/// The node checks each command, but that is not enough: it knows nothing of tokens, and a stream sends no command while it waits
/// for changes or for a slow reader.
final class Permit: Sendable {
    /// Throws if the permission is gone.
    typealias Check = @Sendable () async throws -> Void

    private struct State {
        var revocation: Failure?
        /// The `Revocations.version` for which the node has last been asked.
        var version: Int64?
        var isProbing = false
        var interrupt: (@Sendable () -> Void)?
    }

    /// With `Revocations.maxAge`, these two keep the end of a stream within a second of the revocation.
    private static let interval = Duration.milliseconds(250)
    /// The time in which a stream can end by itself, and tell the caller why.
    private static let grace = Duration.milliseconds(200)

    let pair: Clients.Pair
    private let caller: Caller?
    private let revocations: Revocations
    private let recheck: Check
    private let state: NIOLockedValueBox<State>

    /// - Parameter recheck: checks the caller's token.
    init(
        _ pair: Clients.Pair, _ caller: Caller?, _ revocations: Revocations, since version: Int64?,
        recheck: @escaping Check
    ) {
        self.pair = pair
        self.caller = caller
        self.revocations = revocations
        self.recheck = recheck
        state = NIOLockedValueBox(State(version: version))
    }

    /// Runs `body`, and resets the caller's connection if it is still running shortly after a revocation.
    ///
    /// - Parameter probe: sends the node a cheap command that needs the stream's permissions. It runs when users have changed.
    func enforce<Value>(probe: @escaping Check, during body: () async throws -> Value) async throws
        -> Value
    {
        let watchdog = Task.detached { [self] in
            while state.withLockedValue({ $0.revocation == nil }) {
                try await Task.sleep(for: Self.interval)
                do { try await recheck() } catch { revoke(Failure(any: error)) }
                await probeIfUsersChanged(probe)
            }
            try await Task.sleep(for: Self.grace)
            caller?.disconnect()
        }
        defer { watchdog.cancel() }
        return try await body()
    }

    /// Writes no faster than the caller reads. Otherwise a stream could end with megabytes in the connection's buffer, which no
    /// revocation would reach.
    func write(_ buffer: ByteBuffer, to writer: inout any ResponseBodyWriter) async throws {
        var rest = buffer
        while rest.readableBytes > 0,
            let slice = rest.readSlice(length: min(rest.readableBytes, 1 << 16))
        {
            try await writer.write(slice)
            // The writer only enqueues the slice, and applies backpressure once the event loop has seen it.
            try await caller?.channel.eventLoop.submit {}.get()
        }
    }

    /// Throws the reason if the permission has been revoked.
    func check() throws {
        if let failure = state.withLockedValue(\.revocation) { throw failure }
    }

    /// Runs `work`, but cancels it and throws as soon as the permission is revoked.
    func unlessRevoked<Value: Sendable>(_ work: @escaping @Sendable () async throws -> Value)
        async throws -> Value
    {
        let task = Task { try await work() }
        state.withLockedValue { state in
            state.interrupt = { task.cancel() }
            if state.revocation != nil { task.cancel() }
        }
        let result = await withTaskCancellationHandler {
            await task.result
        } onCancel: {
            task.cancel()
        }
        state.withLockedValue { $0.interrupt = nil }
        try check()
        return try result.get()
    }

    private func probeIfUsersChanged(_ probe: @escaping Check) async {
        let version = await revocations.version()
        guard version != Revocations.stale else {
            return revoke(
                Failure(.serviceUnavailable, "no majority within acl-max-staleness"))
        }
        let isDue = state.withLockedValue { state in
            guard !state.isProbing, version == nil || version != state.version else { return false }
            state.isProbing = true
            state.version = version
            return true
        }
        guard isDue else { return }
        // It may wait for a group's leader, and the token must be checked meanwhile.
        Task { [self] in
            do { try await probe() } catch {
                let failure = Failure(any: error)
                if [.unauthorized, .forbidden].contains(failure.status) { revoke(failure) }
                if failure.status.code >= 500 { state.withLockedValue { $0.version = nil } }
            }
            state.withLockedValue { $0.isProbing = false }
        }
    }

    private func revoke(_ failure: Failure) {
        let interrupt = state.withLockedValue { state in
            state.revocation = state.revocation ?? failure
            return state.interrupt
        }
        interrupt?()
    }
}

/// Tells all streams, with one command for all of them, when the node's users have changed.
actor Revocations {
    /// The version of a node that is partitioned, and so would not learn of a revocation.
    static let stale: Int64 = -1
    private static let maxAge = Duration.milliseconds(100)

    private let node: SkeinClient
    private let secret: String?
    private var reply: (at: ContinuousClock.Instant, version: Task<Int64?, Never>)?

    init(node: SkeinClient, secret: String?) {
        self.node = node
        self.secret = secret
    }

    /// A value that changes with the users; nil if the node does not tell.
    func version() async -> Int64? {
        guard let secret else { return nil }
        if let reply, reply.at + Self.maxAge > .now { return await reply.version.value }
        let version = Task.detached { [node] in
            try? await node.command("SKEIN.PROXY", secret, "USERS").integer
        }
        reply = (.now, version)
        return await version.value
    }
}
