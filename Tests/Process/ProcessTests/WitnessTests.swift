import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// `witness yes`, as docs/operating/scaling.md describes it.
    @Suite struct Witnesses {
        private let tool = URL(filePath: Binary.path).deletingLastPathComponent()
            .appending(path: "skein").path

        @Test func `the tools protect the last up-to-date node, and let a stale one be replaced`()
            throws
        {
            let cluster = try TestCluster(directives: ["replication-factor 3"])
            let (first, second, witness) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try witness.start(
                "--witness", "yes", "--wal-max-size", "16mb", "--wal-growth-percentage", "0")
            try cluster.start()
            second.kill()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(first) })
            let (client, value) = (try first.client(), String(repeating: "v", count: 1 << 20))
            try #require(
                eventually(within: .seconds(60)) {
                    _ = try client.call("SET", "key", value)
                    return witness.log.contains("witness-log-full")
                })
            first.kill()
            try second.start()
            try #require(
                eventually(within: .seconds(20)) {
                    try shell("\(tool) status --port \(second.port)").output
                        .contains("no up-to-date data node")
                })
            // Every attempt must be refused. Until n2 has connected to the witness, the reason is a missing majority.
            let namesOnlyCopy = eventually(within: .seconds(20)) {
                let attempt = try shell("\(tool) node remove n1 -p \(second.port) 2>&1 </dev/null")
                #expect(attempt.code == 1 && attempt.output.contains("nothing was removed"))
                return attempt.output.contains("n1 may have the only copy")
            }
            #expect(namesOnlyCopy)

            // As if its volume were not mounted.
            let volume = first.folder.appending(path: "volume")
            try FileManager.default.moveItem(at: first.dataFolder, to: volume)
            try FileManager.default.createDirectory(
                at: first.dataFolder, withIntermediateDirectories: true)
            try first.start()
            try #require(
                eventually(within: .seconds(20)) {
                    try shell("\(tool) status --port \(second.port)").output
                        .contains("n1 is running with another data directory")
                })
            let added = try shell(
                "\(tool) node add 127.0.0.1:\(first.port) --cluster-port \(first.clusterPort) --wait 2 -p \(second.port) 2>&1"
            )
            #expect(added.code != 0 && added.output.contains("is not a member"), "\(added.output)")
            first.kill()
            try FileManager.default.removeItem(at: first.dataFolder)
            try FileManager.default.moveItem(at: volume, to: first.dataFolder)

            try first.start()
            try #require(try shell("\(tool) status --wait --timeout 60 -p \(first.port)").code == 0)
            second.kill()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(first) })
            try first.add(try cluster.addNode())
            let removed = try shell("\(tool) node remove n2 --port \(first.port) 2>&1 </dev/null")
            #expect(removed.code == 0, "\(removed.output)")
        }

        @Test(arguments: [0, 2])
        func `a replaced node serves again when its data directory returns`(position: Int) throws {
            let cluster = try TestCluster(directives: ["replication-factor 3"])
            let (old, other) = (cluster.nodes[position], cluster.nodes[2 - position])
            let witness = cluster.nodes[1]
            try witness.start("--witness", "yes")
            try cluster.start()
            func status() throws -> String { try shell("\(tool) status -p \(witness.port)").output }
            func witnessLogs(_ event: String) -> Bool {
                eventually(within: .seconds(20)) { witness.log.contains(event) }
            }
            let empty = old.folder.appending(path: "empty")
            try FileManager.default.createDirectory(at: empty, withIntermediateDirectories: true)

            // The new node is added while it is frozen, so it never catches up, and the group keeps the old one.
            old.kill()
            other.kill()
            try old.start("--dir", empty.path)
            try #require(witnessLogs("replacement-deferred"))
            old.signal(SIGSTOP)
            try other.start()
            try #require(witnessLogs("node-added"))
            old.kill()
            try #require(
                eventually(within: .seconds(20)) {
                    try other.client().call("SET", "key", "value").string == "OK"
                })
            other.kill()
            try #require(
                eventually(within: .seconds(20)) {
                    try status().contains("start \(old.name) with that directory")
                })

            try old.start()
            try #require(eventually(within: .seconds(30)) { try cluster.acceptsWrites(old) })
            // Dials to the new node's address must not disturb the links.
            let mark = witness.log.count
            for _ in 0..<40 {
                try #require(try witness.client().call("GET", "key").string == "value")
                usleep(100_000)
            }
            #expect(!witness.log.dropFirst(mark).contains("peer-connected"))
            #expect(try status().contains("running with its former data directory"))

            try other.start()
            try #require(eventually(within: .seconds(20)) { try cluster.acceptsWrites(other) })
            old.kill()
            try old.start("--dir", empty.path)
            #expect(try shell("\(tool) status --wait --timeout 60 -p \(other.port)").code == 0)
            #expect(try old.client().call("GET", "key").string == "value")
        }

        @Test func `a witness passes on a write, and is never taken for a node with keys`() throws {
            let cluster = try TestCluster()
            let (first, second, witness) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try witness.start("--witness", "yes")
            try cluster.start()
            second.kill()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(witness) })
            #expect(try witness.client().call("SET", "key", "value").string == "OK")
            first.kill()
            try second.start()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(second) })
            #expect(try second.client().call("GET", "key").string == "value")

            let info = try #require(try witness.client().call("INFO").string)
            #expect(info.contains("raft_witness:1") && !info.contains("db0:"))
            let list = try shell("\(tool) node list --port \(second.port)").output
            #expect(list.contains("member,witness"), "\(list)")
            let backups = witness.folder.appending(path: "backups").path
            let backup = try shell("\(tool) backup \(backups) --port \(witness.port) 2>&1")
            #expect(backup.code == 0 && backup.output.contains("1 key"), "\(backup.output)")

            witness.kill()
            let recovery = try shell("\(tool) recover --force \(witness.dataFolder.path) 2>&1")
            #expect(recovery.code != 0 && recovery.output.contains("is a witness"))
            let plan = try shell("\(tool) recover \(first.dataFolder.path) 2>&1")
            #expect(plan.output.contains("a witness (n3) may still have"), "\(plan.output)")
            for (node, made, now) in [(witness, "yes", "no"), (first, "no", "yes")] {
                try node.start("--witness", now)
                #expect(node.exitCode(within: .seconds(10)) ?? 0 != 0)
                #expect(node.log.contains("was made with 'witness \(made)'"))
            }
        }
    }
}
