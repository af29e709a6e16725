import Testing

@testable import Commands

/// OBJECT IDLETIME, and which commands end a key's idle time.
@Suite struct IdleTimeTests {
    private func idle(_ run: Runner, _ key: String = "k") -> String {
        run("object", "idletime", key)
    }

    @Test func `counts seconds since the last use`() {
        let run = Runner()
        run.context.usesKnownSince = 0
        _ = run("set", "k", "v")
        #expect(idle(run) == ":0\r\n")
        run.advance(5500)
        #expect(idle(run) == ":5\r\n")
        run.advanceClock(2000)
        #expect(idle(run) == ":7\r\n")
        _ = run("get", "k")
        #expect(idle(run) == ":0\r\n")
    }

    @Test func `only a use of the value ends the idle time`() {
        let run = Runner()
        run.context.usesKnownSince = 0
        _ = run("rpush", "k", "1", "2")
        run.advance(10_000)
        for words in [
            ["exists", "k"], ["type", "k"], ["ttl", "k"], ["pttl", "k"], ["expiretime", "k"],
            ["object", "encoding", "k"], ["object", "refcount", "k"], ["object", "freq", "k"],
            ["memory", "usage", "k"], ["scan", "0"], ["keys", "*"], ["randomkey"],
        ] {
            _ = run.run(words.map { Array($0.utf8) })
            #expect(idle(run) == ":10\r\n", "\(words)")
        }
        _ = run("touch", "k")
        for words in [
            ["lrange", "k", "0", "-1"], ["llen", "k"], ["rpush", "k", "3"], ["touch", "k"],
            ["expire", "k", "1000"], ["persist", "k"], ["lpop", "k"],
        ] {
            run.advance(10_000)
            #expect(idle(run) == ":10\r\n", "\(words)")
            _ = run.run(words.map { Array($0.utf8) })
            #expect(idle(run) == ":0\r\n", "\(words)")
        }
    }

    @Test func `a client with NO-TOUCH ends it only with TOUCH`() {
        let run = Runner()
        run.context.usesKnownSince = 0
        _ = run("set", "k", "v")
        run.advance(10_000)
        run.context.touches = false
        _ = run("get", "k")
        _ = run("append", "k", "w")
        #expect(idle(run) == ":10\r\n")
        _ = run("touch", "k")
        #expect(idle(run) == ":0\r\n")
        let touches = run.context.touches
        #expect(!touches)
    }

    @Test func `moving a key in memory keeps its idle time`() {
        let run = Runner()
        run.context.usesKnownSince = 0
        _ = run("set", "k", "v", "px", "100000")
        run.context.touches = false
        run.advance(3000)
        _ = run("persist", "k")
        _ = run("append", "k", String(repeating: "w", count: 500))
        #expect(idle(run) == ":3\r\n")
    }

    /// A new leader does not know of reads that its predecessor answered.
    @Test func `counts from when the replica began to see how keys are used`() {
        let run = Runner()
        _ = run("set", "k", "v")
        run.advance(100_000)
        #expect(idle(run) == ":0\r\n")
        run.advance(4000)
        #expect(idle(run) == ":4\r\n")
    }

    @Test func `is the same on all replicas when it is logged`() {
        let run = Runner()
        run.context.usesKnownSince = 0
        _ = run("set", "k", "v")
        run.advance(100_000)
        run.context.mode = .apply
        let handle = run.context.peek(Array("k".utf8).span)
        #expect(handle.map { run.context.idleSeconds($0) } == 0)
    }
}
