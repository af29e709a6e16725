import JSONCoding

/// An etcd tenant according to the nodes that replied to SKEIN.STATUS. It needs no majority, and so may be stale.
struct TenantSummary: Sendable {
    let name: String
    /// `HOST:PORT` of each node that is configured to serve it.
    private(set) var endpoints: [String] = []
    /// The endpoints on which the node is not listening.
    private var closedEndpoints: [String] = []
    /// The sum over all nodes.
    private(set) var watchers = 0
    private(set) var group = 0
    /// The numbers of the most current replica; empty if none has replied.
    private var replica: [String: Int] = [:]

    init(name: String) { self.name = name }

    /// Whether the NOSPACE alarm is raised.
    var isFull: Bool { replica["nospace"] == 1 }

    /// Why clients fail although the cluster may be healthy, and what to do.
    var warnings: [String] {
        var lines: [String] = []
        if isFull {
            lines.append(
                "etcd tenant \(name) has exceeded its quota, and refuses puts. Compact it or raise the quota (skein etcd set), then run etcdctl alarm disarm"
            )
        }
        if replica["memory_full"] == 1 {
            lines.append(
                "etcd tenant \(name) has used up its share of the memory, and refuses puts. Compact it, delete keys, or give the nodes more memory"
            )
        }
        if replica["importing"] == 1 {
            lines.append(
                "etcd tenant \(name) refuses clients until its import or restore ends. If that was interrupted, run it again"
            )
        }
        if !closedEndpoints.isEmpty {
            lines.append(
                "etcd tenant \(name) is not served on \(closedEndpoints.joined(separator: ", ")): another program is using the port, or skein-gateway is not running. See the node's log"
            )
        }
        return lines
    }

    /// Merges the nodes' lines. The result is sorted by name.
    static func all(in replies: [NodeStatus]) -> [TenantSummary] {
        var tenants: [String: TenantSummary] = [:]
        for reply in replies {
            guard let node = reply.members.first(where: { $0.number == reply.number }) else {
                continue
            }
            for (name, numbers) in reply.tenants {
                tenants[name, default: TenantSummary(name: name)].add(numbers, of: node)
            }
        }
        return tenants.values.sorted { $0.name < $1.name }
    }

    private mutating func add(_ numbers: [String: Int], of node: NodeStatus.Member) {
        if let port = numbers["port"], port > 0 {
            endpoints.append(node.address(port: port))
            if numbers["listening"] == 0 { closedEndpoints.append(node.address(port: port)) }
        }
        watchers += numbers["watchers"] ?? 0
        // A split or a merge gives the new group a higher number.
        group = max(group, numbers["group"] ?? 0)
        // Leases and alarms change without a new revision, so the leader wins a tie.
        func rank(_ numbers: [String: Int]) -> (Int, Int) {
            (numbers["revision"] ?? 0, numbers["leads"] ?? 0)
        }
        if rank(numbers) > rank(replica) { replica = numbers }
    }

    /// The schema `Tenant` of docs/using/openapi.yaml.
    var json: JSON {
        let own: JSON = [
            "name": .string(name), "group": .integer(group), "endpoints": JSON(endpoints),
            "watchers": .integer(watchers), "nospace": .bool(isFull),
        ]
        return .object(
            own.fields
                + ["revision", "keys", "bytes", "quota", "leases"].map { ($0, JSON(replica[$0])) })
    }

    /// The summary as JSON, with the numbers from a linearizable read, the tenant's state and its retention.
    func json(with status: TenantStatus) -> JSON {
        var current = self
        current.replica = status.fields.fields.compactMapValues { Int($0) }
        current.replica["revision"] = status.revision
        return .object(
            current.json.fields + [
                ("state", .string(status.state)), ("retention", JSON(current.replica["retention"])),
            ])
    }
}
