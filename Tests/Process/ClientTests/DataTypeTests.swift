import Foundation
import Skein
import Testing

extension LiveTests {
    @Test func `typed commands cover every data type`() async throws {
        let cluster = try ExampleCluster(options: "--initial-groups 4")
        let client = try SkeinClient(nodes: cluster.nodes)
        try await client.set(["a": 1, "b": "x"])
        #expect(try await client.get(keys: ["a", "none", "b"]) == ["1", nil, "x"])
        #expect(try await client.increment("a", byFraction: 0.5) == 1.5)
        #expect(try await client.append("y", to: "b") == 2)
        #expect(try await client.setExpiry(of: "b", to: .seconds(100)))
        try await client.rename("b", to: "c")
        #expect(try await client.timeToLive(of: "c") ?? .zero > .seconds(50))
        #expect(try await client.take("c") == "xy")
        #expect(try await !client.exists("c"))
        try await client.setBit(9, of: "bits", to: true)
        #expect(try await client.bit(9, of: "bits"))
        #expect(try await client.bitCount(of: "bits") == 1)
        try await client.addToEstimate(["x", "y", "x"], of: "seen")
        #expect(try await client.estimatedCount(of: ["seen"]) == 2)

        let hash = client.hash("h", of: Int.self)
        #expect(try await hash.set(["a": 1, "b": 2]) == 2)
        #expect(try await !hash.setIfAbsent("a", to: 5))
        #expect(try await hash.increment("a", by: 2) == 3)
        #expect(try await hash.get(["b", "c"]) == [2, nil])
        #expect(try await hash.setExpiry(of: "a", to: .seconds(100)))
        #expect(try await hash.remove(["b"]) == 1)
        #expect(try await hash.all() == ["a": 3])
        #expect(try await client.type(of: "h") == "hash")

        // These two names are equal as strings.
        let (kate, kelvin) = ("Kate", "\u{212A}ate")
        #expect(try await client.hash("twins").set([kate: "1", kelvin: "2"]) == 2)
        let twins = try await client.hash("twins").all()
        #expect([twins[kate], twins[kelvin]] == ["1", "2"])
        #expect(try await client.command("HGETALL", "twins")[kelvin]?.string == "2")
        for name in [kate, kelvin] {
            #expect(try await client.evaluate("return '\(name)'").bytes == Array(name.utf8))
        }

        let list = client.list("l")
        try await list.push(["b", "c", "b", "d"])
        try await list.push(["a"], at: .first)
        #expect(try await list.remove("b") == 2)
        try await list.set("z", at: -1)
        try await list.trim(from: 1, through: -1)
        #expect(try await list.elements() == ["c", "z"])
        await #expect(throws: SkeinError.unexpectedValue("the value cannot be converted to Int")) {
            try await client.list("l", of: Int.self).elements()
        }
        #expect(try await list.pop(from: .last) == "z")

        let (set, other) = (client.members("s", of: Int.self), client.members("t", of: Int.self))
        try await set.insert([1, 2, 3])
        try await other.insert([3, 4])
        #expect(try await set.intersection(other) == [3])
        #expect(try await set.union(other).sorted() == [1, 2, 3, 4])
        #expect(try await other.subtracting(set) == [4])
        #expect(try await set.remove([1, 9]) == 1)
        #expect(try await set.contains(2))

