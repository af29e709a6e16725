internal import Bytes
internal import RESP
internal import Raft
internal import Snapshot

@testable import Simulator

/// A tenant's long-running work against splits, moves and snapshots; and tenants in full memory.
extension Scenario {
    static let etcdStorageScenarios: [Scenario] = [
        Scenario(
            "etcd-reclaim-split", "a tenant is split off while its history is reclaimed",
            options: { withoutTenantGroups(withShortLog()) }, play: splitAmidReclaiming),
        Scenario(
            "etcd-reclaim-move", "a replica moves while a history is reclaimed",
            options: { withoutTenantGroups(withShortLog()) }, play: moveAmidReclaiming),
        Scenario(
            "etcd-reclaim-snapshot", "a follower installs a snapshot of a half reclaimed history",
            options: { withoutTenantGroups(withShortLog()) }, play: installAmidReclaiming),
        Scenario(
            "etcd-import", "an import goes on through a split, a snapshot, a move and a restart",
            options: withShortLog, play: importThroughEvents),
        Scenario(
            "etcd-full-memory",
            "full memory refuses only puts and grants; eviction and FLUSHALL spare tenants",
            options: { withoutTenantGroups() }, play: useFullMemory),
        Scenario(
            "etcd-retention", "history is compacted by age, also after a restart and in quiescence",
            options: { withEtcd() }, play: compactByAge),
    ]

    private static func withShortLog() -> SwarmOptions {
        var options = withEtcd(nodes: 4)
        options.walMaxSize = 256 << 10
        options.segmentBytes = 16 << 10
        options.logCacheBytes = 16 << 10
        // Reclaiming takes one sync for every 500 versions.
        options.disk.sync = .milliseconds(25) ... .milliseconds(30)
        return options
    }

    // Reclaiming

    /// Writes 500 keys twelve times, and returns the compaction that leaves only the last round.
    private static func writeHistory(_ stage: Stage) throws(ScenarioError) -> EtcdRequest {
        try stage.connect(1, to: try stage.waitForLeader())
        for round in 2...13 {
            let puts = (0..<500).map { EtcdTransaction.Operation.put("\($0)", "\(round)") }
            try stage.unchecked(.transaction(EtcdTransaction(success: puts)))
        }
        stage.pass(.seconds(1))
        return .compact(13)
    }

    private static func expectLastRound(_ stage: Stage) throws(ScenarioError) {
        try stage.awaitReclaimed(stage.uncheckedTenant, versions: 500)
        let pairs = try stage.unchecked(.run(.range(.all)))[2][1][0][2].elements
        try stage.expect(pairs.count { $0[1].string == "13" } == 500, "keys are lost or old")
    }

    private static func splitAmidReclaiming(_ stage: Stage) throws(ScenarioError) {
        let compaction = try writeHistory(stage)
        try stage.connect(2, to: try stage.waitForLeader())
        stage.send(2, splitOffTenants)
        let term = try stage.unchecked(compaction).integer(1)
        try stage.wait("the new group") { stage.leader(of: 2) != nil }
        stage.met(
            "compactions that the new group continued",
            times: Int(try stage.status("reclaiming", of: stage.uncheckedTenant)))
        try stage.require(try stage.unchecked("STATUS").integer(1) > term, "the split came first")
        try expectLastRound(stage)
    }

    private static let splitOffTenants = ClientCommand("SKEIN.SPLIT", "1", "8192")

    /// A follower of the subject, and the node that has no replica.
    private static func followerAndSpare(_ stage: Stage) throws(ScenarioError) -> (Int, Int) {
        let (leader, holders) = (try stage.waitForLeader(), stage.holders())
        return (holders.filter { $0 != leader }[0], stage.nodes.filter { !holders.contains($0) }[0])
    }

