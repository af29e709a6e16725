import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// Procedures from `docs/operating/operations.md` that no
    /// other suite covers, as an operator performs them.
    @Suite struct Operations {
        private func tool(_ arguments: String) throws -> (code: Int32, output: String) {
            try shell("'\(Binary.tool)' \(arguments) 2>&1")
        }

        /// Whether `skein node list` shows this many members, all of them connected and up to date,
        /// but for the entries of a client that is writing now.
        private func isWell(_ count: Int, through node: NodeProcess) throws -> Bool {
            let rows = try tool("node list --host 127.0.0.1:\(node.port)").output
                .split(separator: "\n").dropFirst().map { $0.split(separator: " ") }
            return rows.count == count
                && rows.allSatisfy { row in
                    row.count == 9 && row[3] == "member" && row[4] != "down"
                        && (Int(row[7]) ?? .max) <= 2
                }
        }

        private func becomesWell(_ count: Int = 3, through node: NodeProcess) -> Bool {
            eventually(within: .seconds(20), every: .milliseconds(100)) {
                try isWell(count, through: node)
            }
        }

        @Test func `nodes are restarted one by one, then all are stopped and started again`() throws
        {
            let cluster = try TestCluster.running()
            #expect(becomesWell(through: cluster.nodes[0]))
            for (number, node) in cluster.nodes.enumerated() {
                let other = cluster.nodes[(number + 1) % 3]
                let counting = countingClient(port: other.port, key: "counter:\(number)")
                #expect(node.stop() == 0, "\(node.log.suffix(1000))")
                try node.start()
                let status = try tool("status --wait --timeout 60 --port \(node.port)")
                #expect(status.code == 0, "\(status.output)\n\(node.log.suffix(1000))")
                let history = counting.stopAndJoin()
                #expect(history.errors == [] && history.surprises == [])
                #expect(history.acknowledged > 0)
            }

            for node in cluster.nodes { #expect(node.stop() == 0) }
            let first = cluster.nodes[2]
            try first.start()
            let isTold = eventually(within: .seconds(10)) {
                first.log.contains("there is no leader without a majority")
            }
            #expect(isTold, "\(first.log.suffix(1000))")
            #expect(first.log.contains("n1 at 127.0.0.1"))
            try cluster.start()
            for number in 0..<3 {
                let counter = try first.client().call("GET", "counter:\(number)").string
                #expect(Int(counter ?? "") ?? 0 > 0)
            }
        }

        @Test func `a node moves to another machine, and the old machine joins as a new node`()
            throws
        {
            let cluster = try TestCluster.running()
            let (member, old) = (cluster.nodes[0], cluster.nodes[2])
            let new = try cluster.addNode()
            try member.add(new)
            let removed = try tool("node remove n3 --yes --host 127.0.0.1:\(member.port)")
            #expect(removed.code == 0, "\(removed.output)")
            #expect(becomesWell(through: member))

            // With its old directory it is refused, and the command reports the reason at once.
            let add =
                "node add 127.0.0.1:\(old.port) --cluster-port \(old.clusterPort) --host 127.0.0.1:\(member.port)"
            old.stop()
            try old.letJoin()
            try old.start()
            let begun = ContinuousClock.now
            let refused = try tool(add)
            #expect(refused.code == 1 && refused.output.contains("empty it"), "\(refused.output)")
            #expect(ContinuousClock.now - begun < .seconds(5) * Binary.slowdown)
            old.stop()
            try old.loseData()
            try old.start()
            let added = try tool(add)
            #expect(added.code == 0, "\(added.output)")
            #expect(becomesWell(4, through: old))
        }

        @Test func `a single node grows to three while it serves, and never founds again`() throws {
            let cluster = try TestCluster.running(nodes: 1)
            let founder = cluster.nodes[0]
            let client = try founder.client()
            #expect(try client.call("SET", "a", "1") == .simple("OK"))
            let others = [try cluster.addNode(through: founder), try cluster.addNode()]
            try founder.add(others[1])
            #expect(becomesWell(through: others[0]), "\(founder.log.suffix(1000))")
            #expect(try client.call("GET", "a") == .text("1"))
            close(try connectedSocket(port: founder.clusterPort))
            founder.kill()
            try founder.loseData()
            try founder.start()
            #expect(becomesWell(through: others[0]), "\(founder.log.suffix(1000))")
            #expect(try founder.client().call("GET", "a") == .text("1"))
        }

        @Test func `a node that has joined starts without --join, and never founds a cluster`()
            throws
        {
            let cluster = try TestCluster.running()
            let member = cluster.nodes[0]
            #expect(try member.client().call("SET", "a", "1") == .simple("OK"))
            let node = try cluster.addNode(through: member)
            #expect(becomesWell(4, through: member))
            node.stop()
            // As if it had been given on the command line.
            try mustRun("sed -i '/^join /d' '\(node.configuration.path)'")
            #expect(
                try shell("'\(Binary.path)' '\(node.configuration.path)' --check-config").code == 0)
            for losesData in [false, true] {
                if losesData { try node.loseData() }
                try node.start()
                let serves = eventually(within: .seconds(30)) {
                    try node.client().call("GET", "a") == .text("1")
                }
                #expect(serves, "\(node.log.suffix(1000))")
                node.stop()
            }
        }

        @Test func `a node that joins by its command line records that at once`() throws {
            let cluster = try TestCluster.running()
            let node = try cluster.addNode()
            node.stop()
            try mustRun("sed -i '/^join /d' '\(node.configuration.path)'")
            try node.start("--join", "127.0.0.1:\(cluster.nodes[0].port)")
            let isRecorded = eventually(within: .seconds(30)) {
                try String(contentsOf: node.configuration, encoding: .utf8).contains("\njoin yes\n")
            }
            #expect(isRecorded, "\(node.log.suffix(1000))")
        }

        @Test func `a group that was split off and has no snapshot yet is no damage`() throws {
            let cluster = try TestCluster.running(nodes: 1)
            let node = cluster.nodes[0]
            // The slot of foo is 12182.
            #expect(try node.client().call("SET", "foo", "1") == .simple("OK"))
            #expect(try tool("group split 1 --port \(node.port)").code == 0)
            node.kill()
            let files = FileManager.default
            for name in try files.contentsOfDirectory(atPath: node.dataFolder.path)
            where name.hasSuffix(".snap") {
                try files.removeItem(at: node.dataFolder.appending(path: name))
            }
            let check = try tool("check '\(node.dataFolder.path)'")
            #expect(check.code == 0 && check.output.contains("g2: "), "\(check.output)")
            try cluster.start()
            #expect(try node.client().call("GET", "foo") == .text("1"))
        }

        @Test func `'skein check' and 'skein recover' refuse a directory without node data`() throws
        {
            let folder = TestFolder()
            let wrong = folder.url.appending(path: "wrong")
            try FileManager.default.createDirectory(at: wrong, withIntermediateDirectories: true)
            try Data("x".utf8).write(to: wrong.appending(path: "notes.txt"))
            for path in [wrong.path, folder.url.path] {
                for verb in ["check", "check --repair", "recover", "recover --force"] {
                    let result = try tool("\(verb) '\(path)'")
                    #expect(result.code == 2, "\(verb): \(result.output)")
                    #expect(result.output.contains("no Skein data here"), "\(result.output)")
                }
            }
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: wrong.path) == ["notes.txt"])
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: folder.url.path) == ["wrong"])
        }
    }
}