        let scores = client.sortedSet("z")
        try await scores.insert([("a", 1), ("b", 2.5), ("c", .infinity)])
        #expect(try await scores.increment("a", by: 2) == 3)
        #expect(try await scores.rank(of: "a") == 1)
        #expect(try await scores.entries(reversed: true).map(\.score) == [.infinity, 3, 2.5])
        #expect(
            try await scores.entries(scores: 2.6...Double.infinity).map(\.member) == ["a", "c"])
        #expect(try await scores.pop(highest: true)?.member == "c")
        #expect(try await scores.pop(waitingUpTo: .seconds(1))?.score == 2.5)
        let places = client.sortedSet("g")
        try await places.insert(place: "Greenwich", latitude: 51.48, longitude: 0)
        #expect(
            try await places.places(within: 5000, ofLatitude: 51.5, longitude: 0) == ["Greenwich"])

        let stream = client.stream("x")
        #expect(try await stream.createGroup("g"))
        #expect(try await !stream.createGroup("g"))
        let id = try await stream.append(["f": "1"], keeping: 100)
        #expect(try await stream.entries().map(\.fields) == [["f": "1"]])
        #expect(try await stream.entries(after: "0", waitingUpTo: nil).map(\.id) == [id])
        #expect(try await stream.entries(after: id, waitingUpTo: .milliseconds(20)).isEmpty)
        #expect(
            try await stream.read(as: "one", of: "g", waitingUpTo: .seconds(1)).map(\.id) == [id])
        #expect(try await stream.claim(as: "two", of: "g", pendingFor: .zero).map(\.id) == [id])
        #expect(try await stream.acknowledge([id], in: "g") == 1)

        for _ in 0..<2 {
            #expect(
                try await client.evaluate("return KEYS[1] .. ARGV[1]", keys: ["k"], arguments: [1])
                    .string == "k1")
            try await client.command("SCRIPT", "FLUSH")
        }
        var configuration = SkeinClient.Configuration()
        configuration.database = 3
        let third = try SkeinClient(nodes: cluster.nodes, configuration: configuration)
        try await third.set("a", to: "third")
        #expect(try await client.get("a") == "1.5")
        await third.close()
        await client.close()
    }

    @Test func `a blocking pop holds up nobody, and loses nothing when it is cancelled`()
        async throws
    {
        let cluster = try ExampleCluster()
        let client = try SkeinClient(nodes: cluster.nodes)
        let (jobs, done) = (client.list("jobs", of: Int.self), client.list("done", of: Int.self))
        #expect(try await jobs.pop(waitingUpTo: .milliseconds(30)) == nil)
        async let moved = jobs.move(to: done, waitingUpTo: nil)
        try await Task.sleep(for: .milliseconds(100))
        try await jobs.push([-1])
        #expect(try await moved == -1)
        let idle = Task { try await jobs.pop(waitingUpTo: nil) }
        try await Task.sleep(for: .milliseconds(50))
        idle.cancel()
        await #expect(throws: CancellationError.self) { try await idle.value }
        var taken: [Int] = []
        for number in 0..<60 {
            let worker = Task { try await jobs.pop(waitingUpTo: nil) }
            try await Task.sleep(for: .milliseconds(10))
            async let pushed = jobs.push([number])
            try await Task.sleep(for: .microseconds(50 * number))
            worker.cancel()
            _ = try await pushed
            do { taken += [try await worker.value].compactMap { $0 } } catch is CancellationError {}
            while let left = try await jobs.pop() { taken.append(left) }
        }
        #expect(taken == Array(0..<60))
        await client.close()
    }

    @Test func `watches and subscriptions outlive their node`() async throws {
        let cluster = try ExampleCluster(options: "--initial-groups 2")
        let client = try SkeinClient(nodes: cluster.nodes)
        var changes = try await client.watch(prefix: "n").makeAsyncIterator()
        var messages = try await client.subscribe(to: ["news"], patterns: ["p*"])
            .makeAsyncIterator()
        try await client.publish("one", to: "print")
        let first = try await messages.next()
        #expect(first?.text == "one" && first?.pattern == "p*" && first?.followsGap == false)
        for node in 1...3 {
            try await client.increment("n")
            try cluster.run("kill", node)
            try await client.increment("n")
            for value in [2 * node - 1, 2 * node] {
                #expect(try await changes.next()?.text == "\(value)")
            }
            try cluster.run("start")
        }
        while (try? await client.publish("two", to: "news")) ?? 0 == 0 {
            try await Task.sleep(for: .milliseconds(50))
        }
        let second = try await messages.next()
        #expect(second?.text == "two" && second?.followsGap == true)
        await client.close()
        while try await messages.next() != nil {}
    }

    @Test func `optimistic transactions and locks exclude each other's work`() async throws {
        let cluster = try ExampleCluster(options: "--initial-groups 2")
        var configuration = SkeinClient.Configuration()
        configuration.timeout = .seconds(60)
        let client = try SkeinClient(nodes: cluster.nodes, configuration: configuration)
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<20 {
                group.addTask {
                    try await client.transaction(watching: ["a"]) {
                        [
                            Command("SET", "a", (try await $0.get("a", as: Int.self) ?? 0) + 1),
                            Command("INCR", "b"),
                        ]
                    }
                    try await client.withLock("job") { lock in
                        let count = try await client.get("c", as: Int.self) ?? 0
                        #expect(lock.token == count + 1)
                        try await client.set("c", to: count + 1)
                    }
                }
            }
        }
        #expect(try await client.get(keys: ["a", "b", "c"], as: Int.self) == [20, 20, 20])

        let expired = try #require(await client.lock("job", expiry: .milliseconds(50)))
        let next = try #require(
            await client.lock("job", expiry: .seconds(60), waitingUpTo: .seconds(10)))
        #expect(next.token > expired.token)
        #expect(try await !expired.release())
        #expect(try await client.lock("job", expiry: .seconds(1)) == nil)
        #expect(try await next.release())
        await #expect(throws: SkeinError.lockLost("job")) {
            try await client.withLock("job", expiry: .seconds(2)) { _ in
                // It is renewed beyond its expiry.
                try await Task.sleep(for: .milliseconds(2500))
                #expect(try await client.delete("{job}:lock") == 1)
                try await Task.sleep(for: .seconds(60))
            }
        }
        await client.close()
    }
}
