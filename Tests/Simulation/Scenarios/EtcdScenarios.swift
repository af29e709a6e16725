internal import Bytes
internal import Cluster
internal import RESP

@testable import Simulator

/// Bugs that etcd and its reimplementations had in watches, compaction and transactions. `EtcdChecker` judges every reply.
extension Scenario {
    static let etcdScenarios: [Scenario] =
        [
            Scenario(
                "etcd-progress",
                "progress reaches a quiet watcher, and never passes events (etcd#15220, etcd#17507)",
                options: { withEtcd(nodes: 4) }, play: progressIsTrue),
            Scenario(
                "etcd-future-watch",
                "a watch on a future revision gets nothing earlier (etcd#20221)",
                options: { withEtcd(nodes: 4) }, play: watchTheFuture),
            Scenario(
                "etcd-slow-watcher", "a watcher that compaction overtakes is told so (etcd#17529)",
                options: { withEtcd() }, play: overtakeWatcher),
            Scenario(
                "etcd-compacted-delete",
                "a deletion at the compaction revision is an event (etcd#18089, etcd#19179)",
                options: { withEtcd() }, play: compactAtDeletion),
            Scenario(
                "etcd-revision-survives",
                "a tenant without keys keeps its revision through a restart (etcd#17780)",
                options: { withEtcd() }, play: restartWithoutKeys),
            Scenario(
                "etcd-failing-read",
                "a transaction whose read fails writes on no replica (etcd#18667)",
                options: { withEtcd() }, play: failReadInWrite),
            Scenario(
                "etcd-transactions",
                "rival transactions see one state and share no revision, while leaders die (Xline#501, Xline#848)",
                options: { withEtcd() }, play: raceTransactions),
            Scenario(
                "etcd-beside-scripts",
                "writes that a leader executes speculatively with scripts take effect once",
                options: { withoutTenantGroups() }, play: writeBesideScripts),
        ] + etcdLeaseScenarios + etcdStorageScenarios + etcdIsolationScenarios

    /// One group on three of the nodes.
    static func withEtcd(nodes: Int = 3) -> SwarmOptions {
        var options = threeNodes()
        (options.nodes, options.replicationFactor) = (nodes, 3)
        options.workloads = [.etcd]
        return options
    }

    /// Tenants then stay in the group of the keys, as in version 0.1.
    static func withoutTenantGroups(_ options: SwarmOptions = withEtcd()) -> SwarmOptions {
        var options = options
        options.version = ClusterMap.tenantGroupsSince - 1
        return options
    }

    static func watch(from revision: Int64, in ranges: [EtcdRange] = [], wait: Int? = nil)
        -> EtcdRequest
    {
        .watch(
            EtcdWatch(
                cursor: EtcdCursor(revision: revision), ranges: ranges, wantsPrevious: true,
                waitMilliseconds: wait))
    }

    /// All nodes write snapshots, lose power, and start from them.
    static func restartFromSnapshots(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes { try stage.call(1, to: node, ClientCommand("BGSAVE")) }
        stage.pass(.seconds(1))
        let before = stage.simulation.snapshotsLoaded
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        for node in stage.nodes { stage.start(node) }
        try stage.connect(1, to: try stage.waitForLeader())
        stage.pass(.milliseconds(200))
        stage.met("snapshots loaded", times: stage.simulation.snapshotsLoaded - before)
    }

