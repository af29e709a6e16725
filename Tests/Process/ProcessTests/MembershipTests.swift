import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct Membership {
        /// Whether `node` lists this many members, all of them voters of every group.
        private func consists(of count: Int, through node: NodeProcess) -> Bool {
            guard let reply = try? node.client(timeout: .seconds(3)).call("SKEIN.NODES"),
                case .array(let lines) = reply
            else { return false }
            return lines.count == count
                && lines.allSatisfy { line in
                    guard case .array(let fields) = line else { return false }
                    return fields.contains(.text("member"))
                }
        }

        private func settles(_ count: Int, through nodes: [NodeProcess]) -> Bool {
            eventually(within: .seconds(30)) {
                nodes.allSatisfy { consists(of: count, through: $0) }
            }
        }

        /// Runs `skein node ...`, or another command, against a member.
        private func tool(
            _ arguments: String, of command: String = "node", through node: NodeProcess
        ) throws -> (code: Int32, output: String) {
            let path = Binary.tool
            return try shell("'\(path)' \(command) \(arguments) --port \(node.port) 2>&1")
        }

        @Test func `three nodes become five under load, and lose nothing when two are killed`()
            throws
        {
            let cluster = try TestCluster.running()
            let writers = (0..<3).map {
                writingClient(port: cluster.nodes[$0].port, prefix: "grow\($0)")
            }
            for _ in 0..<2 {
                let new = try cluster.addNode()
                let run = try tool(
                    "add 127.0.0.1:\(new.port) --cluster-port \(new.clusterPort)",
                    through: cluster.nodes[1])
                #expect(run.code == 0, "\(run.output)")
            }
            #expect(settles(5, through: cluster.nodes))
            usleep(300_000)
            let written = writers.map { $0.stopAndJoin() }
            record("writes while 3 nodes became 5", "\(written.map(\.count))")
            cluster.nodes[0].kill()
            cluster.nodes[1].kill()
            #expect(
                eventually(within: .seconds(15)) { try cluster.acceptsWrites(cluster.nodes[4]) })
            for keys in written {
                #expect(keys.count > 10)
                #expect(try missing(keys, through: cluster.nodes[3]) == [])
            }
            // After a restart every node still knows the cluster.
            for node in cluster.nodes { node.kill() }
            try cluster.start()
            #expect(settles(5, through: cluster.nodes))
        }

        /// Each node's groups, without the system group, and how many it leads; nil while something still moves.
        private func shares(_ cluster: TestCluster) -> [(groups: Int, leads: Int)]? {
            guard case .array(let lines) = try? cluster.nodes[0].client().call("SKEIN.NODES") else {
                return nil
            }
            var shares: [(groups: Int, leads: Int)] = []
            for line in lines {
                guard case .array(let fields) = line else { return nil }
                func number(_ name: String) -> Int? {
                    guard let at = fields.firstIndex(of: .text(name)), at + 1 < fields.count,
                        case .integer(let value) = fields[at + 1]
                    else { return nil }
                    return Int(value)
                }
                guard fields.contains(.text("member")), let groups = number("groups"),
                    let leads = number("leading")
                else { return nil }
                shares.append((groups - 1, leads))
            }
            return shares
        }

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `nodes that join by one line take their share, and clients notice nothing`()
            throws
        {
            let cluster = try TestCluster.running(
                directives: ["initial-groups 16", "replication-factor 3"])
            let writers = (0..<3).map {
                writingClient(port: cluster.nodes[$0].port, prefix: "share\($0)")
            }
            for _ in 0..<2 { _ = try cluster.addNode(through: cluster.nodes[1]) }
            let isSpread = eventually(within: .seconds(90), every: .milliseconds(500)) {
                let shares = shares(cluster) ?? []
                return shares.count == 5 && shares.allSatisfy { 9...10 ~= $0.groups }
                    && shares.reduce(0) { $0 + $1.leads } == 17
                    // Two nodes lead the ring, and any node may lead the system group.
                    && shares.count { $0.leads > 1 } == 2
            }
            #expect(isSpread, "\(String(describing: shares(cluster)))")
            let written = writers.map { $0.stopAndJoin() }
            record("writes while 16 groups spread over 5 nodes", "\(written.map(\.count))")
            // The newest node serves what it does not hold, too.
            for keys in written {
                #expect(keys.count > 100)
                #expect(try missing(keys, through: cluster.nodes[4]) == [])
            }
            cluster.nodes[0].kill()
            #expect(
                eventually(within: .seconds(15)) { try cluster.acceptsWrites(cluster.nodes[4]) })
            for keys in written { #expect(try missing(keys, through: cluster.nodes[3]) == []) }
            let check = try shell("'\(Binary.tool)' check \(cluster.nodes[0].dataFolder.path) 2>&1")
            #expect(check.code == 0, "groups that have moved away are no damage: \(check.output)")
        }

        @Test func `a cluster with one group grows when the group is split, under load`() throws {
            let cluster = try TestCluster.running(directives: ["replication-factor 3"])
            let writers = (0..<3).map {
                writingClient(port: cluster.nodes[$0].port, prefix: "split\($0)")
            }
            for group in [1, 1, 2] {
                let run = try tool("split \(group)", of: "group", through: cluster.nodes[group])
                #expect(run.code == 0, "\(run.output)")
            }
            let list = try tool("list", of: "group", through: cluster.nodes[0]).output
            for slots in ["0-4095", "4096-8191", "8192-12287", "12288-16383"] {
                #expect(list.contains(slots), "\(list)")
            }
            _ = try cluster.addNode(through: cluster.nodes[1])
            let isSpread = eventually(within: .seconds(60), every: .milliseconds(500)) {
                let shares = shares(cluster) ?? []
                return shares.count == 4 && shares.allSatisfy { $0.groups == 3 }
            }
            #expect(isSpread, "\(String(describing: shares(cluster)))")
            let written = writers.map { $0.stopAndJoin() }
            record("writes while one group became four on four nodes", "\(written.map(\.count))")
            for node in cluster.nodes { node.kill() }
            try cluster.start()
            for keys in written {
                #expect(keys.count > 100)
                #expect(try missing(keys, through: cluster.nodes[3]) == [])
            }
        }

        @Test func `a bad split, drain or join is refused, and changes nothing`() throws {
            let cluster = try TestCluster.running(directives: [
                "initial-groups 2", "replication-factor 3",
            ])
            let member = cluster.nodes[0]
            for (command, arguments, reason) in [
                ("group", "split 1 --at 5", "multiple of 128"),
                ("group", "split 1 --at 8192", "has the slots 0 to 8191"),
                ("node", "drain 2", "2 nodes would be left"),
            ] {
                let run = try tool(arguments, of: command, through: member)
                #expect(run.code == 1 && run.output.contains(reason), "\(run.output)")
            }
            let other = try TestCluster.running(nodes: 1)
            let outsider = other.nodes[0]
            #expect(try outsider.client().call("SET", "own", "1") == .simple("OK"))
            for node in [cluster.nodes[1], outsider] {
                node.stop()
                try node.start("--join", "127.0.0.1:\(member.port)")
            }
            #expect(
                eventually(within: .seconds(10)) {
                    outsider.log.contains("belongs to another cluster")
                })
            #expect(!cluster.nodes[1].log.contains("join-refused"))
            #expect(try outsider.client().call("GET", "own") == .text("1"))
            #expect(
                eventually(within: .seconds(10)) { shares(cluster)?.map(\.groups) == [2, 2, 2] })
        }

        @Test func `a node that cannot join logs why`() throws {
            let cluster = try TestCluster.running()
            let (member, new) = (cluster.nodes[0], try cluster.addNode())
            for (port, name, reason) in [
                (member.clusterPort, new.name, "use a member's client port"),
                (member.port, member.name, "node-name \(member.name) is"),
            ] {
                new.kill()
                try new.loseData()
                try new.start("--join", "127.0.0.1:\(port)", "--node-name", name)
                let isTold = eventually(within: .seconds(15)) {
                    new.log.split(separator: "\n").contains {
                        $0.contains("join-refused") && $0.contains(reason)
                    }
                }
                #expect(isTold, "\(new.log.suffix(1000))")
            }
        }

        @Test func `a founder does not need initial-cluster any more`() throws {
            let cluster = try TestCluster.running()
            let node = cluster.nodes[1]
            node.stop()
            try node.letJoin()
            try node.start()
            #expect(eventually(within: .seconds(10)) { try cluster.acceptsWrites(node) })
            cluster.nodes[0].kill()
            #expect(eventually(within: .seconds(15)) { try cluster.acceptsWrites(node) })
            for node in cluster.nodes { #expect(!node.log.contains("liveness-refused")) }
        }

        @Test func `removing a dead node that has the only copy of a group needs confirmation`()
            throws
        {
            let cluster = try TestCluster.running(directives: ["replication-factor 1"])
            let (holder, other) = (try #require(cluster.leader()), cluster.followers()[0])
            holder.kill()
            try #require(
                eventually(within: .seconds(10)) {
                    try tool("list", through: other).output.contains("down")
                })
            let refused = try tool("remove \(holder.name) --wait 1 </dev/null", through: other)
            #expect(refused.output.contains("nothing was removed: group 1 has no majority"))
        }

        @Test func `a leader that is forgotten under load logs it and stays out`() throws {
            let cluster = try TestCluster.running()
            let leader = try #require(cluster.leader())
            let rest = cluster.followers()
            let writing = writingClient(port: rest[0].port, prefix: "forget")
            usleep(300_000)
            let run = try tool("remove \(leader.name) --yes", through: rest[1])
            #expect(run.code == 0, "\(run.output)")
            #expect(settles(2, through: rest))
            usleep(300_000)
            let written = writing.stopAndJoin()
            #expect(written.count > 10)
            #expect(try missing(written, through: rest[1]) == [])
            let refusal = try leader.client().call("GET", "a").string ?? ""
            #expect(refusal.contains("was removed from the cluster"))
            #expect(leader.stop() == 0)
            try leader.start()
            #expect(
                eventually(within: .seconds(10)) {
                    try leader.client().call("GET", "a").string?.contains("removed") ?? false
                })
            #expect(try tool("list", through: rest[0]).output.contains(rest[1].name))
        }

        @Test func `a node that lost its directory rejoins by itself`() throws {
            let cluster = try TestCluster.running()
            let victim = try #require(cluster.followers().first)
            let others = cluster.nodes.filter { $0 !== victim }
            let writing = writingClient(port: others[0].port, prefix: "wipe")
            usleep(300_000)
            victim.kill()
            try FileManager.default.removeItem(at: victim.dataFolder)
            try FileManager.default.createDirectory(
                at: victim.dataFolder, withIntermediateDirectories: true)
            try victim.start()
            #expect(settles(3, through: cluster.nodes), "\(victim.log.suffix(3000))")
            let written = writing.stopAndJoin()
            #expect(written.count > 10)
            // It counts as a voter: with another node down, it completes the majority.
            others[1].kill()
            #expect(eventually(within: .seconds(15)) { try cluster.acceptsWrites(victim) })
            #expect(try missing(written, through: victim) == [])
            let moved = try tool("transfer-leader 1 \(victim.name)", through: victim)
            #expect(moved.code == 0, "\(moved.output)")
            #expect(cluster.isLeader(victim))
        }
    }
}