    private static func moveAmidReclaiming(_ stage: Stage) throws(ScenarioError) {
        let compaction = try writeHistory(stage)
        let (source, target) = try followerAndSpare(stage)
        try stage.demand(ClientCommand("SKEIN.DRAIN", "\(source)"))
        try stage.wait("the new replica") { stage.reading(target)?.applied ?? 0 > 0 }
        func isVoter() -> Bool {
            stage.simulation.nodes[target].process?.voters(of: 1)?.contains(target)
                == true
        }
        try stage.require(!isVoter(), "the move came first")
        try stage.unchecked(compaction)
        try stage.wait("the new voter", until: isVoter)
        stage.met(
            "moves amid reclaiming",
            times: Int(try stage.status("reclaiming", of: stage.uncheckedTenant)))
        try expectLastRound(stage)
    }

    /// Writes more than the log holds.
    private static func overflowLog(_ stage: Stage) throws(ScenarioError) {
        try stage.fill(Array(repeating: "filler", count: 30), bytes: 20_000)
    }

    /// Starts a node that is behind the log, and returns the index of the snapshot that it installs.
    private static func installSnapshot(_ stage: Stage, on node: Int) throws(ScenarioError)
        -> UInt64
    {
        stage.start(node)
        try stage.wait("node \(node) to catch up") { stage.simulation.replicasAgree }
        stage.compareStates()
        stage.met("snapshots installed", times: Int(try stage.info("snapshots_received", of: node)))
        let ids = stage.simulation.nodes[node].process?.snapshotIDs ?? []
        return ids.filter { $0.group.raw == 1 }.map(\.index).min() ?? 0
    }

    private static func installAmidReclaiming(_ stage: Stage) throws(ScenarioError) {
        let (follower, _) = try followerAndSpare(stage)
        stage.kill(follower)
        try stage.connect(1, to: try stage.waitForLeader())
        try overflowLog(stage)
        try stage.unchecked(try writeHistory(stage))
        stage.pass(.milliseconds(60))
        let first = stage.reading(try stage.waitForLeader())?.applied ?? 0
        try stage.demand(ClientCommand("BGSAVE"))
        stage.pass(.milliseconds(150))
        let last = stage.reading(try stage.waitForLeader())?.applied ?? 0
        try stage.require(
            try stage.status("reclaiming", of: stage.uncheckedTenant) == 1,
            "reclaiming was too fast")
        try expectLastRound(stage)
        let index = try installSnapshot(stage, on: follower)
        try stage.require(first...last ~= index, "snapshot \(index) is not within \(first...last)")
    }

    // Importing

    private static func importThroughEvents(_ stage: Stage) throws(ScenarioError) {
        var loaded: [ParsedReply] = []
        func loadMore() throws(ScenarioError) {
            // Revisions descend, as they may in a listing by key.
            let pair = EtcdPair(
                key: "k\(loaded.count)", value: [118], create: 5, mod: Int64(90 - loaded.count),
                version: 3, lease: 1)
            try stage.unchecked(
                "IMPORT", ["7", "LOAD", pair.key, "v", "5", "\(pair.mod)", "3", "1"])
            loaded.append(pair.reply)
            let tenant = stage.uncheckedTenant
            try expectError("ETCD 14", EtcdRequest.run(.range(.all)).command(for: tenant), stage)
            try expectError(
                "NOIMPORT", ClientCommand("SKEIN.ETCD", "IMPORT", tenant, "6", "END", "1"), stage)
        }
        let (follower, _) = try followerAndSpare(stage)
        stage.kill(follower)
        try stage.connect(1, to: try stage.waitForLeader())
        for step in [["6", "BEGIN"], ["7", "BEGIN"], ["7", "LEASE", "1", "2"]] {
            try stage.unchecked("IMPORT", step)
        }
        try loadMore()
        try stage.wait("the tenant's group") { stage.leader(of: 2) != nil }
        stage.met("tenants split off")
        try loadMore()
        try overflowLog(stage)
        _ = try installSnapshot(stage, on: follower)
        try loadMore()
        let leader = try stage.waitForLeader()
        try stage.drain(leader)
        try stage.awaitHolders(stage.others(than: leader), within: .seconds(20))
        try loadMore()
        try restartFromSnapshots(stage)
        try loadMore()

        try stage.unchecked("IMPORT", ["7", "END", "100"])
        stage.pass(.milliseconds(1800))
        let reply = try stage.unchecked(.run(.range(.all)))
        try stage.expect(
            reply.integer(0) == 100 && reply[2][1][0][2] == .array(loaded),
            "imported: \(reply.summary)")
        let expiry = EtcdSlice(try stage.unchecked(watch(from: 101, wait: 6000)))
        try stage.expect(expiry.events.count == loaded.count, "the imported lease does not expire")
    }

