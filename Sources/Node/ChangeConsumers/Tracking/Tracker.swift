internal import Access
internal import Bytes
public import Commands
public import NodeCore
internal import PubSub
public import RESP
internal import Replication
internal import Settings

/// Client-side caching: which of this node's clients may have cached which keys, and their invalidations.
///
/// An invalidation too many costs a cache miss; one too few leaves a value stale for ever. Hence:
///
/// 1. A key is registered when its read is sent, so no later change can be missed.
/// 2. An invalidation that overtakes the reply to a read is repeated behind it, because that reply may be older than the change.
/// 3. Clients drop all keys when the changes have a gap, when the table is full, and whenever `ChangeFollower` has had no proof
///    of freshness for `tracking-max-staleness`.
/// 4. A write through this node invalidates its keys as it is sent, so that a client reads its own writes. A script counts
///    as writing the keys that it declares.
///
/// As in Redis, databases are not told apart.
public struct Tracker {
    private struct Reader {
        let client: TrackingClient
        var readsEnd: UInt32
    }

    /// Beyond this many invalidations in a turn, or waiting for their repetition, a client drops all keys.
    private static let invalidationsMax = 1 << 16
    /// Readers for each key that `tracking-table-max-keys` allows.
    private static let readersPerKey = 16

    private let order: SipHash
    private var clients: [TrackingClient] = []
    private var broadcasters: [TrackingClient] = []
    /// By the digest of a key.
    private var readers: [UInt64: [Reader]] = [:]
    private var readerCount = 0
    /// The clients with invalidations that are due or to be repeated.
    private var pending: [TrackingClient] = []
    private var droppedAt = Instant(nanoseconds: .min)
    /// When the clients must drop all keys, unless a proof of freshness comes first.
    private(set) var deadline = Instant.distantFuture

    /// - Parameter order: a secret key, because clients choose the names.
    init(order: SipHash) { self.order = order }

    public var isActive: Bool { !clients.isEmpty || !pending.isEmpty }
    /// For INFO.
    public var counts: (clients: Int, keys: Int, readers: Int, prefixes: Int) {
        (
            clients.count, readers.count, readerCount,
            broadcasters.reduce(0) { $0 + $1.options.prefixes.count }
        )
    }
    /// The connections that receive another's invalidations.
    public var redirectTargets: Set<SessionID> { Set(clients.compactMap(\.target)) }

    // MARK: Clients

    /// CLIENT TRACKING ON. Returns the connection's state from now on.
    ///
    /// - Parameters:
    ///   - current: its state so far; nil if tracking was off.
    ///   - target: the session that `options` redirects to.
    public mutating func begin(
        _ session: SessionID, clientID: Int64, over current: TrackingClient?,
        _ options: TrackingOptions,
        target: SessionID?, _ context: borrowing NodeContext
    ) -> TrackingClient {
        let client = current ?? TrackingClient(session, clientID: clientID, options, context)
        if current == nil {
            clients.append(client)
            if options.mode == .broadcast { broadcasters.append(client) }
        }
        client.options = options
        client.target = target
        client.isRedirectBroken = false
        return client
    }

    /// Turns a connection's tracking off, if it is on.
    ///
    /// - Parameter isLost: the connection has closed. The one to which it redirects must drop what it has cached.
    public mutating func end(_ tracking: inout TrackingClient?, isLost: Bool = false) {
        guard let client = tracking.take() else { return }
        (client.due, client.repeats) = ([], [])
        if isLost, client.target != nil { dropAll(of: client) }
        client.isEnded = true
        clients.removeAll { $0 === client }
        broadcasters.removeAll { $0 === client }
        if clients.isEmpty {
            readers = [:]
            readerCount = 0
            deadline = .distantFuture
        }
    }

    // MARK: Commands

