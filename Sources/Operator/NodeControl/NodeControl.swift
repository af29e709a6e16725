internal import Administration

/// Observes the nodes of one cluster. Between passes it keeps nothing but a connection to each.
public actor NodeControl {
    typealias Connect = @Sendable (NodeEndpoint, _ token: String) throws -> NodeConnection

    private let connect: Connect
    private var logins: [NodeEndpoint: (token: String, connection: NodeConnection)] = [:]

    /// Its connections are closed when it and its surveys have been released.
    public init() { connect = { try NodeConnection(to: $0, token: $1) } }

    init(connect: @escaping Connect) { self.connect = connect }

    /// Asks all nodes at once, and changes nothing. A node that is silent for 2 s counts as an error.
    ///
    /// - Parameters:
    ///   - endpoints: the pods that have an address, by ordinal.
    ///   - clusterID: the cluster to assess if the nodes belong to several.
    public func observe(
        _ endpoints: [Int: NodeEndpoint], secret: ClusterSecret, clusterID: String?
    ) async -> NodeSurvey {
        let tokens = secret.tokens
        logins = logins.filter {
            endpoints.values.contains($0.key) && tokens.contains($0.value.token)
        }
        let pods = Array(endpoints)
        let outcomes = await concurrently(pods.map(\.value)) { endpoint in
            try await self.withLogin(to: endpoint, tokens) {
                try await NodeReport(of: endpoint, over: $0)
            }
        }
        return NodeSurvey(
            Dictionary(uniqueKeysWithValues: zip(pods.map(\.key), outcomes)), clusterID: clusterID)
    }

    /// Tries each token, because a pod's copy of the Secret may be out of date.
    private func withLogin(
        to endpoint: NodeEndpoint, _ tokens: [String],
        _ body: @Sendable (NodeConnection) async throws -> NodeReport
    ) async throws -> NodeReport {
        if let known = logins[endpoint] {
            do { return try await body(known.connection) } catch let error as AdminError
                where error.kind == .unauthenticated
            {}
        }
        let refused = logins[endpoint]?.token
        for token in tokens where token != refused {
            let connection = try connect(endpoint, token)
            logins[endpoint] = (token, connection)
            do { return try await body(connection) } catch let error as AdminError
                where error.kind == .unauthenticated
            {}
        }
        throw AdminError(.unauthenticated, "it does not accept the cluster secret")
    }
}
