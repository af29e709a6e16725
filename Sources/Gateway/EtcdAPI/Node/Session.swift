internal import GatewayCore
internal import NIOCore
internal import RPC
internal import Skein

/// Who is calling. Calls share connections to the node only if all of this is equal.
struct Identity: Hashable {
    enum Proof: Hashable {
        case nothing
        case token([UInt8])
        case certificate(name: [UInt8])
    }

    let address: IPAddress
    let proof: Proof
}

/// One caller's connections to the node, for one tenant. They are authenticated as the caller, so the node checks and audits everything.
///
/// The node closes them when the login is revoked. The session then authenticates again, and if that fails, it ends its streams.
final class Session {
    /// Replies are ordered, so work that could delay other work has a connection of its own.
    enum Lane: Int, CaseIterable {
        case read, write
        /// Keep-alives, so that leases do not expire behind their own client's writes.
        case renewal
        /// Reads that this node's replica may serve.
        case stale
        /// Scans, and the further slices of long reads.
        case bulk
    }

    let identity: Identity
    let tenant: Tenant
    private(set) var user = Array("default".utf8)
    /// When its token expires, unless `tick` renews it. As in etcd, streams outlive their token, but nothing new begins after this.
    private(set) var expiresAt = NIODeadline.distantFuture
    /// Why it has ended.
    private(set) var failure: Status?
    /// Nil while it is in use.
    private(set) var idleSince: NIODeadline?
    /// What the node has said last. It only chooses the ranges that a command claims, and the node checks those.
    var rights: Rights?
    let renewals = Renewals()

    private var lanes = [NodeConnection?](repeating: nil, count: Lane.allCases.count)
    private var isRenewingToken = false
    private var lastingCalls: [ObjectIdentifier: Call] = [:]

    init(_ identity: Identity, _ tenant: Tenant) {
        self.identity = identity
        self.tenant = tenant
    }

    var hasExpired: Bool { expiresAt != .distantFuture && expiresAt <= .now() }
    var mayReadStale: Bool { lanes[Lane.stale.rawValue]?.failure != .denied }

    /// A command that needs authentication, but no permission and no leader.
    private static var loginCheck: NodeCommand { NodeCommand("SKEIN.SESSION", "HELP") }

    /// Ends the session if the node refuses its login.
    func logIn(then completion: @escaping () -> Void) {
        let connection = connection(.read)
        connection.send(Self.loginCheck) { [self] result in
            do {
                _ = try result.get()
                try identify(connection.preambleReplies)
                connection.onClose = { [self] in logIn {} }
            } catch { end(Status(error)) }
            completion()
        }
    }

    private func identify(_ preamble: [Reply]) throws {
        switch identity.proof {
        case .nothing: break
        case .certificate(let name): user = name
        case .token: try adopt(bearer: preamble[1])
        }
    }

    private func adopt(bearer reply: Reply) throws {
        let bearer = try Fields(reply)
        user = try bearer.bytes(0)
        expiresAt = .now() + .milliseconds(try bearer.integer(1))
    }

    /// A session lasts only while it is in use, and the node counts a login as a use of the token.
    private func renewToken(now: NIODeadline) {
        guard case .token = identity.proof, !isRenewingToken, !hasExpired,
            now + Limits.tokenRenewalMargin > expiresAt
        else { return }
        isRenewingToken = true
        let connection = connect()
        connection.send(Self.loginCheck) { [self] _ in
            connection.close()
            if connection.preambleReplies.count > 1 {
                try? adopt(bearer: connection.preambleReplies[1])
            }
            // The node may have declined.
            tenant.node.after(Limits.idleTimeout) { self.isRenewingToken = false }
        }
    }

    /// A new connection, which belongs to the caller of this function.
    func connect(isStale: Bool = false) -> NodeConnection {
        let node = tenant.node
        let address = identity.address.withPort
        var preamble =
            switch identity.proof {
            case .nothing: [node.proxy("CALLER", address)]
            case .token(let token): [node.proxy("CALLER", address), node.proxy("BEARER", token)]
            case .certificate(let name): [node.proxy("CALLER", address, "certificate", name)]
            }
        preamble.append(NodeCommand("SKEIN.STRICT"))
        if isStale { preamble.append(NodeCommand("SKEIN.CONSISTENCY", "EVENTUAL")) }
        return node.connect(preamble: preamble)
    }

    private func connection(_ lane: Lane) -> NodeConnection {
        if let open = lanes[lane.rawValue]?.ifOpen { return open }
        let new = connect(isStale: lane == .stale)
        lanes[lane.rawValue] = new
        return new
    }

    func send(
        _ command: NodeCommand, on lane: Lane, _ completion: @escaping NodeConnection.Completion
    ) {
        if let failure { return tenant.node.after(.zero) { completion(.failure(failure)) } }
        idleSince = nil
        connection(lane).send(command, completion)
    }

    /// Keeps the session for as long as the call lasts, and ends the call with the session.
    func keep(for call: Call) {
        if let failure { return call.end(failure) }
        let id = ObjectIdentifier(call)
        idleSince = nil
        lastingCalls[id] = call
        call.onEnd { [self] _ in lastingCalls[id] = nil }
    }

    func tick(now: NIODeadline) {
        renewToken(now: now)
        if tenant.isLeaderless {
            for call in lastingCalls.values where call.head.requiresLeader { call.end(.noLeader) }
        }
        guard lastingCalls.isEmpty, lanes.allSatisfy({ $0?.isIdle != false }) else { return }
        let since = idleSince ?? now
        idleSince = since
        if now - since >= Limits.idleTimeout { end(.connectionLost) }
    }

    func end(_ reason: Status) {
        guard failure == nil else { return }
        failure = reason
        for call in lastingCalls.values { call.end(hasExpired ? .tokenExpired : reason) }
        for case let connection? in lanes {
            connection.onClose = nil
            // Not `reason`: a write in flight may still be executed.
            connection.close()
        }
    }
}
