import Cluster
import Slots
import Store
import Testing

@testable import Commands

/// What groups answer with the help of the index of names.
@Suite struct `Commands on names in order` {
    private func runner(isOrdered: Bool = true, keys: Int = 5000) -> Runner {
        let run = Runner(isOrdered: isOrdered)
        for number in 0..<keys { _ = run("SET", "user:\(number)", "v") }
        for number in 0..<30 { _ = run("SET", "a:\(number)", "v") }
        return run
    }

    @Test func `a group answers with the last name it looked at, then the living ones`() {
        let run = runner(keys: 0)
        _ = run("SET", "a:2", "v", "PX", "10")
        run.advance(10)
        #expect(
            run("SKEIN.RANGE", "a:1", "a:2", "LIMIT", "2")
                == "*3\r\n" + bulk("a:10") + bulk("a:1") + bulk("a:10"))
        #expect(
            run("SKEIN.RANGE", "a:19", "a:21", "limit", "4")
                == "*3\r\n$-1\r\n" + bulk("a:19") + bulk("a:20"))
        #expect(run("SKEIN.RANGE", "a:8", "a:9") == "*2\r\n$-1\r\n" + bulk("a:8"))
        #expect(run("SKEIN.RANGE", "a:8", "", "REV") == "*3\r\n$-1\r\n" + bulk("a:9") + bulk("a:8"))
        #expect(run("SKEIN.RANGE", "b", "") == "*1\r\n$-1\r\n")
        #expect(run("SKEIN.RANGE", "a:8", "a:8") == "*1\r\n$-1\r\n")
    }

    @Test func `a key that is past due makes the range wait for the log`() {
        let run = runner(keys: 0)
        _ = run("SET", "a:2", "v", "PX", "10")
        run.advanceClock(10)
        #expect(run("SKEIN.RANGE", "a:2", "a:3") == "needs time")
    }

    @Test(arguments: [
        (["a", "b", "LIMIT", "0"], "ERR LIMIT must be a number from 1 to 10000"),
        (["a", "b", "LIMIT", "10001"], "ERR LIMIT must be a number from 1 to 10000"),
        (["a", "b", "LIMIT", "x"], "ERR LIMIT must be a number from 1 to 10000"),
        (["a", "b", "LIMIT"], "ERR syntax error"),
        (["a", "b", "WITHVALUES"], "ERR syntax error"),
        (["b", "a"], "ERR The range ends before it begins; '' is an open end"),
        (["-", "+"], "ERR The range ends before it begins; '' is an open end"),
    ])
    func `wrong arguments get a clear error`(arguments: [String], error: String) {
        let words = ["SKEIN.RANGE"] + arguments
        #expect(runner(keys: 0).run(words.map { Array($0.utf8) }) == "-\(error)\r\n")
    }

    @Test func `without an index a range is refused`() {
        #expect(runner(isOrdered: false, keys: 0)("SKEIN.RANGE", "", "").hasPrefix("-NOINDEX "))
    }

    /// The names in a reply to KEYS or SCAN, sorted.
    private func names(_ reply: String) -> [String] {
        reply.split(separator: "\r\n").filter { $0.contains(":") }.map(String.init).sorted()
    }

    @Test func `SCAN finds few keys with a prefix in one call`() {
        let run = runner()
        let reply = run("SCAN", "0", "MATCH", "a:*")
        #expect(reply.hasPrefix("*2\r\n" + bulk("0")))
        #expect(names(reply) == (0..<30).map { "a:\($0)" }.sorted())
        // Only the pattern's beginning chooses the keys to look at.
        #expect(names(run("SCAN", "0", "MATCH", "a:?1")) == ["a:11", "a:21"])
        #expect(names(run("SCAN", "0", "MATCH", "a:*", "TYPE", "list")) == [])
        // A pattern without a beginning is compared with all keys, and so is any in a logged command.
        #expect(!run("SCAN", "0", "MATCH", "*1").hasPrefix("*2\r\n" + bulk("0")))
    }

    /// 60,000 names are too many for the index, 5000 in one slot too many for one step.
    @Test(arguments: [
        ("user:%", 5000, 3...9), ("{one}%", 5000, 400...700), ("n%", 60_000, 3000...6200),
    ])
    func `SCAN finds many keys in some calls, each once`(
        name: String, count: Int, calls: ClosedRange<Int>
    ) {
        let run = Runner(isOrdered: true)
        let parts = name.split(separator: "%", omittingEmptySubsequences: false)
        for number in 0..<count { _ = run("SET", "\(parts[0])\(number)", "v") }
        for number in 0..<1000 { _ = run("SET", "other:\(number)", "v") }
        var cursor = "0"
        var found: [Substring] = []
        var made = 0
        repeat {
            let lines = run("SCAN", cursor, "MATCH", "\(parts[0])*").split(separator: "\r\n")
            cursor = String(lines[2])
            found += lines.dropFirst(4).filter { !$0.hasPrefix("$") }
            made += 1
        } while cursor != "0"
        #expect(found.count == count && Set(found).count == count)
        #expect(calls ~= made, "\(made) calls")
    }

    @Test func `SCAN goes on to the next group`() {
        let half = SlotRange(HashSlot(0), HashSlot(8191))
        let run = Runner(ranges: [half], isOrdered: true)
        _ = run("SET", "bar", "in slot 5061")
        let next = ScanCursor(slot: 8192).raw
        #expect(
            run("SCAN", "0", "MATCH", "b*") == "*2\r\n" + bulk("\(next)") + "*1\r\n" + bulk("bar"))
    }

    @Test(arguments: ["a:*", "user:12*", "user:*", "*2", "user:77", "u[s]er:4?", "none*"])
    func `KEYS finds the same with and without an index`(pattern: String) {
        let with = names(runner()("KEYS", pattern))
        #expect(with == names(runner(isOrdered: false)("KEYS", pattern)))
        #expect(with.isEmpty == (pattern == "none*"))
    }
}
