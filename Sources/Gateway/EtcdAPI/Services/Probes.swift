internal import JSONCoding
internal import NIOCore
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// The version and the health checks. They need no authentication.
enum Probes {
    private static let json = "application/json"

    /// Returns false if the path is not a probe's.
    static func reply(to call: Call, path: String, _ tenant: Tenant) throws -> Bool {
        let query = call.head.path.dropFirst(path.count + 1).split(separator: "&")
        switch path {
        case "/version":
            call.reply(
                type: json,
                body:
                    #"{"etcdserver":"\#(Maintenance.version)","etcdcluster":"\#(Maintenance.version)"}"#
            )
        case "/health" where query.contains("serializable=true"):
            replyHealth(to: call, problem: tenant.isUnresponsive ? unresponsive : nil, tenant)
        case "/health":
            try read(tenant, for: call, ignoresSpace: query.contains("exclude=NOSPACE")) {
                replyHealth(to: call, problem: $0, tenant)
            }
        case "/readyz":
            try read(tenant, for: call, ignoresSpace: true) { reply(to: call, problem: $0) }
        case "/livez": reply(to: call, problem: tenant.isUnresponsive ? unresponsive : nil)
        default: return false
        }
        return true
    }

    private static let unresponsive = "RANGE ERROR:the node does not respond"

    /// Makes a linearizable read, and continues with what is wrong, in etcd's words.
    private static func read(
        _ tenant: Tenant, for call: Call, ignoresSpace: Bool, then next: @escaping (String?) -> Void
    ) throws {
        guard tenant.leader != 0 else { return next("RAFT NO LEADER") }
        try tenant.health.send(about: tenant, for: call) { result in
            switch result {
            case .failure(let failure): next("RANGE ERROR:" + failure.message)
            case .success(let reply):
                next(ignoresSpace || reply == .integer(0) ? nil : "ALARM NOSPACE")
            }
        }
    }

    private static func replyHealth(to call: Call, problem: String?, _ tenant: Tenant) {
        tenant.metrics.countHealthCheck(hasPassed: problem == nil)
        let body: JSON = ["health": .string("\(problem == nil)"), "reason": .string(problem ?? "")]
        call.reply(status: problem == nil ? 200 : 503, type: json, body: body.text)
    }

    private static func reply(to call: Call, problem: String?) {
        call.reply(status: problem == nil ? 200 : 503, body: (problem ?? "ok") + "\n")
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
