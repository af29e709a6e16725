internal import Bytes
internal import Cluster
internal import RESP

/// SKEIN.ETCD in scenarios whose only workload is `EtcdWorkload`. Client 1 must be connected.
extension Stage {
    /// The tenant whose history `EtcdChecker` judges at the end.
    var checkedTenant: String { simulation.etcd.tenants[0].tenant }

    /// A tenant for what the model does not know, such as imports. Its slot is in the upper half, too.
    var uncheckedTenant: String { "x" }

    /// Creates a tenant, and returns a stage whose subject is its tenant group.
    func withGroup(ofTenant name: String) throws(ScenarioError) -> Stage {
        try connect(1, to: try waitForLeader())
        try demand(ClientCommand("SKEIN.ETCD", "CONFIGURE", name, "RETENTION", "0"))
        return try awaitGroup(ofTenant: name)
    }

    /// Waits until a tenant that exists is split off, and returns a stage whose subject is its group.
    func awaitGroup(ofTenant name: String) throws(ScenarioError) -> Stage {
        try wait("the group of tenant \(name)", within: .seconds(20)) {
            guard let group = simulation.group(ofTenant: name) else { return false }
            return simulation.map?.group(group)?.parent == nil && leader(of: group) != nil
        }
        pass(.milliseconds(200))
        var stage = self
        stage.subject = simulation.group(ofTenant: name) ?? subject
        return stage
    }

    /// Records a request to the checked tenant, which must then be sent.
    func record(_ request: EtcdRequest) -> Call {
        simulation.etcd.call(request, to: 0, now: simulation.now)
    }

    func send(_ client: Int, _ requests: [EtcdRequest]) {
        send(client, workload: 0, requests.map(record))
    }

    /// Sends a request to the checked tenant, and demands a result, or else that refusal.
    @discardableResult
    func etcd(_ request: EtcdRequest, refusal: EtcdRefusal? = nil) throws(ScenarioError)
        -> ParsedReply
    {
        let call = record(request)
        send(1, workload: 0, [call])
        let reply = try awaitReplies(1).dropFirst(call.behind.count).first ?? .error("no reply")
        try expect(
            reply.errorText == refusal?.rawValue,
            "\(call.command.summary.prefix(200)): \(reply.summary)")
        return reply
    }

    /// Compacts the checked tenant after the checker has got its changes.
    func compact(to revision: Int64) throws(ScenarioError) {
        while simulation.etcd.tenants[0].history.end.revision <= revision {
            let before = simulation.etcd.tenants[0].history
            try expect(EtcdSlice(try etcd(before.catchUp)).next > before.end, "a watch is stuck")
        }
        try etcd(.compact(revision))
    }

    /// Sends a command that must not fail.
    @discardableResult
    func demand(_ command: ClientCommand) throws(ScenarioError) -> ParsedReply {
        let reply = try call(1, command)
        try expect(!reply.isError, "\(command.summary.prefix(200)): \(reply.summary)")
        return reply
    }

    /// The same for a request to the unchecked tenant.
    @discardableResult
    func unchecked(_ request: EtcdRequest) throws(ScenarioError) -> ParsedReply {
        try demand(request.command(for: uncheckedTenant))
    }

    @discardableResult
    func unchecked(_ subcommand: String, _ words: [String] = []) throws(ScenarioError)
        -> ParsedReply
    {
        try demand(ClientCommand(["SKEIN.ETCD", subcommand, uncheckedTenant] + words))
    }

    /// A number from a tenant's STATUS.
    func status(_ field: String, of tenant: String) throws(ScenarioError) -> Int64 {
        let fields = try demand(ClientCommand("SKEIN.ETCD", "STATUS", tenant))[2]
        guard let at = fields.elements.firstIndex(where: { $0.string == field }) else {
            throw .broken("STATUS has no \(field)")
        }
        return fields.integer(at + 1)
    }

    /// Waits until a compaction is complete, and demands that so many versions are left.
    func awaitReclaimed(_ tenant: String, versions: Int64) throws(ScenarioError) {
        for _ in 0..<100 where try status("reclaiming", of: tenant) == 1 {
            pass(.milliseconds(100))
        }
        let left = try status("versions", of: tenant)
        try expect(left == versions, "\(left) versions are left instead of \(versions)")
    }
}
