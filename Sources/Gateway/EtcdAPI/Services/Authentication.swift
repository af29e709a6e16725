internal import GatewayCore
internal import Protos
internal import RPC
internal import Skein

/// What there is of the Auth service. Users are those of the node's ACL.
struct Authentication {
    let sessions: Sessions

    /// Each attempt has a connection of its own, so the node throttles and audits it like any other attempt from that address.
    func authenticate(_ request: AuthenticateRequest, _ call: Call, _ tenant: Tenant) throws {
        let (node, logins) = (tenant.node, tenant.passwordLogins)
        try logins.begin(from: call.address)
        let connection = node.connect(preamble: [node.proxy("CALLER", call.address.withPort)])
        call.onEnd { _ in
            connection.close()
            logins.end(from: call.address)
        }
        connection.send(NodeCommand("AUTH", request.name, request.password)) { result in
            switch result {
            case .success: issueToken(on: connection, call, tenant)
            case .failure(.invalidToken): refuse(on: connection, call)
            case .failure(let failure): call.end(failure)
            }
        }
    }

    private func issueToken(on connection: NodeConnection, _ call: Call, _ tenant: Tenant) {
        connection.send(tenant.node.proxy("TOKEN")) { result in
            call.attempt {
                guard let token = try result.get().string else { throw Status.unexpectedReply }
                var response = AuthenticateResponse()
                response.header = tenant.localHeader
                response.token = token
                call.reply(response)
            }
        }
    }

    /// A client that gets `noAuthentication` continues unauthenticated, which is correct only if there are no users.
    private func refuse(on connection: NodeConnection, _ call: Call) {
        connection.send(NodeCommand("ACL", "USERS")) { result in
            call.end((try? result.get().array?.count) == 1 ? .noAuthentication : .wrongPassword)
        }
    }

    /// Authentication counts as enabled if the node requires credentials.
    func status(_ request: EmptyRequest, _ call: Call, _ tenant: Tenant) throws {
        try sessions.find(Identity(address: call.address, proof: .nothing), in: tenant, for: call) {
            result in
            var response = AuthStatusResponse()
            response.header = tenant.localHeader
            if case .failure(.noUser) = result {
                response.enabled = true
            } else {
                _ = try result.get()
            }
            call.reply(response)
        }
    }
}