    private static func progressIsTrue(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        let leader = try stage.waitForLeader()
        try stage.connect(1, to: leader)
        var next: Int64 = 2
        for node in stage.nodes {
            try stage.connect(2, to: node)
            stage.send(2, [watch(from: next, in: [EtcdRange("quiet")], wait: 60_000)])
            stage.pass(.milliseconds(50))
            try stage.expect(stage.replies(2).isEmpty, "WAIT does not wait: \(stage.replies(2))")
            next = try stage.etcd(.run(.put("busy", "\(node)"))).integer(0) + 1
            let slices = try stage.awaitReplies(2, within: .milliseconds(100)).map(EtcdSlice.init)
            try stage.expect(slices.first?.next.revision == next, "no progress on node \(node)")
            stage.met(
                "waits on a node without a replica", times: stage.reading(node) == nil ? 1 : 0)
        }

        let follower = stage.holders().filter { $0 != leader }[0]
        stage.isolate(follower)
        let value = String(repeating: "x", count: 550_000)
        try stage.etcd(.run(.put("a", value), .put("b", value), .put("c", "")))
        try stage.connect(2, to: follower)
        stage.send(2, [watch(from: next, wait: 100)])
        try stage.expect(
            try stage.awaitReplies(2).first?.isError == true, "a cut-off node reports progress")
        stage.rejoin(follower)

        let first = EtcdSlice(try stage.etcd(watch(from: next)))
        stage.met("slices that ended inside a revision", times: first.events.count < 3 ? 1 : 0)
        let rest = EtcdSlice(try stage.etcd(.watch(EtcdWatch(cursor: first.next))))
        try stage.expect(
            first.events.count + rest.events.count == 3, "progress has passed an event")
        // The model knows no slices of keys.
        try stage.etcd(.run(.delete(.all)))
    }

