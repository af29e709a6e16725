internal import NIOCore
internal import Protos
internal import RPC
internal import SwiftProtobuf

/// The version and the health checks. They need no login, and are served from the last heartbeat.
enum Probes {
    /// Returns false if the path is not a probe's.
    static func reply(to call: Call, path: String, _ tenant: Tenant) -> Bool {
        let json = "application/json"
        switch path {
        case "/version":
            call.reply(
                type: json,
                body:
                    #"{"etcdserver":"\#(Maintenance.version)","etcdcluster":"\#(Maintenance.version)"}"#
            )
        case "/health" where tenant.isReady || call.head.path.contains("serializable=true"):
            call.reply(type: json, body: #"{"health":"true","reason":""}"#)
        case "/health":
            call.reply(
                status: 503, type: json, body: #"{"health":"false","reason":"RAFT NO LEADER"}"#)
        case "/readyz" where !tenant.isReady: call.reply(status: 503, body: "no leader\n")
        case "/readyz", "/livez": call.reply(body: "ok\n")
        default: return false
        }
        return true
    }

    static func check(_ request: HealthRequest, _ call: Call, _ tenant: Tenant) throws {
        guard request.service.isEmpty else { throw Status(.notFound, "unknown service") }
        call.reply(health(of: tenant))
    }

    static func watch(_ request: HealthRequest, _ call: Call, _ tenant: Tenant) {
        guard request.service.isEmpty else {
            return call.send(HealthResponse.with { $0.status = .serviceUnknown })
        }
        func report(after last: HealthResponse?) {
            guard !call.hasEnded else { return }
            let current = health(of: tenant)
            if current != last { call.send(current) }
            tenant.node.after(.seconds(1)) { report(after: current) }
        }
        report(after: nil)
    }

    /// Clients stop using a node that is not serving, so a mere election must not count.
    private static func health(of tenant: Tenant) -> HealthResponse {
        .with { $0.status = tenant.isLeaderless ? .notServing : .serving }
    }
}

extension Tenant {
    fileprivate var isReady: Bool { leader != 0 && !isLeaderless }
}
