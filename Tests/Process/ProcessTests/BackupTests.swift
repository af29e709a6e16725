import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// `skein backup`, `skein backup verify` and `skein restore`, as docs/operating/full-backups.md describes them.
    @Suite struct Backups {
        private let folder = TestFolder()
        private var backups: URL { folder.url.appending(path: "backups") }

        private static let tool = URL(filePath: Binary.path).deletingLastPathComponent()
            .appending(path: "skein").path

        private func skein(_ arguments: String) throws -> (code: Int32, output: String) {
            try shell("\(Self.tool) \(arguments) 2>&1")
        }

        private func backUp(_ node: NodeProcess, _ options: String = "") throws -> (
            code: Int32, output: String
        ) { try skein("backup \(backups.path) --port \(node.port) \(options)") }

        /// Everything with the name of a backup, including interrupted ones.
        private var taken: [URL] {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: backups.path)) ?? []
            return names.filter { $0.hasPrefix("2") }.sorted().map { backups.appending(path: $0) }
        }

        private var leftovers: [String] {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: backups.path)) ?? []
            return names.filter { !$0.hasPrefix("2") && $0 != "LOCK" }
        }

        /// Keys of every type in three databases, with and without an expiry.
        private func fill(_ node: NodeProcess) throws {
            let client = try node.client()
            for database in [0, 3, 15] {
                try client.call("SELECT", "\(database)")
                for number in 0..<40 {
                    let tag = "\(database):\(number)"
                    try client.call(
                        "SET", "fix:s\(tag)", String(repeating: "x", count: number * 50))
                    try client.call("SET", "fix:i\(tag)", "\(number)", "PX", "86400000")
                    try client.call("RPUSH", "fix:l\(tag)", "a", "b", "\(number)")
                    try client.call("SADD", "fix:t\(tag)", "1", "2", "\(number)")
                    try client.call("HSET", "fix:h\(tag)", "field", tag, "other", "2")
                    try client.call("ZADD", "fix:z\(tag)", "1.5", "one", "\(number)", "two")
                }
                try client.call("SET", "fix:short\(database)", "gone", "PX", "1500")
            }
        }

        /// Every key below `fix:` as clients see it, with its expiry time.
        private func content(of node: NodeProcess) throws -> [String: String] {
            let client = try node.client()
            var found: [String: String] = [:]
            for database in 0..<16 {
                try client.call("SELECT", "\(database)")
                guard case .array(let keys) = try client.call("KEYS", "fix:*") else { continue }
                for key in keys.compactMap(\.string) {
                    let value =
                        switch try client.call("TYPE", key).string {
                        case "string": try client.call("GET", key)
                        case "list": try client.call("LRANGE", key, "0", "-1")
                        case "set": try client.call("SMEMBERS", key)
                        case "hash": try client.call("HGETALL", key)
                        default: try client.call("ZRANGE", key, "0", "-1", "WITHSCORES")
                        }
                    let end = try client.call("PEXPIRETIME", key)
                    found["\(database) \(key)"] = "\(value) \(end)"
                }
            }
            return found
        }

        /// Restores the newest backup on one node and adds
        /// the other nodes with the commands that it prints.
        private func restore(_ cluster: TestCluster, _ options: String = "") throws {
            let first = cluster.nodes[0]
            let done = try skein(
                "restore \(backups.path) --config \(first.configuration.path) \(options)")
            #expect(done.code == 0, "\(done.output)")
            for node in cluster.nodes { try node.start() }
            let isUp = eventually(within: .seconds(20)) { try cluster.acceptsWrites(first) }
            #expect(isUp, "\(first.log.suffix(3000))")
            let commands = done.output.split(separator: "\n").filter {
                $0.hasPrefix("  skein node add")
            }
            #expect(commands.count == cluster.nodes.count - 1, "\(done.output)")
            for (command, node) in zip(commands, cluster.nodes.dropFirst()) {
                // The commands assume that a cluster port is the
                // client port plus 10000, which is not so here.
                let words = command.split(separator: " ").dropFirst().map(String.init)
                let fitting = words.map {
                    $0.hasPrefix("127.") && $0.contains(":") ? "127.0.0.1:\(node.port)" : $0
                }
                let added = try skein(fitting.joined(separator: " "))
                #expect(added.code == 0, "\(added.output) \(node.log.suffix(2000))")
            }
        }

        @Test(arguments: [(groups: 1, nodes: 1), (groups: 4, nodes: 3)])
        func `a backup taken under load is restored to a cluster of another size`(
            groups: Int, nodes: Int
        ) throws {
            let old = try TestCluster.running(
                directives: ["initial-groups \(groups)", "wal-max-size 16mb"])
            try fill(old.nodes[0])
            if groups > 1 {
                // Then the groups' ids are not in the order of their slots.
                #expect(try skein("group split 1 --port \(old.nodes[0].port)").code == 0)
            }
            let client = try old.nodes[1].client()
            let session = try #require(try client.call("SKEIN.SESSION", "OPEN").string)
            #expect(try client.call("SKEIN.ONCE", session, "1", "INCR", "once") == .integer(1))
            let before = writingClient(port: old.nodes[0].port, prefix: "before")
            usleep(300_000)
            let known = before.stopAndJoin()
            #expect(!known.isEmpty)
            let during = (0..<3).map {
                writingClient(port: old.nodes[$0].port, prefix: "during\($0)")
            }
            let backup = try backUp(old.nodes[2])
            #expect(backup.code == 0, "\(backup.output)")
            record("skein backup says", backup.output)
            let written = during.map { $0.stopAndJoin() }
            let verified = try skein("backup verify \(backups.path)")
            #expect(verified.code == 0 && verified.output.contains("intact"), "\(verified.output)")
            #expect(leftovers == [])
            #expect(try client.call("SKEIN.ONCE", session, "2", "INCR", "once") == .integer(2))
            #expect(
                eventually(within: .seconds(5), every: .milliseconds(200)) {
                    try content(of: old.nodes[0]).count == 3 * 40 * 6
                })
            let expected = try content(of: old.nodes[0])

            // The old cluster keeps running; the two must not interfere.
            let new = try TestCluster(nodes: nodes, directives: ["wal-max-size 16mb"])
            try restore(new)
            for node in new.nodes {
                #expect(try content(of: node) == expected)
                #expect(try missing(known, through: node) == [])
            }
            // Keys were written during the backup: it has each
            // client's keys up to some point.
            let here = try new.nodes[0].client()
            for keys in written {
                let found = try keys.map { try here.call("EXISTS", $0) == .integer(1) }
                let end = found.firstIndex(of: false) ?? found.endIndex
                #expect(!found[end...].contains(true))
            }
            // The backup has the first request, so it is not executed again; the next request is.
            #expect(try here.call("SKEIN.ONCE", session, "1", "INCR", "once") == .integer(1))
            #expect(try here.call("GET", "once") == .text("1"))
            #expect(try here.call("SKEIN.ONCE", session, "2", "INCR", "once") == .integer(2))
            #expect(try here.call("SKEIN.SESSION", "OPEN").string != session)

            let after = new.nodes.enumerated().map {
                writingClient(port: $1.port, prefix: "after\($0)")
            }
            usleep(500_000)
            let later = after.map { $0.stopAndJoin() }
            #expect(later.allSatisfy { $0.count > 10 })
            #expect(try old.nodes[0].client().call("EXISTS", "after0:0") == .integer(0))
            for node in new.nodes { node.kill() }
            try new.start()
            for keys in later + [known] {
                #expect(try missing(keys, through: new.nodes[nodes - 1]) == [])
            }
            #expect(new.nodes[0].stop() == 0)
            let check = try skein("check \(new.nodes[0].dataFolder.path)")
            #expect(check.code == 0, "\(check.output)")
        }

        @Test(
            .enabled(if: runsSlowTests, "slow"),
            arguments: [
                (from: 4, to: 1, nodes: 1), (from: 1, to: 5, nodes: 1), (from: 3, to: 2, nodes: 3),
            ])
        func `a backup is divided into another number of groups`(from: Int, to: Int, nodes: Int)
            throws
        {
            let old = try TestCluster.running(nodes: 1, directives: ["initial-groups \(from)"])
            try fill(old.nodes[0])
            if from > 1 {
                // Then the groups' ids are not in the order of their slots.
                #expect(try skein("group split 1 --port \(old.nodes[0].port)").code == 0)
            }
            let client = try old.nodes[0].client()
            let digest = try #require(try client.call("SCRIPT", "LOAD", "return 7").string)
            let library =
                "#!lua name=lib\nredis.register_function('eight', function() return 8 end)"
            #expect(try client.call("FUNCTION", "LOAD", library).string == "lib")
            #expect(try client.call("CONFIG", "SET", "split-load", "777") == .simple("OK"))
            #expect(try client.call("ACL", "SETUSER", "ann", "on", ">secret") == .simple("OK"))
            let session = try #require(try client.call("SKEIN.SESSION", "OPEN").string)
            func countOnce(_ client: RESPClient) throws {
                for number in 1...20 {
                    let reply = try client.call(
                        "SKEIN.ONCE", session, "\(number)", "INCR", "once\(number)")
                    #expect(reply == .integer(1))
                    #expect(try client.call("GET", "once\(number)") == .text("1"))
                }
            }
            try countOnce(client)
            #expect(
                eventually(within: .seconds(5), every: .milliseconds(200)) {
                    try content(of: old.nodes[0]).count == 3 * 40 * 6
                })
            let expected = try content(of: old.nodes[0])
            #expect(try backUp(old.nodes[0]).code == 0)

            let new = try TestCluster(nodes: nodes)
            let refused = try skein(
                "restore \(backups.path) --config \(new.nodes[0].configuration.path) --groups 129")
            #expect(refused.code != 0 && refused.output.contains("1 to 128"), "\(refused.output)")
            try restore(new, "--groups \(to)")
            for node in new.nodes { #expect(try content(of: node) == expected) }
            let here = try new.nodes[0].client()
            guard case .array(let groups) = try here.call("SKEIN.GROUPS") else {
                Issue.record("SKEIN.GROUPS lists nothing")
                return
            }
            #expect(groups.count == to)
            try countOnce(here)
            for number in 1...20 {
                #expect(try here.call("EVALSHA", digest, "1", "once\(number)") == .integer(7))
                #expect(try here.call("FCALL", "eight", "1", "once\(number)") == .integer(8))
            }
            #expect(
                try here.call("CONFIG", "GET", "split-load")
                    == .array([.text("split-load"), .text("777")]))
            #expect(try new.nodes[0].client().call("AUTH", "ann", "secret") == .simple("OK"))
            #expect(try here.call("MSET", "a", "1", "b", "2") == .simple("OK"))
            for node in new.nodes { node.kill() }
            try new.start()
            #expect(try content(of: new.nodes[nodes - 1]) == expected)
            #expect(try new.nodes[0].client().call("GET", "b") == .text("2"))
        }

        @Test func `a backup has each cross-group command whole or not at all`() throws {
            let old = try TestCluster.running(directives: [
                "initial-groups 8", "replication-factor 2",
            ])
            let keys = (0..<3).map { writer in (0..<16).map { "whole:\(writer):\($0)" } }
            let writers = zip(old.nodes.map(\.port), keys).map { port, keys in
                Background { isStopping -> Bool in
                    guard let client = try? RESPClient(port: port) else { return false }
                    for round in 1... {
                        let command = ["MSET"] + keys.flatMap { [$0, "\(round)"] }
                        guard
                            (try? client.call(bytes: command.map { Array($0.utf8) }))
                                == .simple("OK")
                        else { return false }
                        if isStopping() { break }
                    }
                    return true
                }
            }
            let client = try old.nodes[0].client()
            #expect(
                eventually(within: .seconds(10)) {
                    try client.call("EXISTS", keys[0][0], keys[1][0], keys[2][0]) == .integer(3)
                })
            let backup = try backUp(old.nodes[0])
            #expect(backup.code == 0, "\(backup.output)")
            #expect(writers.map { $0.stopAndJoin() } == [true, true, true], "a write failed")
            // The cluster resolves prepared writes in the first case, and the restore in the second.
            for options in ["", "--groups 2"] {
                let new = try TestCluster(nodes: 1)
                try restore(new, options)
                let restored = try new.nodes[0].client()
                for own in keys {
                    let values = try own.map { try restored.call("GET", $0).string }
                    #expect(Set(values).count == 1 && values[0] != nil, "\(options) \(values)")
                }
            }
        }

        @Test func `any damaged byte is found, and a damaged backup is not restored`() throws {
            let cluster = try TestCluster.running(nodes: 1, directives: ["initial-groups 2"])
            try fill(cluster.nodes[0])
            #expect(try backUp(cluster.nodes[0]).code == 0)
            let backup = try #require(taken.first)
            let new = try TestCluster(nodes: 1)
            let names = try FileManager.default.contentsOfDirectory(atPath: backup.path)
            #expect(names.count == 4, "\(names)")
            for name in names {
                let file = backup.appending(path: name)
                let whole = try Data(contentsOf: file)
                let places = [0, whole.count - 1] + (0..<8).map { _ in .random(in: whole.indices) }
                for place in places {
                    var bytes = whole
                    bytes[place] ^= 1 << UInt8.random(in: 0..<8)
                    try bytes.write(to: file)
                    let found = try skein("backup verify \(backups.path)")
                    #expect(found.code == 1, "\(name) at \(place): \(found.output)")
                }
                let restored = try skein(
                    "restore \(backups.path) --config \(new.nodes[0].configuration.path)")
                #expect(restored.code == 1, "\(restored.output)")
                for rest in [whole.prefix(whole.count / 2), whole + [0]] {
                    try rest.write(to: file)
                    #expect(try skein("backup verify \(backup.path)").code == 1, "\(name)")
                }
                try FileManager.default.removeItem(at: file)
                #expect(try skein("backup verify \(backup.path)").code != 0, "\(name)")
                try whole.write(to: file)
            }
            #expect(try skein("backup verify \(backups.path)").code == 0)
            let left = try FileManager.default.contentsOfDirectory(
                atPath: new.nodes[0].dataFolder.path)
            #expect(left == [])
            #expect(try skein("backup verify \(folder.url.path)/nowhere").code == 2)
        }

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `an interrupted backup never looks like a complete one`() throws {
            let cluster = try TestCluster.running()
            try fill(cluster.nodes[0])
            let writing = writingClient(port: cluster.nodes[0].port, prefix: "load")
            let start = ContinuousClock.now
            #expect(try backUp(cluster.nodes[0]).code == 0)
            let usual = milliseconds(ContinuousClock.now - start)
            var interrupted = 0
            for round in 0..<20 {
                let seconds = usual / 1000 * Double(round + 1) / 18
                let run = try shell(
                    "timeout -s KILL \(seconds) \(Self.tool) backup \(backups.path) --port \(cluster.nodes[round % 3].port) 2>&1"
                )
                if run.code != 0 { interrupted += 1 }
                for backup in taken {
                    let verified = try skein("backup verify \(backup.path)")
                    #expect(verified.code == 0, "\(verified.output)")
                }
            }
            #expect(interrupted > 5)
            record("backups that were killed, of 20", "\(interrupted)")
            let last = try backUp(cluster.nodes[0], "--keep 2")
            #expect(last.code == 0, "\(last.output)")
            #expect(taken.count <= 2 && leftovers == [], "\(taken) \(leftovers)")
            #expect(writing.stopAndJoin().count > 10)
        }

        @Test(.enabled(if: runsSlowTests, "slow"))
        func `a backup continues from another node when its source dies`() throws {
            let cluster = try TestCluster.running()
            let leader = try #require(cluster.leader())
            let keys = try load(leader, megabytes: 30)
            let path = backups.path
            let port = leader.port
            let running = Background { _ in
                try? shell("\(Self.tool) backup \(path) --port \(port) 2>&1")
            }
            var source: NodeProcess?
            #expect(
                eventually(within: .seconds(20), every: .milliseconds(1)) {
                    source = cluster.nodes.first { $0.log.contains("snapshot-begin id=g1") }
                    return source != nil
                })
            #expect(source !== leader, "a follower has less to do")
            source?.kill()
            let done = try #require(running.join())
            #expect(done.code == 0 && done.output.contains("continuing with"), "\(done.output)")
            for node in cluster.nodes { node.kill() }
            let new = try TestCluster(nodes: 1)
            try restore(new)
            #expect(try missing(keys, through: new.nodes[0]) == [])
        }

        /// Writes random values, which do not compress, under
        /// keys that hold their own names. Returns the keys.
        private func load(_ node: NodeProcess, megabytes: Int) throws -> [String] {
            let client = try node.client()
            for number in 0..<megabytes * 4 {
                let bytes = (0..<32768).flatMap { _ in
                    withUnsafeBytes(of: UInt64.random(in: 0...UInt64.max)) { Array($0) }
                }
                let command = ["SET", "big:\(number)"].map { Array($0.utf8) } + [bytes]
                #expect(try client.call(bytes: command) == .simple("OK"))
            }
            let keys = (0..<100).map { "k\($0)" }
            for key in keys { #expect(try client.call("SET", key, key) == .simple("OK")) }
            return keys
        }

        @Test func `a slow copy completes although newer snapshots replace its own`() throws {
            let cluster = try TestCluster.running(nodes: 1)
            let node = cluster.nodes[0]
            _ = try load(node, megabytes: 2)
            let client = try node.client()
            guard case .array(let state) = try client.call("SKEIN.SNAPSHOT", "TAKE", "1"),
                case .integer(let wanted) = state[1]
            else { return #expect(Bool(false), "no state") }
            var fields: [Int] = []
            #expect(
                eventually(within: .seconds(10)) {
                    let reply = try client.call("SKEIN.SNAPSHOT", "TAKE", "1", "\(wanted)")
                    guard case .array(let state) = reply else { return false }
                    fields = state.compactMap {
                        if case .integer(let one) = $0 { one } else { nil }
                    }
                    return fields[1] > 0
                })
            let (index, term, bytes) = (fields[1], fields[2], fields[3])
            func read(_ offset: Int) throws -> Reply {
                try client.call(
                    "SKEIN.SNAPSHOT", "READ", "1", "\(index)", "\(term)", "\(offset)", "100000")
            }
            let first = try read(0)
            for round in 0..<4 {
                #expect(try client.call("SET", "round", "\(round)") == .simple("OK"))
                let saved = node.log.split(separator: "\n").count {
                    $0.contains("snapshot-durable")
                }
                #expect(try !client.call("BGSAVE", "SCHEDULE").isError)
                #expect(
                    eventually(within: .seconds(10)) {
                        node.log.split(separator: "\n")
                            .count { $0.contains("snapshot-durable") } > saved
                    })
                usleep(200_000)
            }
            #expect(try read(0) == first)
            var offset = 0
            while offset < bytes, case .bulk(let piece) = try read(offset), !piece.isEmpty {
                offset += piece.count
            }
            #expect(offset == bytes)
            let files = try FileManager.default.contentsOfDirectory(atPath: node.dataFolder.path)
            #expect(files.count { $0.hasPrefix("g1-") } == 3, "two, and the one that is read")
            // An unknown snapshot, and snapshots that clients may not read.
            let unknown = try client.call("SKEIN.SNAPSHOT", "READ", "1", "5", "1", "0", "100")
            #expect(unknown == .null)
            #expect(try client.call("SKEIN.SNAPSHOT", "READ", "9", "5", "1", "0", "1").isError)
            #expect(
                try client.call("SKEIN.SNAPSHOT", "READ", "1", "5", "1", "0", "2000000").isError)
        }

        @Test(
            .enabled(if: runsSlowTests, "slow"),
            .enabled(if: !SmallDisk.kinds.isEmpty, "small file systems cannot be mounted here"))
        func `a backup to a full disk fails and leaves no files`() throws {
            let kind = try #require(SmallDisk.kinds.first)
            let cluster = try TestCluster.running(nodes: 1)
            _ = try load(cluster.nodes[0], megabytes: 12)
            try FileManager.default.createDirectory(
                at: backups, withIntermediateDirectories: true)
            let disk = try SmallDisk(kind, megabytes: 8, at: backups)
            let failed = try backUp(cluster.nodes[0])
            #expect(failed.code == 1 && failed.output.contains("No space left"), "\(failed.output)")
            #expect(taken == [] && leftovers == [])
            #expect(disk.freeBytes > 7 << 20)
        }

        @Test func `a restore refuses what would lose data or make two clusters`() throws {
            let old = try TestCluster.running(nodes: 1)
            try fill(old.nodes[0])
            #expect(try backUp(old.nodes[0]).code == 0)
            let new = try TestCluster(nodes: 2)
            let second = try skein(
                "restore \(backups.path) --config \(new.nodes[1].configuration.path)")
            #expect(second.code == 2 && second.output.contains("restore on n1"), "\(second.output)")
            let used = try skein(
                "restore \(backups.path) --config \(old.nodes[0].configuration.path)")
            #expect(used.code == 2 && used.output.contains("in use"), "\(used.output)")
            old.nodes[0].kill()
            let full = try skein(
                "restore \(backups.path) --config \(old.nodes[0].configuration.path)")
            #expect(full.code == 2 && full.output.contains("is not empty"), "\(full.output)")
            try old.start()

            // An interrupted restore: the node must not treat the directory as empty.
            let first = new.nodes[0]
            for name in ["unfinished-restore", "g1-0000000000000001-0000000000000001.snap"] {
                try Data([1]).write(to: first.dataFolder.appending(path: name))
            }
            try first.start()
            #expect(first.exitCode(within: .seconds(10)) == 1)
            #expect(first.log.contains("run 'skein restore' again"), "\(first.log)")
            try restore(new)
            #expect(try content(of: new.nodes[1]).count >= 3 * 40 * 6)
        }
    }
}