    /// Call after a command of any client has been sent or executed.
    ///
    /// - Parameter nextTicket: the ticket of that client's next command.
    public mutating func note(
        _ request: Request, _ spec: CommandSpec, of client: TrackingClient?, nextTicket: UInt32
    ) {
        guard spec.id != CommandTable.onceID else {
            let command = OnceCall.command(of: request)
            guard request.count > CommandTable.onceCommandStart,
                case .found(let carried) = CommandTable.resolve(command), carried.id != spec.id
            else { return }
            return note(command, carried, of: client, nextTicket: nextTicket)
        }
        // The name of a namespace is not a key, nor is a cursor.
        guard !spec.hasOwnNamespace else { return }
        if case .everyGroup(.scan) = spec.scope { return }
        if case .everyGroup(.flush) = spec.scope { return noteFlush() }
        let isRead = spec.flags.contains(.readonly)
        if spec.isWrite, !isRead, !readers.isEmpty {
            let writer = client?.writer ?? 0
            spec.forEachKeyUse(of: request) {
                if !$1.contains(.ro) { invalidate(request[$0], by: writer) }
            }
        }
        guard isRead || spec.runsScript, let client, client.tracksRead else {
            return
        }
        client.hasKeys = true
        client.readsEnd = nextTicket
        guard client.options.mode != .broadcast else { return }
        spec.keys.forEachKey(of: request) { register(request[$0], for: client) }
    }

    /// Call when a flush has been sent. Invalidates all keys that clients have read.
    public mutating func noteFlush() {
        for client in clients where client.options.mode != .broadcast { dropAll(of: client) }
    }

    /// Invalidates a read's keys at once, because it was executed before its client's tracking was on.
    public mutating func invalidateKeys(
        of request: Request, _ spec: CommandSpec, for client: TrackingClient, nextTicket: UInt32
    ) {
        guard spec.flags.contains(.readonly) || spec.runsScript else { return }
        spec.keys.forEachKey(of: request) {
            add(
                TrackingClient.Invalidation(key: request[$0].copied, readsEnd: nextTicket),
                to: client)
        }
    }

    private mutating func register(_ key: Span<UInt8>, for client: TrackingClient) {
        let digest = order.hash(key)
        var list = readers.removeValue(forKey: digest) ?? []
        readerCount -= list.count
        list.removeAll { $0.client === client || $0.client.isEnded }
        list.append(Reader(client: client, readsEnd: client.readsEnd))
        readerCount += list.count
        readers[digest] = list
    }

    // MARK: Changes

    /// A key of the journal has changed.
    mutating func changed(_ key: Span<UInt8>, by writer: UInt64) {
        if !readers.isEmpty { invalidate(key, by: writer) }
        guard !broadcasters.isEmpty else { return }
        let name = key.copied
        for client in broadcasters
        where !client.ignores(writer)
            && client.options.prefixes.contains(where: { name.starts(with: $0) })
        {
            add(TrackingClient.Invalidation(key: name, readsEnd: client.readsEnd), to: client)
        }
    }

    private mutating func invalidate(_ key: Span<UInt8>, by writer: UInt64) {
        let digest = order.hash(key)
        guard let list = readers.removeValue(forKey: digest) else { return }
        readerCount -= list.count
        let name = key.copied
        for reader in list where !reader.client.isEnded {
            if reader.client.ignores(writer) {
                // It still has the key, and must hear of the writes of others.
                readers[digest] = [reader]
                readerCount += 1
            } else {
                add(
                    TrackingClient.Invalidation(key: name, readsEnd: reader.readsEnd),
                    to: reader.client)
            }
        }
    }

    private mutating func add(
        _ invalidation: TrackingClient.Invalidation, to client: TrackingClient
    ) {
        if client.due.isEmpty, client.repeats.isEmpty { pending.append(client) }
        if invalidation.key != nil, client.due.count + client.repeats.count < Self.invalidationsMax
        {
            return client.due.append(invalidation)
        }
        client.due = [TrackingClient.Invalidation(key: nil, readsEnd: client.readsEnd)]
        client.repeats = []
    }

    private mutating func dropAll(of client: TrackingClient) {
        // A broadcast may serve a cache that other connections fill.
        guard client.hasKeys || client.options.mode == .broadcast else { return }
        client.hasKeys = false
        add(TrackingClient.Invalidation(key: nil, readsEnd: client.readsEnd), to: client)
    }