    private static func watchTheFuture(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            try stage.connect(1, to: node)
            let start = try stage.etcd(.run(.put("a", "early"))).integer(0) + 3
            for wait in [nil, 20] {
                let slice = EtcdSlice(try stage.etcd(watch(from: start, wait: wait)))
                try stage.expect(slice.next.revision == start, "the watcher is sent back")
            }
            try stage.connect(2, to: node)
            stage.send(2, [watch(from: start, wait: 60_000)])
            for _ in 0..<3 {
                stage.pass(.milliseconds(50))
                try stage.expect(stage.replies(2).isEmpty, "an earlier revision ends the wait")
                try stage.etcd(.run(.put("a", "later")))
            }
            let events = try stage.awaitReplies(2).flatMap { EtcdSlice($0).events }
            stage.met("events at a future start", times: events.count)
        }
    }

    private static func overtakeWatcher(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        for round in 2...6 { try stage.etcd(.run(.put("a", "\(round)"), .put("b\(round)", ""))) }
        try stage.compact(to: 5)
        try stage.awaitReclaimed(stage.checkedTenant, versions: 7)
        for node in stage.nodes {
            try stage.connect(1, to: node)
            // The second watcher has half of a revision whose other half is still stored.
            for request in [
                watch(from: 3, wait: 100),
                .watch(EtcdWatch(cursor: EtcdCursor(revision: 4, skip: 1))),
            ] {
                let slice = EtcdSlice(try stage.etcd(request))
                try stage.expect(
                    slice.oldest == 5 && slice.events.isEmpty, "events are lost silently")
                stage.met("overtaken watchers")
            }
        }
    }

    private static func compactAtDeletion(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.etcd(.run(.put("a", "1"), .put("b", "1")))
        try stage.etcd(.run(.delete(.all)))
        try stage.etcd(.run(.put("b", "2")))
        try stage.compact(to: 3)
        stage.pass(.milliseconds(100))
        for restarts in [false, true] {
            if restarts { try restartFromSnapshots(stage) }
            let events = EtcdSlice(try stage.etcd(watch(from: 3))).events
            try stage.expect(events.count == 3, "the events are \(events.map(\.summary))")
            try stage.awaitReclaimed(stage.checkedTenant, versions: 3)
        }
        try stage.compact(to: 4)
        try stage.awaitReclaimed(stage.checkedTenant, versions: 1)
    }

    private static func restartWithoutKeys(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        try stage.etcd(.run(.put("a", "1")))
        try stage.etcd(.run(.delete(.all)))
        try stage.compact(to: 3)
        try stage.awaitReclaimed(stage.checkedTenant, versions: 1)
        // This one is left without even a tombstone.
        try stage.unchecked(.run(.put("a", "1")))
        let dropped = try stage.unchecked("DROP", ["2"]).integer(0)
        try restartFromSnapshots(stage)
        try stage.etcd(.run(.put("a", "2")))
        let next = try stage.unchecked(.run(.put("a", "2"))).integer(0)
        try stage.expect(next > max(2, dropped), "a deleted tenant went back to revision \(next)")
    }

    private static func failReadInWrite(_ stage: Stage) throws(ScenarioError) {
        try stage.connect(1, to: 1)
        for value in ["1", "2"] { try stage.etcd(.run(.put("a", value))) }
        try stage.compact(to: 3)
        for node in stage.nodes {
            try stage.connect(1, to: node)
            try stage.etcd(.run(.put("b", ""), .range(.all, revision: 2)), refusal: .compacted)
            let inner = EtcdTransaction(success: [.range(.all, revision: 4)])
            try stage.etcd(.run(.delete(.all), .nested(inner)), refusal: .future)
        }
        stage.pass(.milliseconds(200))
        stage.compareStates()
        for node in stage.nodes {
            try stage.connect(1, to: node)
            // It is served by this node's replica.
            let reply = try stage.etcd(watch(from: 3, wait: 100))
            try stage.expect(reply.integer(0) == 3, "node \(node) has executed the transaction")
            stage.met("replicas read after the errors")
        }
    }

    /// Replaces two keys unless they have changed since a revision. The nested comparison must not see the first put.
    private static func replaceBoth(since revision: Int64, with value: String) -> EtcdRequest {
        let isUnchanged = EtcdTransaction.Comparison(
            range: EtcdRange("a"), field: .mod, relation: .less, operand: "\(revision + 1)")
        let inner = EtcdTransaction(comparisons: [isUnchanged], success: [.put("b", value)])
        return .transaction(
            EtcdTransaction(
                comparisons: [isUnchanged],
                success: [
                    .range(.all), .put("a", value), .nested(inner), .range(.all),
                    .range(.all, revision: revision),
                ], failure: [.range(.all)]))
    }

    private static func raceTransactions(_ stage: Stage) throws(ScenarioError) {
        let stage = try stage.withGroup(ofTenant: stage.checkedTenant)
        for round in 0..<6 {
            let leader = try stage.waitForLeader()
            for node in stage.nodes { try stage.connect(node, to: node) }
            let revision = try stage.etcd(.run(.range(.all))).integer(0)
            for client in stage.nodes {
                let value = "\(round).\(client)"
                stage.send(
                    client,
                    [
                        replaceBoth(since: revision, with: value), .run(.delete(EtcdRange("c"))),
                        .run(.put("c", value)),
                    ])
            }
            stage.pass(.microseconds(Int64(500 * round)))
            stage.kill(leader)
            for client in stage.others(than: leader) {
                stage.met(
                    "transactions in flight at a failover", times: 3 - stage.replies(client).count)
            }
            for client in stage.others(than: leader) {
                let hasLost = try stage.awaitReplies(client).first?[2].integer(0) == 0
                stage.met("lost races", times: hasLost ? 1 : 0)
            }
            stage.start(leader)
            stage.pass(.seconds(1))
        }
    }

    private static func writeBesideScripts(_ stage: Stage) throws(ScenarioError) {
        for node in stage.nodes {
            let leader = try stage.waitForLeader()
            try stage.connect(1, to: node)
            let lease = Int64(node)
            // The first round also creates the tenant speculatively.
            let requests: [EtcdRequest] = [
                .grant(lease, seconds: 60), .grant(0, seconds: 60),
                .run(.put("a", "\(node)", flags: "p"), .put("b", "", lease: lease)),
                .renew([lease]), .revoke(lease),
            ]
            var calls = requests.map(stage.record)
            for at in calls.indices {
                calls[at].ahead = [EtcdWorkload.script(beside: stage.checkedTenant)]
            }
            let before = stage.reading(leader)?.lastIndex ?? 0
            stage.send(1, workload: 0, calls)
            let replies = try stage.awaitReplies(1)
            try stage.expect(
                !replies.contains(where: \.isError) && replies.last == .integer(5 * lease),
                "the replies are \(replies.map(\.summary))")
            stage.met(
                "entries with both scripts and etcd writes",
                times: stage.reading(leader)?.lastIndex == before + 1 ? 1 : 0)
            stage.pass(.milliseconds(200))
            stage.compareStates()
        }
    }
}
