internal import Logging
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix
internal import NIOSSL

/// The nodes that the client knows, which of them lead, and the connections to them.
///
/// Any node executes any command, so one reachable node is enough. Leaders are preferred, because other nodes forward
/// to them, and then near nodes. Distances are measured only in a cluster of several regions.
final class NodePool: Sendable {
    private struct Node {
        let address: NodeAddress
        /// How many groups it leads.
        var leads = 0
        var connections: [Slot]
        /// The next connection to use.
        var next = 0
        /// After a failure the node is not tried until then, if others are.
        var restsUntil = NIODeadline.now()
        var failures = 0
        var probedAt: NIODeadline?
        /// Spreads clients over the nodes that are equally good and near.
        let lot = Int.random(in: 1...Int.max)
    }

    private enum Slot {
        case empty
        case opening(Task<Connection, any Error>)
        case open(Connection)
    }

    private struct State {
        var nodes: [Node]
        var isClosed = false
        /// When the nodes were last asked who leads.
        var askedAt: NIODeadline?
        /// With stale reads, the one connection in use, and whether there was one before.
        var pinned: Connection?
        var hasConnected = false
        /// How often replies came over a connection that was no longer pinned, and how many of those times the pinned one has
        /// caught up with.
        var lateReplies = 0, caughtUp = 0
        var spansRegions = false
        var distances = NodeDistances()
        /// The connections that one task has to itself, and those that wait for the next such task.
        var exclusive: [ObjectIdentifier: Connection] = [:]
        var spare: [Connection] = []

        /// Whether it is time to ask who leads.
        mutating func beginsAsking(_ now: NIODeadline) -> Bool {
            guard askedAt.map({ $0 + NodePool.askingPause < now }) ?? true else { return false }
            askedAt = now
            return true
        }

        /// Higher is better. A near node that leads nothing saves no time over a far leader, and may be partitioned from it.
        func rank(_ node: Node) -> (Int, Int, Int, Int) {
            let isNear = distances.isNear(node.address)
            return (min(node.leads, 1), isNear ? 1 : 0, node.leads, isNear ? node.lot : 0)
        }

        mutating func rest(_ at: Int) {
            NodePool.rest(&nodes[at])
            distances.set(nil, to: nodes[at].address)
        }
    }

    private let state: NIOLockedValueBox<State>
    private let configuration: SkeinClient.Configuration
    private let group: any EventLoopGroup
    private let logger: Logger

    init(
        _ nodes: [NodeAddress], _ configuration: SkeinClient.Configuration,
        group: any EventLoopGroup, logger: Logger
    ) {
        let slots = [Slot](repeating: .empty, count: configuration.connectionsPerNode)
        state = NIOLockedValueBox(
            State(nodes: nodes.map { Node(address: $0, connections: slots) }))
        self.configuration = configuration
        self.group = group
        self.logger = logger
    }

    // MARK: Choosing

    private enum Choice {
        case ready(Connection, mustAsk: Bool)
        case wait(Task<Connection, any Error>, NodeAddress)
        case closed
    }

    /// A connection to the best node that can be reached. Throws when none can.
    func connection() async throws(SkeinError) -> Connection {
        guard configuration.consistency != .linearizable else { return try await bestConnection() }
        let (pinned, late, isCaughtUp, mustAsk) = state.withLockedValue { state in
            let pinned = state.pinned?.isOpen == true ? state.pinned : nil
            let mustAsk = state.spansRegions && state.beginsAsking(.now())
            return (pinned, state.lateReplies, state.caughtUp == state.lateReplies, mustAsk)
        }
        if let pinned, isCaughtUp {
            if mustAsk { Task { await self.askForLeaders(over: pinned) } }
            return pinned
        }
        // A node knows only of the writes of one connection, so the next one must catch up with them first.
        let next = if let pinned { pinned } else { try await bestConnection() }
        let catchUp = state.withLockedValue { $0.hasConnected } ? ["CATCHUP"] : []
        let reply: Reply
        do {
            reply = try await next.ask(
                ["SKEIN.CONSISTENCY"] + configuration.consistency.words + catchUp)
        } catch {
            throw .notExecuted("\(next.node): \(error)")
        }
        if case .error(let error) = reply { throw .refused(error) }
        Task { await self.askForLeaders(over: next) }
        return state.withLockedValue { state in
            if let pinned = state.pinned, pinned.isOpen {
                if pinned === next { state.caughtUp = max(state.caughtUp, late) }
                return state.caughtUp >= late ? pinned : next
            }
            state.pinned = next
            state.caughtUp = late
            state.hasConnected = true
            return next
        }
    }

