internal import GatewayCore
internal import RPC

/// Takes a call through the checks that precede its method. Nothing of its body is parsed before them.
final class Router {
    private static let credentialBytesMax = 4096

    private var byGRPCPath: [String: Method] = [:], byJSONPath: [String: Method] = [:]
    private let sessions: Sessions
    /// Whether the node's `protected-mode` refuses callers from other machines, according to the last heartbeat.
    var isProtected = true
    private let certificates: (areRequired: Bool, nameUsers: Bool)

    init(
        _ methods: [Method], _ sessions: Sessions, _ tls: TLSOptions
    ) {
        self.sessions = sessions
        certificates = tls.callers
        for method in methods {
            byGRPCPath["/" + method.name] = method
            for path in method.jsonPaths {
                for version in ["/v3/", "/v3beta/"] { byJSONPath[version + path] = method }
            }
        }
    }

    func serve(_ call: Call, _ tenant: Tenant) throws {
        // All access to data is by POST, so this also stops a page that has given its host name this machine's address.
        guard !call.head.hasOrigin else {
            throw Status(.permissionDenied, "skein: requests of web pages are refused")
        }
        if !call.head.isGRPC, Self.path(of: call) == "/metrics" {
            try admit(call)
            return try tenant.metrics.serve(call, tenant)
        }
        guard let method = try method(of: call, tenant) else { return }
        call.isStreaming = method.kind != .unary
        tenant.metrics.count(call, of: method)
        try admit(call)
        if call.head.requiresLeader, tenant.isLeaderless { throw Status.noLeader }
        switch method.handler {
        case .open(let handle): try handle(call, tenant)
        case .loggedIn(let handle):
            try sessions.find(identity(of: call), in: tenant, for: call) { result in
                let session = try result.get()
                call.trust()
                if call.isStreaming { session.keep(for: call) }
                handle(Context(call: call, session: session))
            }
        }
    }

    private func admit(_ call: Call) throws {
        guard call.peer.hasCertificate || !certificates.areRequired else {
            throw Status(
                .permissionDenied, "skein: a client certificate is required (tls-auth-clients)")
        }
        guard !isProtected || call.address.isLoopback else {
            throw Status(.permissionDenied, AnonymousAccess.refusal)
        }
    }

    /// Without the query.
    private static func path(of call: Call) -> String {
        call.head.isGRPC ? call.head.path : String(call.head.path.prefix { $0 != "?" })
    }

    /// Nil if the call has got its response here.
    private func method(of call: Call, _ tenant: Tenant) throws -> Method? {
        let head = call.head
        let path = Self.path(of: call)
        guard let method = (head.isGRPC ? byGRPCPath : byJSONPath)[path] else {
            if !head.isGRPC, try Probes.reply(to: call, path: path, tenant) { return nil }
            throw Method.refusal(of: path, isGRPC: head.isGRPC)
        }
        guard head.method != "POST" else { return method }
        guard !head.isGRPC else { throw Status(.internal, "grpc: the method must be POST") }
        call.reply(status: 405, body: "Method Not Allowed\n")
        return nil
    }

    private func identity(of call: Call) throws -> Identity {
        if let token = call.head.token {
            guard token.count <= Self.credentialBytesMax else { throw Status.invalidToken }
            return Identity(address: call.address, proof: .token(token))
        }
        let name = certificates.nameUsers ? call.peer.commonName : nil
        return Identity(
            address: call.address, proof: name.map { .certificate(name: $0) } ?? .nothing)
    }
}

extension Call {
    /// A proxy on this machine must not make its callers local.
    var address: IPAddress { head.isProxied && peer.address.isLoopback ? .unknown : peer.address }
}
