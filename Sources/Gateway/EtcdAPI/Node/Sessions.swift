internal import GatewayCore
internal import NIOCore
internal import RPC

/// The sessions of all tenants. A login that fails takes no place from one that has succeeded.
final class Sessions {
    typealias Continuation = (Result<Session, Status>) throws -> Void

    private struct Name: Hashable {
        let tenant: ObjectIdentifier
        let identity: Identity
    }

    /// How long a certificate is known to name no user, so that its calls do not each count as a failed authentication.
    private static let unknownNameTime = TimeAmount.seconds(2)
    private static let waitersMax = 8192

    private var established: [Name: Session] = [:]
    private var waiters: [Name: [(Call, Continuation)]] = [:]
    private var unknownNames: [Identity: NIODeadline] = [:]

    /// Continues a call with the session of its caller: at once, if there is one.
    func find(
        _ identity: Identity, in tenant: Tenant, for call: Call, then next: @escaping Continuation
    ) throws {
        guard case .certificate = identity.proof else {
            return try logIn(identity, tenant, call, next)
        }
        // As on the node's TLS port, a certificate that names no user does not authenticate the caller.
        func goOnAnonymously() throws {
            try logIn(Identity(address: identity.address, proof: .nothing), tenant, call) {
                [self] result in
                if case .failure = result { unknownNames[identity] = nil }
                try next(result.mapError { $0 == .noUser ? .denied : $0 })
            }
        }
        guard unknownNames[identity] == nil else { return try goOnAnonymously() }
        try logIn(identity, tenant, call) { [self] result in
            guard case .failure(.invalidToken) = result else { return try next(result) }
            if unknownNames.count < Limits.sessionsMax {
                unknownNames[identity] = .now() + Self.unknownNameTime
            }
            try goOnAnonymously()
        }
    }

    private func logIn(
        _ identity: Identity, _ tenant: Tenant, _ call: Call, _ next: @escaping Continuation
    ) throws {
        let name = Name(tenant: ObjectIdentifier(tenant), identity: identity)
        if let session = established[name], session.failure == nil {
            return try next(session.hasExpired ? .failure(.invalidToken) : .success(session))
        }
        if let count = waiters[name]?.count {
            guard count < Self.waitersMax else { throw Status.overloaded }
            return waiters[name, default: []].append((call, next))
        }
        try tenant.logins.begin(from: identity.address)
        waiters[name] = [(call, next)]
        let session = Session(identity, tenant)
        session.logIn { [self] in
            tenant.logins.end(from: identity.address)
            if session.failure == nil { add(session, as: name) }
            for (call, next) in waiters.removeValue(forKey: name) ?? [] {
                call.attempt { try next(session.failure.map { .failure($0) } ?? .success(session)) }
            }
        }
    }

    private func add(_ session: Session, as name: Name) {
        remove(name)
        if !session.tenant.sessions.hasCapacity() {
            let idle = established.filter { $0.key.tenant == name.tenant }.compactMap {
                name, other in
                other.idleSince.map { (name: name, since: $0) }
            }
            guard let oldest = idle.min(by: { $0.since < $1.since }) else {
                return session.end(.overloaded)
            }
            remove(oldest.name)
        }
        established[name] = session
        session.tenant.sessions.used += 1
    }

    private func remove(_ name: Name) {
        guard let session = established.removeValue(forKey: name) else { return }
        session.tenant.sessions.used -= 1
        session.end(.connectionLost)
    }

    func tick(now: NIODeadline) {
        for (name, session) in established {
            session.tick(now: now)
            if session.failure != nil { remove(name) }
        }
        unknownNames = unknownNames.filter { $0.value > now }
    }
}