    /// Call before a caller sees replies. If the client has changed its node meanwhile, that one must catch up with them.
    func noteReplies(over connection: Connection) {
        guard configuration.consistency != .linearizable else { return }
        state.withLockedValue { if $0.pinned !== connection { $0.lateReplies += 1 } }
    }

    private func bestConnection() async throws(SkeinError) -> Connection {
        var reason = "there is no node"
        // Each failure puts a node to rest, so this comes by all of them.
        for _ in 0..<max(2, state.withLockedValue { $0.nodes.count }) {
            switch choose() {
            case .closed: throw .closed
            case .ready(let connection, let mustAsk):
                if mustAsk { Task { await self.askForLeaders(over: connection) } }
                return connection
            case .wait(let opening, let address):
                do {
                    return try await opening.value
                } catch let error as SkeinError {
                    // What one node says of the credentials, all say.
                    if case .refused(let refusal) = error, refusal.isAboutCredentials {
                        throw error
                    }
                    reason = "\(address): \(error)"
                } catch {
                    reason = "\(address): \(error)"
                }
            }
        }
        throw .notExecuted(reason)
    }

    private func choose() -> Choice {
        state.withLockedValue { state in
            if state.isClosed { return .closed }
            let now = NIODeadline.now()
            guard let at = Self.best(state, now) else { return .closed }
            let slot = state.nodes[at].next % state.nodes[at].connections.count
            state.nodes[at].next &+= 1
            switch state.nodes[at].connections[slot] {
            case .open(let connection) where connection.isOpen:
                return .ready(connection, mustAsk: state.beginsAsking(now))
            case .opening(let task):
                return Self.meanwhile(state.nodes, now) ?? .wait(task, state.nodes[at].address)
            case .open, .empty:
                let address = state.nodes[at].address
                let task = Task { try await self.open(address, slot) }
                state.nodes[at].connections[slot] = .opening(task)
                return Self.meanwhile(state.nodes, now) ?? .wait(task, address)
            }
        }
    }

    /// A connection to another node, to use until the one to the best node is open.
    private static func meanwhile(_ nodes: [Node], _ now: NIODeadline) -> Choice? {
        for node in nodes where node.restsUntil <= now {
            for case .open(let connection) in node.connections where connection.isOpen {
                return .ready(connection, mustAsk: false)
            }
        }
        return nil
    }

    /// The node replies, but executes nothing: others may.
    func avoid(_ address: NodeAddress) {
        update(address) { state, at in
            state.rest(at)
            state.askedAt = nil
            if state.pinned?.node == address { state.pinned = nil }
        }
    }

    /// Who leads is asked again after this time, while the client is in use.
    private static let askingPause = TimeAmount.seconds(2)

    /// The highest in rank among the nodes that do not rest; if all do, the one that wakes first.
    private static func best(_ state: State, _ now: NIODeadline) -> Int? {
        let nodes = state.nodes
        var best: Int?
        for at in nodes.indices {
            guard let other = best else {
                best = at
                continue
            }
            let (one, two) = (nodes[at], nodes[other])
            let (rests, otherRests) = (one.restsUntil > now, two.restsUntil > now)
            let isBetter =
                rests != otherRests
                ? otherRests
                : rests ? one.restsUntil < two.restsUntil : state.rank(one) > state.rank(two)
            if isBetter { best = at }
        }
        return best
    }

    // MARK: Exclusive connections

    private static let spareMax = 16

    /// A connection that no other task uses until `giveBack`.
    func borrow() async throws(SkeinError) -> Connection {
        var reason = "there is no node"
        for _ in 0..<state.withLockedValue({ $0.nodes.count }) {
            let (address, spare): (NodeAddress?, Connection?) = state.withLockedValue { state in
                guard !state.isClosed, let at = Self.best(state, .now()) else {
                    return (nil, nil)
                }
                state.spare.removeAll { !$0.isOpen }
                return (state.nodes[at].address, state.spare.popLast())
            }
            guard let address else { throw .closed }
            do {
                let connection = if let spare { spare } else { try await connect(address) }
                let (isWanted, mustAsk) = state.withLockedValue { state in
                    state.exclusive[ObjectIdentifier(connection)] = connection
                    defer { state.askedAt = state.askedAt ?? .now() }
                    return (!state.isClosed, state.askedAt == nil)
                }
                // A client that only blocks or subscribes must know other nodes, too.
                if mustAsk, configuration.discoversNodes { await askForLeaders(over: connection) }
                if isWanted { return connection }
                await giveBack(connection, isReusable: false)
            } catch SkeinError.refused(let refusal) where refusal.isAboutCredentials {
                throw .refused(refusal)
            } catch {
                reason = "\(address): \(error)"
                avoid(address)
            }
        }
        throw state.withLockedValue(\.isClosed) ? .closed : .notExecuted(reason)
    }

