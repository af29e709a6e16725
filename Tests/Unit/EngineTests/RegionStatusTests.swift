import Administration
import PeerProtocol
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeAdmin
@testable import NodeCore

/// What `skein status`, INFO and SKEIN.HEALTH say about regions and read replicas.
@Suite struct RegionStatusTests {
    /// One node for each label, with the leaders in the first one's region.
    private func formed(_ labels: [String], _ change: (inout Configuration) -> Void = { _ in })
        throws -> EngineCluster
    {
        var next = labels.makeIterator()
        let cluster = try EngineCluster(nodes: labels.count) {
            $0.replicationFactor = 3
            $0.region = next.next() ?? ""
            $0.placement.survive = "region"
            $0.placement.leaderRegions = labels[0]
            change(&$0)
        }
        cluster.run(milliseconds: 25_000)
        return cluster
    }

    /// - Parameter edit: changes a line of a node's reply.
    private func status(_ cluster: EngineCluster, edit: (inout [String: String]) -> Void = { _ in })
        throws -> ClusterStatus
    {
        var replies: [NodeStatus] = []
        for node in cluster.nodes where node.process != nil {
            var lines = try cluster.table("SKEIN.STATUS", node.index)
            for at in lines.indices { edit(&lines[at]) }
            replies.append(try #require(NodeStatus(lines)))
        }
        return try #require(ClusterStatus(replies))
    }

    private func health(_ cluster: EngineCluster) throws -> String {
        cluster.ask("SKEIN.HEALTH WITHREASONS\r\n", try cluster.open(0))
    }

    @Test func `while one region is down, neither of the others may be lost`() throws {
        let cluster = try formed(["a", "b", "c"])
        let before = try status(cluster)
        #expect(before.verdict == .healthy && before.regions.map(\.reason) == [nil, nil, nil])
        #expect(before.policy?.line == "policy: survive region; leader-region a")
        #expect(before.regions[0].roundTrips.map(\.region) == ["b", "c"])
        #expect(try health(cluster).contains("healthy"))

        cluster.stop(2)
        cluster.run(milliseconds: 3000)
        let after = try status(cluster)
        let reason = "group 1 would keep 1 of 3 voters: n3 down (and 1 more group)"
        #expect(after.regions.map(\.reason) == [reason, reason, nil])
        #expect(after.regions[0].roundTrips.map(\.region) == ["b"])
        let info = cluster.ask("INFO regions\r\n", try cluster.open(0))
        #expect(info.contains("region_a:nodes=1,reached=1,leads=1,survivable=0"))
        #expect(info.contains("region_c:nodes=1,reached=0,leads=0,survivable=1"))
    }

    @Test func `a witness does not hide that the second data region lags`() throws {
        let cluster = try formed(["a", "b", "c"]) {
            $0.witness = $0.region == "c"
            // Compressed frames would pass the filter below.
            $0.regionCompression = false
        }
        #expect(try status(cluster).verdict == .healthy)
        cluster.replace = { frame, _, to in
            to == 1 && frame[8] == PeerFrameKind.raft.rawValue && frame[9] == 1 ? nil : frame
        }
        let client = try cluster.open(0)
        for _ in 0..<100 {
            try #require(cluster.expect("+OK\r\n", to: "SET a 1\r\n", client) == nil)
        }
        cluster.run(milliseconds: 1000)
        #expect(try status(cluster).regions.map(\.isAtRisk) == [true, false, true])
        #expect(try health(cluster).contains("region-at-risk"))
    }

    @Test(arguments: [("0", "the system group"), ("1", "group 1")])
    func `the outgoing voters of any group need a majority, too`(number: String, title: String)
        throws
    {
        let status = try status(try formed(["a", "b", "c"])) {
            if $0["kind"] == "replica", $0["number"] == number { $0["outgoing"] = "1" }
        }
        let reason = "\(title) would keep 0 of 1 voter: a move is in progress"
        #expect(status.regions.map(\.reason) == [reason, nil, nil])
        #expect(status.verdict == .degraded)
    }

    @Test func `a node without a region counts for none`() throws {
        let cluster = try formed(["a", "b", ""])
        let status = try status(cluster)
        #expect(status.regions.map { $0.reason?.contains("n3 has no region") } == [true, true])
        #expect(status.remedies.contains { $0.contains("at least 3 regions") })
        #expect(try health(cluster).contains("policy-unmet"))
    }

    @Test func `a read replica has no vote, and degrades the cluster until it serves`() throws {
        let cluster = try formed(["a", "a", "a", "b"]) {
            $0.placement.survive = "zone"
            $0.placement.readRegions = "b"
        }
        let settled = try status(cluster)
        #expect(settled.verdict == .healthy && settled.groups[1].inSync == 3)
        #expect(settled.regions.map { $0.reason == nil } == [false, true])
        #expect(settled.nodes.map(\.readReplicas) == [0, 0, 0, 1])
        let line = try cluster.table("SKEIN.NODES", 0)[3]
        #expect(
            ["state", "voting", "groups", "reading"].map { line[$0] } == ["member", "0", "0", "1"])

        let loading = try status(cluster) { if $0["kind"] == "reader" { $0["state"] = "loading" } }
        #expect(loading.groups[1].problems == ["read replica n4 loading"])
        #expect(loading.verdict == .degraded && loading.isSafeToStopNode)

        cluster.stop(3)
        cluster.run(milliseconds: 3000)
        #expect(try health(cluster).contains("read-replicas-degraded"))
    }

    @Test func `a node without the cluster clock is not healthy`() throws {
        let cluster = try EngineCluster.formed { $0.replicationFactor = 3 }
        cluster.run(milliseconds: 1000)
        for node in cluster.nodes {
            node.process!.engine.context.cluster.clockOffset = nil
            let report = HealthReport(node.process!.engine)
            #expect(report.verdict == .degraded && report.reasons == ["no-clock"])
        }
    }
}
