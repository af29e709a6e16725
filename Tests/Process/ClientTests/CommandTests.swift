import Skein
import Testing

extension LiveTests {
    @Suite struct CommandTests {
        @Test
        func `stale reads see the client's own writes, after a failover too, and need no majority`()
            async throws
        {
            let cluster = try ExampleCluster()
            var configuration = SkeinClient.Configuration()
            configuration.consistency = .eventual
            let client = try SkeinClient(nodes: cluster.nodes, configuration: configuration)
            for count in 1...200 {
                try await client.increment("n")
                if count == 100 { try cluster.run("kill", 1) }
                #expect(try await client.get("n", as: Int.self) == count)
            }
            // The client's node must survive: on a new connection it would need a leader to catch up.
            let port = try #require(await client.command("CONFIG", "GET", "port")["port"]?.string)
            try cluster.run("kill", cluster.nodes[2].hasSuffix(":" + port) ? 2 : 3)
            try await Task.sleep(for: .seconds(1))
            #expect(try await client.get("n", as: Int.self) == 200)
            await client.close()
        }

        @Test func `values, conditions, pipelines, transactions and errors`() async throws {
            let cluster = try ExampleCluster()
            let client = try SkeinClient(nodes: cluster.nodes)
            #expect(try await client.get("k") == nil)
            #expect(try await client.set("k", to: "grün"))
            #expect(try await client.get("k") == "grün")
            let bytes: [UInt8] = [0, 255, 13, 10]
            try await client.set(bytes, to: bytes)
            #expect(try await client.get(bytes, as: [UInt8].self) == bytes)
            #expect(try await client.set("k", to: 5, .ifAbsent) == false)
            #expect(try await client.set("k", to: 5, .ifPresent))
            #expect(try await client.increment("k", by: -7) == -2)
            #expect(try await client.get("k", as: Int.self) == -2)
            try await client.set("short", to: 1, expiry: .milliseconds(1))
            try await Task.sleep(for: .milliseconds(20))
            #expect(try await client.get("short") == nil)
            #expect(try await client.delete("k", "none") == 1)

            try await client.command("HSET", "h", "field", 1.5)
            #expect(try await client.command("HGETALL", "h")["field"]?.string == "1.5")
            #expect(try await client.command("PING").string == "PONG")
            await #expect(throws: SkeinError.self) { try await client.get("h") }
            let wrongType = ServerError(
                message: "WRONGTYPE Operation against a key holding the wrong kind of value")
            await #expect(throws: SkeinError.refused(wrongType)) { try await client.increment("h") }

            let outcomes = try await client.pipeline(
                (0..<3000).map { Command("RPUSH", "list", $0) } + [Command("GET", "list")])
            #expect(outcomes.count == 3001)
            #expect(try outcomes[2999].get() == .integer(3000))
            #expect(throws: SkeinError.self) { try outcomes[3000].get() }

            let replies = try await client.transaction([
                Command("SET", "a", 1), Command("INCR", "a"), Command("INCR", "h"),
            ])
            #expect(replies.count == 3 && replies[1] == .integer(2))
            if case .error = replies[2] {} else { Issue.record("\(replies[2])") }
            // Other tasks use the same connection.
            for name in ["SELECT", "MULTI", "SUBSCRIBE"] {
                await #expect(throws: SkeinError.self) { try await client.command(name, "1") }
            }
            await #expect(throws: SkeinError.self) {
                try await client.set("k", to: "v", expiry: .seconds(Int64.max))
            }
            #expect(try await client.get("a") == "2")
            await client.close()
            await #expect(throws: SkeinError.closed) { try await client.get("a") }
        }

        @Test func `large values arrive whole`() async throws {
            let cluster = try ExampleCluster()
            let client = try SkeinClient(nodes: cluster.nodes)
            let value = (0..<20_000_000).map { UInt8(truncatingIfNeeded: $0 &* 31) }
            try await client.set("large", to: value)
            #expect(try await client.get("large", as: [UInt8].self) == value)
            await client.close()
        }

        @Test func `nobody to talk to is told in time, and that nothing was executed`() async throws
        {
            var configuration = SkeinClient.Configuration()
            configuration.timeout = .milliseconds(300)
            let client = try SkeinClient(nodes: ["127.0.0.1:1"], configuration: configuration)
            let begun = ContinuousClock.now
            do {
                try await client.set("k", to: "v")
                Issue.record("it worked")
            } catch SkeinError.notExecuted(let reason) {
                #expect(reason.contains("127.0.0.1:1"))
            }
            #expect(ContinuousClock.now - begun < .seconds(2))
            await client.close()
        }

        @Test func `a cancelled task does not wait`() async throws {
            let cluster = try ExampleCluster()
            var configuration = SkeinClient.Configuration()
            configuration.timeout = .seconds(60)
            let client = try SkeinClient(
                nodes: [cluster.nodes[0]], configuration: configuration)
            try await client.set("k", to: 1)
            // No majority: the node holds the command for seconds.
            for node in 2...3 { try cluster.run("kill", node) }
            let task = Task { try await client.increment("k") }
            try await Task.sleep(for: .milliseconds(200))
            let begun = ContinuousClock.now
            task.cancel()
            await #expect(throws: SkeinError.self) { try await task.value }
            #expect(ContinuousClock.now - begun < .seconds(1))
            await client.close()
        }

        /// Eight tasks count together while one leader after the other is killed.
        @Test func `each increment counts once while leaders die`() async throws {
            let cluster = try ExampleCluster()
            var configuration = SkeinClient.Configuration()
            configuration.timeout = .seconds(60)
            let client = try SkeinClient(nodes: cluster.nodes, configuration: configuration)
            let end = ContinuousClock.now + .seconds(12)
            let total = try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<8 {
                    group.addTask {
                        var count = 0
                        while ContinuousClock.now < end {
                            try await client.increment("count")
                            count += 1
                        }
                        return count
                    }
                }
                for _ in 0..<4 {
                    try await Task.sleep(for: .seconds(2))
                    guard let leader = try cluster.leader() else { continue }
                    try cluster.run("kill", leader)
                    try await Task.sleep(for: .milliseconds(300))
                    try cluster.run("start-node", leader)
                }
                return try await group.reduce(0, +)
            }
            #expect(try await client.get("count", as: Int.self) == total)
            #expect(total > 1000, "\(total)")
            print("measured: increments while four leaders died = \(total)")
            await client.close()
        }
    }
}
