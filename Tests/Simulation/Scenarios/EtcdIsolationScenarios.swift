internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Tenant groups: how tenants get there, and what they then no longer share with Redis's clients.
extension Scenario {
    static let etcdIsolationScenarios: [Scenario] = [
        Scenario(
            "etcd-upgrade",
            "tenants of version 0.1 move to their groups under writes, while nodes lose power",
            options: { withoutTenantGroups() }, play: upgradeUnderWrites),
        Scenario(
            "etcd-keys-come-and-go", "the group that a tenant has left is split and merged",
            options: { withEtcd() }, play: splitAndMergeKeys),
        Scenario(
            "etcd-memory-shares", "neither keys nor another tenant take a tenant's memory",
            options: { withEtcd() }, play: fillEachShare),
        Scenario(
            "suspended-entries",
            "replicas that pause at different commands of an entry agree, also after a crash there",
            options: withSlowCommands, play: crashInsideEntries),
    ]

    private static func upgradeUnderWrites(_ stage: Stage) throws(ScenarioError) {
        // Each of these gets a group of its own, one after the other.
        let others = (1...5).map { "tenant\($0)" }
        try stage.connect(1, to: 1)
        for name in others {
            try stage.demand(EtcdRequest.run(.put("name", name)).command(for: name))
        }
        try stage.etcd(.grant(1, seconds: 600))
        try stage.etcd(.run(.put("leased", "", lease: 1)))
        // The nodes of version 6 cannot run beside the new ones.
        for node in stage.nodes { stage.kill(node) }
        for node in stage.nodes {
            stage.pass(.seconds(2))
            try stage.expect(
                stage.simulation.map?.tenantGroups.isEmpty != false, "a split came early")
            stage.simulation.nodes[node].version = Hello.versions.upperBound
            stage.start(node)
        }
        for count in 1...others.count + 1 {
            try stage.wait("tenant split \(count)", within: .seconds(30)) {
                stage.simulation.map?.tenantGroups.count ?? 0 >= count
            }
            let leader = try stage.waitForLeader()
            try stage.connect(2, to: stage.others(than: leader)[0])
            stage.send(2, (0..<8).map { .run(.put("key", "\(count).\($0)")) })
            // Each crash meets another step of the split.
            stage.pass(.microseconds(Int64(count * count * 400)))
            let isPending = stage.simulation.map?.tenantGroups.contains { $0.parent != nil }
            stage.met("power cuts during a tenant split", times: isPending == true ? 1 : 0)
            stage.kill(leader, powerCut: true)
            stage.start(leader)
            _ = try stage.awaitReplies(2, within: .seconds(20))
        }
        _ = try stage.awaitGroup(ofTenant: stage.checkedTenant)
        try restartFromSnapshots(stage)
        for name in others {
            _ = try stage.awaitGroup(ofTenant: name)
            let reply = try stage.demand(EtcdRequest.run(.range(.all)).command(for: name))
            try stage.expect(reply[2][1][0][2][0][1].string == name, "\(name): \(reply.summary)")
        }
        try stage.expect(try stage.etcd(.renew([1]))[2].integer(0) == 600, "the lease is gone")
    }

    private static func splitAndMergeKeys(_ stage: Stage) throws(ScenarioError) {
        let group = try stage.withGroup(ofTenant: stage.checkedTenant).subject
        try stage.etcd(.run(.put("a", "first")))
        let upper = try stage.halve(1)
        try stage.connect(1, to: 1)
        try stage.etcd(.run(.put("a", "split")))
        // This one leaves a group that did not exist when the first tenant left.
        _ = try stage.withGroup(ofTenant: stage.uncheckedTenant)
        try stage.unchecked(.run(.put("b", "split")))
        _ = try stage.merge(1, upper)
        try stage.awaitMergesEnd()
        stage.met("merges beside tenant groups")
        for node in stage.nodes {
            try stage.connect(1, to: node)
            try stage.etcd(.run(.put("a", "merged")))
            let pairs = try stage.unchecked(.run(.range(.all)))[2][1][0][2].elements
            try stage.expect(pairs.count == 1, "the second tenant has \(pairs.count) keys")
        }
        try stage.expect(
            stage.simulation.group(ofTenant: stage.checkedTenant) == group, "the tenant has moved")
    }

    private static func fillEachShare(_ stage: Stage) throws(ScenarioError) {
        let value = String(repeating: "x", count: 100_000)
        func fill(_ command: (Int) -> ClientCommand) throws(ScenarioError) {
            for number in 0..<200 {
                stage.pass(.milliseconds(20))
                guard let error = try stage.call(1, command(number)).errorText else { continue }
                try stage.expect(error.hasPrefix("OOM"), error)
                return stage.met("full shares")
            }
            throw .precondition("nothing was refused")
        }
        for name in [stage.checkedTenant, stage.uncheckedTenant] {
            _ = try stage.withGroup(ofTenant: name)
        }
        var facts = HostFacts()
        facts.memoryBytes = 32 << 20
        for node in stage.nodes {
            stage.simulation.nodes[node].process?.newFacts = facts
            try stage.call(1, to: node, ClientCommand("CONFIG", "SET", "maxmemory", "2mb"))
        }
        try stage.demand(ClientCommand("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
        try stage.fill([EvictableWorkload.prefix + "kept"], bytes: 100)
        try fill { _ in EtcdRequest.run(.put("history", value)).command(for: stage.uncheckedTenant)
        }
        stage.pass(.seconds(1))
        try stage.expect(
            try stage.demand(ClientCommand("DBSIZE")) == .integer(1), "a tenant has evicted a key")
        try stage.demand(ClientCommand("CONFIG", "SET", "maxmemory-policy", "noeviction"))
        try stage.demand(ClientCommand("SET", "small", value))
        try fill { ClientCommand("SET", "key\($0)", value) }
        for node in stage.nodes {
            try stage.connect(1, to: node)
            try stage.etcd(.run(.put("key\(node)", value)))
        }
    }

    static func withSlowCommands() -> SwarmOptions {
        var options = withEtcd()
        options.slowCommands = 0.5
        return options
    }

    private static func crashInsideEntries(_ stage: Stage) throws(ScenarioError) {
        func isSuspended(_ node: Int) -> Bool { stage.reading(node)?.isBetweenStates == true }
        _ = try stage.withGroup(ofTenant: stage.checkedTenant)
        try stage.demand(ClientCommand("SADD", "{s}all", "a", "b", "c"))
        let pair = [
            ClientCommand("SUNIONSTORE", "{s}copy", "{s}all"), ClientCommand("INCR", "{s}count"),
        ]
        for round in 1...4 {
            let leader = try stage.waitForLeader()
            let (origin, other) = (stage.others(than: leader)[0], stage.others(than: leader)[1])
            try stage.connect(2, to: origin)
            stage.send(2, Array(repeatElement(pair, count: 100).joined()))
            let victim = round.isMultiple(of: 2) ? leader : other
            try stage.wait("a suspended entry") { isSuspended(victim) }
            stage.met("crashes inside an entry")
            stage.kill(victim, powerCut: true)
            stage.start(victim)
            let counts = try stage.awaitReplies(2, within: .seconds(30)).enumerated()
                .filter { $0.offset % 2 == 1 }.map(\.element)
            let expected = (1...100).map { ParsedReply.integer(Int64(100 * (round - 1) + $0)) }
            try stage.expect(counts == expected, "the counts are \(counts.map(\.summary))")
            try stage.wait("the replicas to agree") { stage.simulation.replicasAgree }
            stage.compareStates()
        }
    }
}