    // MARK: The end of a turn

    /// Queues the turn's invalidations.
    ///
    /// - Parameter freshAt: every write acknowledged before then has been passed to `changed`.
    mutating func endTurn(
        hasGap: Bool, freshAt: Instant, _ pushes: inout Pushes, _ context: borrowing NodeContext,
        _ connection: (SessionID) -> TrackedConnection?
    ) {
        guard isActive else { return }
        let bound = context.configuration.trackingMaxStaleness
        let keysMax = context.configuration.trackingTableMaxKeys
        let isFull =
            keysMax > 0 && (readers.count > keysMax || readerCount > keysMax * Self.readersPerKey)
        if hasGap || isFull || context.now.boot >= max(freshAt, droppedAt) + bound {
            for client in clients { dropAll(of: client) }
            readers = [:]
            readerCount = 0
            droppedAt = context.now.boot
        }
        deadline = clients.isEmpty ? .distantFuture : max(freshAt, droppedAt) + bound
        pending.removeAll { client in
            var invalidations = exchange(&client.due, with: [])
            if let own = connection(client.session), !client.isEnded {
                let overtaken = invalidations.filter(own.awaitsRead)
                invalidations += client.repeats.filter { !own.awaitsRead(before: $0) }
                client.repeats = client.repeats.filter(own.awaitsRead) + overtaken
                if let user = own.user, !user.isUnrestricted {
                    client.hideNames(in: &invalidations, from: user)
                }
            }
            if !invalidations.isEmpty { client.send(invalidations, &pushes, connection) }
            return client.repeats.isEmpty
        }
    }
}

extension TrackingClient {
    fileprivate func ignores(_ writer: UInt64) -> Bool {
        options.ignoresOwnWrites && writer == self.writer
    }

    /// Removes the keys that the user may not read. The connection may have cached some under an earlier login, so it drops
    /// all keys instead, unless it only follows prefixes.
    fileprivate func hideNames(in invalidations: inout [Invalidation], from user: User) {
        let count = invalidations.count
        invalidations.removeAll { $0.key.map { !user.mayRead($0.span) } ?? false }
        if invalidations.count < count, options.mode != .broadcast {
            invalidations.append(Invalidation(key: nil, readsEnd: readsEnd))
        }
    }

    /// As in Redis, a broadcast has one message for each prefix, and otherwise each key has its own. Some clients rely on that.
    private func messages(for keys: [[UInt8]]) -> [[[UInt8]]] {
        guard options.mode == .broadcast else { return keys.map { [$0] } }
        return options.prefixes.map { prefix in keys.filter { $0.starts(with: prefix) } }
            .filter { !$0.isEmpty }
    }

    fileprivate func send(
        _ invalidations: [Invalidation], _ pushes: inout Pushes,
        _ connection: (SessionID) -> TrackedConnection?
    ) {
        guard let receiver = connection(target ?? session) else {
            isRedirectBroken = true
            guard connection(session)?.version == .three else { return }
            return pushes.push(to: [session]) {
                $0.append(">2\r\n$21\r\ntracking-redir-broken\r\n:\(options.redirect)\r\n")
            }
        }
        // RESP2 has no pushes but the messages of a subscriber.
        guard receiver.version == .three || target != nil && receiver.isSubscriber else { return }
        var seen = Set<[UInt8]>()
        let keys = invalidations.compactMap(\.key).filter { seen.insert($0).inserted }
        let dropsAll = invalidations.contains { $0.key == nil }
        let messages = dropsAll ? [[]] : messages(for: keys)
        var writer = ReplyWriter(version: receiver.version)
        for keys in messages {
            if writer.version == .three {
                writer.push(2)
                writer.bulk("invalidate")
            } else {
                writer.array(3)
                writer.bulk("message")
                writer.bulk("__redis__:invalidate")
            }
            if dropsAll { writer.null() } else { writer.array(keys.count) }
            for key in keys { writer.bulk(key.span) }
        }
        pushes.push(to: [target ?? session]) { $0.append(writer.bytes.readable) }
    }
}