    /// - Parameter isReusable: nothing is in flight, and no command has changed the connection.
    func giveBack(_ connection: Connection, isReusable: Bool) async {
        let isKept = state.withLockedValue { state in
            state.exclusive[ObjectIdentifier(connection)] = nil
            guard isReusable, !state.isClosed, state.spare.count < Self.spareMax else {
                return false
            }
            state.spare.append(connection)
            return true
        }
        if !isKept { await connection.close() }
    }

    // MARK: Connecting

    private func open(_ address: NodeAddress, _ slot: Int) async throws -> Connection {
        do {
            let connection = try await connect(address)
            // The commands of different tasks need no order. A node that lacks this command keeps it anyway.
            _ = try await connection.ask(["SKEIN.PIPELINE", "GROUP"])
            let isWanted = update(address) { state, at in
                guard !state.isClosed else { return }
                state.nodes[at].connections[slot] = .open(connection)
                state.nodes[at].failures = 0
            }
            guard isWanted else {
                await connection.close()
                throw SkeinError.closed
            }
            connection.whenClosed { [weak self] in self?.ended(connection, slot) }
            return connection
        } catch {
            logger.debug("cannot connect", metadata: ["node": "\(address)", "error": "\(error)"])
            update(address) { state, at in
                state.nodes[at].connections[slot] = .empty
                state.rest(at)
            }
            throw error
        }
    }

    /// True if the node is still known and the client is open.
    @discardableResult
    private func update(_ address: NodeAddress, _ body: (inout State, Int) -> Void) -> Bool {
        state.withLockedValue { state in
            guard let at = state.nodes.firstIndex(where: { $0.address == address }) else {
                return false
            }
            body(&state, at)
            return !state.isClosed
        }
    }

    private static func rest(_ node: inout Node) {
        // It has worked for a while since the last failure.
        if node.restsUntil + .seconds(10) < .now() { node.failures = 0 }
        node.failures += 1
        node.leads = 0
        let pause = min(5000, 50 << min(node.failures, 7))
        node.restsUntil = .now() + .milliseconds(Int64(pause / 2 + Int.random(in: 0...pause / 2)))
    }

    private func ended(_ connection: Connection, _ slot: Int) {
        update(connection.node) { state, at in
            guard case .open(let current) = state.nodes[at].connections[slot],
                current === connection
            else { return }
            state.nodes[at].connections[slot] = .empty
            if !state.isClosed { state.rest(at) }
            // Another node may lead now.
            state.askedAt = nil
        }
    }

