public import Bytes

/// Where and how this node serves the etcd API.
public struct EtcdDirectives: Equatable, Sendable {
    /// A tenant, and the port on which it is served.
    public struct Listener: Equatable, Sendable {
        /// ASCII.
        public let tenant: String
        public let port: Int

        public init(tenant: String, port: Int) { (self.tenant, self.port) = (tenant, port) }
    }

    /// Keeps the front end's heartbeat and its number of sockets small.
    public static let tenantsMax = 200

    /// `etcd-port`; 0 for none.
    public var port = 0
    /// `etcd-tenant`.
    public var tenants: [Listener] = []
    /// `etcd-tls`.
    public var usesTLS = false
    /// `etcd-watch-progress-interval`.
    public var progressInterval = Interval.seconds(600)

    /// All tenants that the node serves.
    public var listeners: [Listener] {
        (port == 0 ? [] : [Listener(tenant: "default", port: port)]) + tenants
    }
}
