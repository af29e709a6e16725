import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// `skein recover`: turns the last remaining directory into a cluster of one node.
    @Suite struct ClusterRecovery {
        private func recover(_ folder: URL, _ options: String = "") throws -> (
            code: Int32, output: String
        ) {
            let tool = Binary.tool
            return try shell("\(tool) recover \(options) \(folder.path)")
        }

        private func copy(_ folder: URL, to other: URL) throws {
            try FileManager.default.copyItem(at: folder, to: other)
        }

        private func contents(_ folder: URL) throws -> [String: Data] {
            var files: [String: Data] = [:]
            for name in try FileManager.default.contentsOfDirectory(atPath: folder.path)
            where name != "LOCK" && name != "reserve" {
                files[name] = try Data(contentsOf: folder.appending(path: name))
            }
            return files
        }

        /// Writes keys and waits until every node has them: most
        /// are in a snapshot, the last are only in the log.
        private func write(_ cluster: TestCluster) throws -> [String] {
            var keys: [String] = []
            for (number, node) in cluster.nodes.enumerated() {
                let client = try node.client()
                for key in (0..<200).map({ "k:\(number):\($0)" }) {
                    #expect(try client.call("SET", key, key) == .simple("OK"))
                    keys.append(key)
                }
                #expect(try !client.call("BGSAVE").isError)
            }
            let isSaved = eventually(within: .seconds(20)) {
                try cluster.nodes.allSatisfy { node in
                    try node.client().call("INFO", "persistence").string?
                        .contains("rdb_bgsave_in_progress:0") == true
                }
            }
            #expect(isSaved)
            let client = try cluster.nodes[0].client()
            for key in (0..<20).map({ "behind:\($0)" }) {
                #expect(try client.call("SET", key, key) == .simple("OK"))
                keys.append(key)
            }
            let isEven = eventually(within: .seconds(10)) {
                let ends = try cluster.nodes.map { node in
                    try node.client().call("INFO", "raft").string?
                        .split(separator: "\r\n").filter { $0.contains("applied") }
                        .map { $0.split(separator: ",").filter { $0.contains("applied") } }
                }
                return ends.allSatisfy { $0 == ends[0] }
            }
            #expect(isEven)
            usleep(500_000)
            return keys
        }

        private func serves(_ node: NodeProcess, _ keys: [String]) -> Bool {
            eventually(within: .seconds(15)) { try missing(keys, through: node) == [] }
        }

        @Test(arguments: [1, 4])
        func
            `the last of three directories becomes a cluster of one with all that was acknowledged`(
                groups: Int
            ) throws
        {
            let cluster = try TestCluster.running(
                directives: ["initial-groups \(groups)", "wal-max-size 16mb"])
            var keys = try write(cluster)
            let last = cluster.nodes[2]
            #expect(try recover(last.dataFolder).code == 2, "it is in use")
            for node in cluster.nodes { node.signal(SIGKILL) }
            for node in cluster.nodes { node.kill() }
            let old = cluster.nodes[..<2].map { $0.folder.appending(path: "kept") }
            for (node, kept) in zip(cluster.nodes, old) {
                try copy(node.dataFolder, to: kept)
                try FileManager.default.removeItem(at: node.dataFolder)
            }

            let before = try contents(last.dataFolder)
            let account = try recover(last.dataFolder)
            #expect(account.code == 0, "\(account.output)")
            for words in [
                "node n3 of a cluster of 3", "g1: last entry", "known to be committed up to",
                "possible data loss", "was not shut down", "nothing was changed",
            ] { #expect(account.output.contains(words), "\(words): \(account.output)") }
            #expect(try contents(last.dataFolder) == before)
            record("skein recover says", "\n\(account.output)")

            let done = try recover(last.dataFolder, "--force")
            #expect(done.code == 0 && done.output.contains("done: start"), "\(done.output)")
            // It does not start while its configuration lists the old members.
            try last.start()
            #expect(last.exitCode(within: .seconds(10)) == 1)
            #expect(last.log.contains("initial-cluster does not fit"))
            try last.letJoin()
            try last.start()
            #expect(serves(last, keys), "\(last.log.suffix(2000))")
            // Its commands must not be mistaken for commands of the old cluster's first node.
            #expect(last.log.contains("boot=16777217"))
            let raft = try last.client().call("INFO", "raft").string
            #expect(raft?.contains("raft_node_id:4\r\n") == true, "an id that no node has had")
            // The old cluster's snapshot is soon replaced by a new one.
            let isRenewed = eventually(within: .seconds(10)) {
                last.log.contains("snapshot-durable id=g1")
            }
            #expect(isRenewed)

            // The old members come back. They and the new cluster must ignore each other.
            for (node, kept) in zip(cluster.nodes, old) {
                try copy(kept, to: node.dataFolder)
                try node.start()
            }
            let here = try last.client()
            #expect(try here.call("SET", "new", "1") == .simple("OK"))
            #expect(
                eventually(within: .seconds(10)) {
                    try cluster.nodes[0].client().call("SET", "old", "1") == .simple("OK")
                })
            #expect(try cluster.nodes[1].client().call("GET", "new") == .null)
            #expect(try here.call("GET", "old") == .null)
            for node in cluster.nodes[..<2] { node.kill() }

            for round in 0..<300 {
                #expect(try here.call("SET", "after:\(round)", "after:\(round)") == .simple("OK"))
                keys.append("after:\(round)")
            }
            last.kill()
            try last.start()
            #expect(serves(last, keys), "\(last.log.suffix(2000))")
            #expect(last.stop() == 0)
            let again = try recover(last.dataFolder, "--force")
            #expect(again.code == 0 && again.output.contains("nothing to do"), "\(again.output)")
            let tool = Binary.tool
            let check = try shell("\(tool) check \(last.dataFolder.path)")
            #expect(check.code == 0, "\(check.output)")
        }

        /// Follows the page "The majority is lost for good", and then "Replacing a node".
        @Test func `a recovered cluster grows to three nodes, and each of them can be replaced`()
            throws
        {
            let cluster = try TestCluster.running()
            let last = cluster.nodes[2]
            let writer = try last.client()
            let keys = (0..<20).map { "k:\($0)" }
            for key in keys { #expect(try writer.call("SET", key, key) == .simple("OK")) }
            for node in cluster.nodes { node.kill() }
            let done = try recover(last.dataFolder, "--force")
            #expect(done.output.contains("join yes"), "\(done.output)")
            for node in cluster.nodes {
                try node.letJoin()
                if node !== last { try node.loseData() }
                try node.start()
            }
            #expect(serves(last, keys), "\(last.log.suffix(2000))")
            for node in cluster.nodes[..<2] { try last.add(node) }

            let port = last.port
            last.kill()
            try last.loseData()
            try last.start()
            var replies: Set<String> = []
            let isBack = eventually(within: .seconds(20)) {
                let reply = try RESPClient(port: port).call("GET", keys[0])
                replies.insert(reply.string ?? "nothing")
                return reply == .text(keys[0])
            }
            #expect(isBack, "\(last.log.suffix(2000))")
            // Clients never saw an empty database.
            #expect(!replies.contains("nothing"), "\(replies)")
            #expect(try missing(keys, through: last) == [])
        }

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `three directories of five become one cluster, and stay as they are`() throws {
            let cluster = try TestCluster.running(
                nodes: 5, directives: ["initial-groups 5", "replication-factor 3"])
            let client = try cluster.nodes[2].client()
            let keys = (0..<400).map { "k:\($0)" }
            for (number, key) in keys.enumerated() {
                #expect(try client.call("SET", key, key) == .simple("OK"))
                if number == 100 { #expect(try !client.call("SKEIN.SPLIT", "1").isError) }
                // From now on, one of the last three nodes has whatever is acknowledged.
                if number == 200 { cluster.nodes[0].kill() }
                if number == 300 { #expect(try !cluster.nodes[3].client().call("BGSAVE").isError) }
            }
            // Its entries are copied in several batches.
            let large = String(repeating: "x", count: 10 << 20)
            #expect(try client.call("SET", "large", large) == .simple("OK"))
            for node in cluster.nodes { node.signal(SIGKILL) }
            for node in cluster.nodes { node.kill() }
            let (new, left) = (cluster.nodes[0], cluster.nodes[2...].map(\.dataFolder))
            let before = try left.map(contents)
            func merge(_ options: String = "") throws -> (code: Int32, output: String) {
                let others = left.dropLast().map(\.path).joined(separator: " ")
                return try recover(
                    left[2], "\(options) --node-name n1 --into \(new.dataFolder.path) \(others)")
            }

            let alone = try recover(left[0])
            #expect(alone.code == 1 && alone.output.contains("--into"), "\(alone.output)")
            #expect(try merge("--force").code == 2, "the new directory is not empty")
            try new.loseData()
            let account = try merge()
            #expect(
                account.code == 0 && account.output.contains("missing: n1, n2"), "\(account.output)"
            )
            #expect(try contents(new.dataFolder).isEmpty)
            record("skein recover --into says", "\n\(account.output)")
            let done = try merge("--force")
            #expect(done.code == 0 && done.output.contains("done: start"), "\(done.output)")
            #expect(try left.map(contents) == before)
            let check = try shell("\(Binary.tool) check \(new.dataFolder.path)")
            #expect(check.code == 0, "\(check.output)")

            try new.letJoin()
            try new.start()
            #expect(serves(new, keys), "\(new.log.suffix(2000))")
            #expect(try new.client().call("STRLEN", "large") == .integer(10 << 20))
            #expect(try new.client().call("DBSIZE") == .integer(keys.count + 1))
        }

        @Test func `an interrupted recovery can be repeated, and the node can take another name`()
            throws
        {
            let cluster = try TestCluster.running()
            let keys = try write(cluster)
            for node in cluster.nodes { node.kill() }
            let last = cluster.nodes[1]
            let before = try contents(last.dataFolder)
            #expect(try recover(last.dataFolder, "--force").code == 0)
            // The power failed before the new segment was
            // synced, so that only half of it is on disk.
            let after = try contents(last.dataFolder)
            let segments = after.keys.filter { $0.hasPrefix("wal-0") && before[$0] != after[$0] }
            #expect(!segments.isEmpty)
            for (name, bytes) in after where before[name] != bytes {
                let file = last.dataFolder.appending(path: name)
                if let old = before[name] {
                    try old.write(to: file)
                } else {
                    try FileManager.default.removeItem(at: file)
                }
            }
            let torn = try #require(segments.min())
            try after[torn]?.prefix(700).write(to: last.dataFolder.appending(path: torn))
            let second = try recover(last.dataFolder, "--force --node-name phoenix")
            #expect(
                second.code == 0 && second.output.contains("only phoenix,"), "\(second.output)")
            try last.letJoin(as: "phoenix")
            try last.start()
            #expect(serves(last, keys), "\(last.log.suffix(2000))")
        }

        @Test func `a damaged log is truncated, and a damaged snapshot replaced from the log`()
            throws
        {
            let cluster = try TestCluster.running()
            let keys = try write(cluster)
            for node in cluster.nodes { node.kill() }
            let last = cluster.nodes[0]
            let kept = last.folder.appending(path: "kept")
            try copy(last.dataFolder, to: kept)
            let files = try FileManager.default.contentsOfDirectory(atPath: last.dataFolder.path)
            for name in files where name.hasSuffix(".snap") {
                let file = last.dataFolder.appending(path: name)
                var bytes = try Data(contentsOf: file)
                bytes[bytes.count / 2] ^= 1
                try bytes.write(to: file)
            }
            let snapshots = try recover(last.dataFolder, "--force")
            #expect(
                snapshots.code == 0 && snapshots.output.contains("is discarded"),
                "\(snapshots.output)")
            try last.letJoin()
            try last.start()
            #expect(serves(last, keys), "\(last.log.suffix(2000))")
            last.kill()

            let log = kept.appending(
                path: try #require(files.filter { $0.hasPrefix("wal-0") }.min()))
            var bytes = try Data(contentsOf: log)
            bytes[3000] ^= 1
            try bytes.write(to: log)
            let damaged = try contents(kept)
            let account = try recover(kept)
            for words in ["is damaged at offset", "lost with it: g1", "nothing was changed"] {
                #expect(account.output.contains(words), "\(words): \(account.output)")
            }
            #expect(try contents(kept) == damaged)
            let done = try recover(kept, "--force")
            #expect(done.code == 0 && done.output.contains("done: start"), "\(done.output)")
            try FileManager.default.removeItem(at: last.dataFolder)
            try copy(kept, to: last.dataFolder)
            try last.start()
            // The contents of snapshots are there; what the tool reported as lost is missing.
            let isServing = eventually(within: .seconds(15)) {
                try last.client().call("SET", "new", "1") == .simple("OK")
            }
            #expect(isServing, "\(last.log.suffix(2000))")
        }
    }
}