    private func connect(_ address: NodeAddress) async throws -> Connection {
        let loop = group.next()
        let timeout = configuration.responseTimeout
        let tls = try configuration.tls?.context()
        // An address cannot be sent as a server name; NIOSSL then looks for the connection's address in the certificate.
        let name = configuration.tls?.serverName ?? address.host
        let serverName = (try? SocketAddress(ipAddress: name, port: 0)) == nil ? name : nil
        let channel = try await ClientBootstrap(group: loop)
            .connectTimeout(.nanoseconds(min(timeout.nanoseconds, 2_000_000_000)))
            .channelOption(ChannelOptions.socketOption(.so_keepalive), value: 1)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let tls {
                        try channel.pipeline.syncOperations.addHandler(
                            NIOSSLClientHandler(context: tls, serverHostname: serverName))
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        ReplyHandler(
                            timeout: .nanoseconds(timeout.nanoseconds),
                            replyBytesMax: self.configuration.replyBytesMax))
                }
            }
            .connect(host: address.host, port: address.port).get()
        let handler = try await channel.pipeline.handler(type: ReplyHandler.self).map {
            NIOLoopBound($0, eventLoop: channel.eventLoop)
        }.get()
        let connection = Connection(address, channel, handler)
        do {
            try await greet(connection)
        } catch {
            await connection.close()
            throw error
        }
        return connection
    }

    private func greet(_ connection: Connection) async throws {
        if configuration.isLoginStrict {
            // Gives up the user that a client certificate may have named.
            _ = try await connection.ask(["RESET"])
            _ = try await connection.ask(["SKEIN.STRICT"])
        }
        for command in configuration.preamble {
            if case .error(let error) = try await connection.ask(command) {
                throw SkeinError.refused(error)
            }
        }
        var words = ["HELLO", "3"]
        if let credentials = configuration.credentials {
            words += ["AUTH", credentials.user, credentials.password]
        }
        words += ["SETNAME", configuration.name]
        let reply = try await connection.ask(words)
        guard case .error(let error) = reply else {
            connection.isRESP3 = true
            guard configuration.database != 0,
                case .error(let error) = try await connection.ask([
                    "SELECT", "\(configuration.database)",
                ])
            else { return }
            throw SkeinError.refused(error)
        }
        // Without a password the few commands still work that need none, and the others say NOAUTH themselves.
        if configuration.credentials == nil, error.code == "NOAUTH" { return }
        throw SkeinError.refused(error)
    }

    // MARK: Leaders

    /// Learns from a node which nodes there are and who leads.
    private func askForLeaders(over connection: Connection) async {
        guard configuration.discoversNodes || state.withLockedValue({ $0.nodes.count > 1 }),
            let nodes = try? await connection.ask(["SKEIN.NODES"]).array
        else { return }
        state.withLockedValue { state in
            for node in nodes {
                guard let host = node["host"]?.string, let port = node["port"]?.integer,
                    node["state"]?.string == "member", !host.isEmpty, port > 0
                else { continue }
                // Group 0 holds no keys.
                var leads = node["leads"]?.string?.split(separator: ",").count { $0 != "0" } ?? 0
                if configuration.consistency != .linearizable { leads = 0 }
                let address = NodeAddress(host: host, port: Int(port))
                if let at = state.nodes.firstIndex(where: { $0.address == address }) {
                    state.nodes[at].leads = leads
                } else if configuration.discoversNodes, state.nodes.count < Self.nodesMax,
                    // Only a linked peer's TLS port is known. For another, the node lists the plaintext port.
                    configuration.tls == nil || node["link"]?.string != "down"
                {
                    state.nodes.append(
                        Node(
                            address: address, leads: leads,
                            connections: Array(
                                repeating: .empty, count: configuration.connectionsPerNode)))
                }
            }
            state.spansRegions = Set(nodes.compactMap { $0["region"]?.string }).count > 1
        }
        for address in takeDueProbes() { Task { await self.probe(address) } }
        Task { await self.leaveFarNode() }
    }

    private static let nodesMax = 100

    // MARK: Distances

    /// How often a node is measured while the client is in use, and how often one that has failed.
    private static let probeInterval = TimeAmount.seconds(60)
    private static let probeRetryInterval = TimeAmount.seconds(10)

    private func takeDueProbes() -> [NodeAddress] {
        state.withLockedValue { state in
            guard state.spansRegions, !state.isClosed else { return [] }
            var due: [NodeAddress] = []
            for (at, node) in state.nodes.enumerated() {
                let interval =
                    state.distances.isMeasured(node.address)
                    ? Self.probeInterval : Self.probeRetryInterval
                if let last = node.probedAt, last + interval > .now() { continue }
                state.nodes[at].probedAt = .now()
                due.append(node.address)
            }
            return due
        }
    }

    /// Measures a node that is ready, on a connection where no other command is in the way.
    private func probe(_ address: NodeAddress) async {
        guard let connection = try? await connect(address) else { return }
        var samples: [Duration] = []
        for _ in 0..<3 {
            let start = ContinuousClock.now
            guard let reply = try? await connection.ask(["SKEIN.READY"]) else { break }
            if case .error(let error) = reply, !error.isAboutCredentials { break }
            samples.append(ContinuousClock.now - start)
        }
        await connection.close()
        guard let roundTrip = samples.min() else { return }
        state.withLockedValue { $0.distances.set(roundTrip, to: address) }
        await leaveFarNode()
    }

    /// With stale reads, gives up a far node once a connection to a near one is open. If none is, this opens one for the next call.
    private func leaveFarNode() async {
        let isFar = state.withLockedValue { state in
            state.pinned.map { state.distances.isFar($0.node) } ?? false
        }
        guard isFar, let next = try? await bestConnection() else { return }
        state.withLockedValue { state in
            guard let pinned = state.pinned, state.distances.isFar(pinned.node),
                state.distances.isNear(next.node)
            else { return }
            state.pinned = nil
        }
    }

    func close() async {
        let connections = state.withLockedValue { state in
            state.isClosed = true
            return state.nodes.flatMap(\.connections).compactMap { slot in
                if case .open(let connection) = slot { connection } else { nil }
            } + state.spare + state.exclusive.values
        }
        for connection in connections { await connection.close() }
    }
}

extension Connection {
    /// Sends one command of the client's own.
    func ask(_ words: [String]) async throws -> Reply {
        try await ask(Command(words: words.map { Array($0.utf8) }))
    }

    func ask(_ command: Command) async throws -> Reply {
        var bytes = ByteBuffer()
        command.encode(into: &bytes)
        let delivery = await send(Request(bytes: bytes, replyCount: 1))
        guard let reply = delivery.replies.first else {
            throw SkeinError.notExecuted(delivery.failure ?? "no reply")
        }
        return reply
    }
}

extension ServerError {
    fileprivate var isAboutCredentials: Bool {
        ["NOAUTH", "WRONGPASS", "NOPERM"].contains(code) || message.contains("AUTH")
    }
}