    private static func expectError(_ prefix: String, _ command: ClientCommand, _ stage: Stage)
        throws(ScenarioError)
    {
        let reply = try stage.call(1, command)
        try stage.expect(
            reply.errorText?.hasPrefix(prefix) == true, "\(command.summary): \(reply.summary)")
    }

    // Space

    private static func useFullMemory(_ stage: Stage) throws(ScenarioError) {
        let tenant = stage.checkedTenant
        try stage.connect(1, to: 1)
        for (id, seconds) in [(1, 60), (2, 60), (3, 2)] as [(Int64, Int64)] {
            try stage.etcd(.grant(id, seconds: seconds))
            try stage.etcd(.run(.put("leased\(id)", "", lease: id)))
        }
        try stage.demand(ClientCommand("FLUSHALL"))
        try stage.etcd(.run(.put("large", String(repeating: "x", count: 600_000))))
        try stage.fill([EvictableWorkload.prefix + "1"], bytes: 100)
        // Only the tenant takes the nodes over this limit.
        for node in stage.nodes {
            try stage.call(1, to: node, ClientCommand("CONFIG", "SET", "maxmemory", "500000"))
        }
        for policy in ["noeviction", "allkeys-lru"] {
            try stage.demand(ClientCommand("CONFIG", "SET", "maxmemory-policy", policy))
            stage.pass(.milliseconds(1500))
            for request in [EtcdRequest.run(.put("more", "")), .grant(0, seconds: 5)] {
                try expectError("OOM", request.command(for: tenant), stage)
            }
            try stage.etcd(.renew([1]))
        }
        stage.met(
            "evicted keys", times: try stage.demand(ClientCommand("DBSIZE")) == .integer(0) ? 1 : 0)
        try stage.expect(try stage.etcd(.timeToLive(3)).integer(2) == -1, "no lease expires")
        try stage.etcd(.run(.range(.all)))
        try stage.etcd(.revoke(2))
        try stage.compact(to: try stage.etcd(.run(.delete(EtcdRange("large")))).integer(0))
        try stage.awaitReclaimed(tenant, versions: 2)
        stage.pass(.seconds(2))
        try stage.etcd(.run(.put("more", "")))
    }

    private static func compactByAge(_ stage: Stage) throws(ScenarioError) {
        let tenant = stage.uncheckedTenant
        try stage.connect(1, to: 1)
        try stage.unchecked("CONFIGURE", ["RETENTION", "10"])
        var written: [Moment] = []
        func revision(ago: Interval) -> Int64 {
            Int64(1 + written.count { $0 + ago <= stage.simulation.now })
        }
        for round in 0..<30 {
            if round == 10 { try restartFromSnapshots(stage) }
            written.append(stage.simulation.now)
            try stage.unchecked(.run(.put("a", "\(round)")))
            stage.pass(.milliseconds(600))
            // The revision is sampled once a second, and not during the restart.
            let compacted = max(1, try stage.status("compacted", of: tenant))
            let allowed = revision(ago: .seconds(12))...revision(ago: .seconds(10))
            try stage.expect(allowed ~= compacted, "compacted to \(compacted), not \(allowed)")
        }
        stage.pass(.seconds(11))
        try stage.unchecked(.run(.put("a", "last")))
        let due = stage.simulation.now + .milliseconds(10_200)
        try awaitAllQuiescent(stage)
        try stage.require(stage.simulation.now + .seconds(1) < due, "the group quiesced too late")
        stage.pass(due - stage.simulation.now)
        try stage.expect(try stage.status("versions", of: tenant) == 1, "old versions are left")
    }
}
