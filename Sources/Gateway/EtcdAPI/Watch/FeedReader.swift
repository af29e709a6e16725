internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// Does the reads of a `Feed`, on a connection of its own, because they block. After a failure it continues at the next tick.
final class FeedReader {
    let feed: Feed
    private let tenant: Tenant
    /// Any of their sessions can log in as the user.
    private var subscriptions: [ObjectIdentifier: Context] = [:]
    private var connection: NodeConnection?
    private var isReading = false

    init(_ tenant: Tenant, revision: Int64) {
        self.tenant = tenant
        feed = Feed(revision: revision, header: tenant.header)
        feed.onRestart = { [weak self] in
            self?.disconnect()
            self?.read()
        }
    }

    func add(_ subscription: Subscription) {
        subscriptions[ObjectIdentifier(subscription)] = subscription.context
        read()
    }

    func remove(_ subscription: Subscription) {
        subscriptions[ObjectIdentifier(subscription)] = nil
    }

    /// Returns false, and stops, if nobody needs it.
    func tick() -> Bool {
        if subscriptions.isEmpty { disconnect() } else { read() }
        return !subscriptions.isEmpty
    }

    private func disconnect() {
        isReading = false
        connection.take()?.close()
    }

    private func read() {
        guard !isReading else { return }
        if feed.scope == nil {
            send(tenant.command("RIGHTS")) { [feed] result in
                if case .failure(.denied) = result { return feed.adopt(readable: KeySet()) }
                feed.adopt(readable: try Rights(Fields(result.get())).readable)
            }
        } else if var command = feed.nextRead()?.command("WAIT", tenant) {
            command.add(Limits.feedWaitMilliseconds)
            send(command) { [feed, tenant] result in
                if case .failure(.denied) = result { return feed.denied() }
                try feed.receive(tenant.read(result).fields)
            }
        }
    }

    private func send(
        _ command: NodeCommand, _ handle: @escaping (Result<Reply, Status>) throws -> Void
    ) {
        guard let used = connection?.ifOpen ?? connect() else { return }
        connection = used
        isReading = true
        used.send(command) { [self] result in
            guard connection === used else { return }
            isReading = false
            do {
                try handle(result)
                read()
            } catch {
                let failure = Status(error)
                // A session whose login has failed ends its own calls, and another one may still be valid.
                if failure.code != .unavailable, failure != .invalidToken { endAll(failure) }
            }
        }
    }

    private func connect() -> NodeConnection? {
        let session = subscriptions.values.lazy.map(\.session).first {
            $0.failure == nil && !$0.hasExpired
        }
        if session == nil { endAll(.tokenExpired) }
        return session?.connect()
    }

    private func endAll(_ failure: Status) {
        for context in subscriptions.values { context.call.end(failure) }
    }
}
