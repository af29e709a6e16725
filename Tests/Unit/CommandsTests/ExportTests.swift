import Bloom
import Bytes
import RDB
import RESP
import Simulator
import Store
import Testing
import Tiering

@testable import Commands

/// A key `k` with a large value, and random changes of it.
private final class LargeValue {
    let runner = Runner()
    let kind: String
    private let count: Int
    private var random: SeededGenerator
    private static let padding = String(repeating: "x", count: 2000)

    init(_ kind: String, count: Int, seed: UInt64) {
        (self.kind, self.count, random) = (kind, count, SeededGenerator(seed: seed))
        var commands: [[String]] = []
        for number in 0..<count {
            let element = "\(number)" + Self.padding
            switch kind {
            case "string": commands.append(["APPEND", element])
            case "list": commands.append(["RPUSH", "\(number % 50)" + Self.padding])
            case "hash": commands.append(["HSET", "\(number)", element])
            case "set": commands.append(["SADD", element])
            case "zset": commands.append(["ZADD", "\(number)", element])
            default: _ = runner("XADD", "k", "\(number + 1)-0", "f", element)
            }
        }
        // As one command, because each would load and store the value if all values are spilled.
        if let name = commands.first?[0] {
            let words = commands.flatMap { $0.dropFirst() }.map { Array($0.utf8) }
            _ = runner.run(
                [Array(name.utf8), key] + (kind == "string" ? [words.reduce(into: [], +=)] : words))
        }
        if kind == "hash" { run("HPEXPIRE k 25 FIELDS 3 1 2 3") }
        guard kind == "stream" else { return }
        for line in [
            "XGROUP CREATE k g 0", "XGROUP CREATE k h 0",
            "XREADGROUP GROUP g c COUNT \(count / 2) STREAMS k >",
            "XREADGROUP GROUP h d COUNT 20 STREAMS k >", "XTRIM k MINID 5",
            "XDEL k 10-0 \(count / 3)-0",
        ] { run(line) }
    }

    func run(_ line: String) { _ = runner.run(line.split(separator: " ").map { Array($0.utf8) }) }

    /// - Parameter onlyEnds: leave the middle of a list or stream alone.
    func change(onlyEnds: Bool = false) {
        let (at, few) = (random.below(UInt64(count + 20)), random.below(4) + 1)
        let (element, common) = ("\(at)" + Self.padding, "\(at % 50)" + Self.padding)
        var lines = ["PEXPIRE k 9\(at)000", "PERSIST k"]
        switch kind {
        case "string":
            lines += [
                "APPEND k \(at)", "SETRANGE k \(at * 2000) \(element)",
                "SETBIT k \(at * 16000) \(few % 2)",
                "BITFIELD k INCRBY u8 \(at * 16000) 1",
            ]
        case "list":
            lines += [
                "LPUSH k \(common) b", "RPUSH k \(common) b", "LPOP k \(few)", "RPOP k \(few)",
                "LMOVE k k LEFT RIGHT", "LTRIM k \(few) -\(few)", "BRPOP k 0",
            ]
            if onlyEnds { break }
            lines += [
                "LSET k \(at) \(element)", "LINSERT k BEFORE \(common) n\(at)",
                "LINSERT k AFTER \(common) n\(at)",
                "LREM k \(few) \(common)", "LREM k -\(few) \(common)", "LREM k 0 b",
            ]
        case "hash":
            lines += [
                "HSET k \(at) \(few)", "HDEL k \(at)", "HINCRBY k n\(few) 1",
                "HPEXPIRE k \(few * 20) FIELDS 1 \(at)",
                "HPERSIST k FIELDS 1 \(at)", "HSETEX k KEEPTTL FIELDS 1 \(at) v",
            ]
        case "set":
            lines += [
                "SADD k \(element) \(at)", "SREM k \(element)", "SPOP k \(few)",
                "SMOVE k other \(element)",
            ]
        case "zset":
            lines += [
                "ZINCRBY k 0.1 \(element)", "ZADD k inf \(at)", "ZREM k \(element)", "ZPOPMIN k",
                "ZREMRANGEBYRANK k \(at) \(at + 1)",
            ]
        default:
            lines += [
                "XADD k * f \(element)", "XTRIM k MINID \(few * 10)",
                "XREADGROUP GROUP g c\(few) COUNT \(few) STREAMS k >",
                "XACK k g \(at)-0", "XCLAIM k g d 0 \(at)-0", "XAUTOCLAIM k h e 0 0 COUNT 2",
                "XGROUP CREATE k n\(few) \(at)",
                "XREADGROUP GROUP g f CLAIM 5 COUNT 2 STREAMS k >", "XADD k IDMP p \(few) * f v",
                "XGROUP DESTROY k n\(few)", "XGROUP DELCONSUMER k g c\(few)",
            ]
            if !onlyEnds {
                lines += [
                    "XDEL k \(at)-0", "XTRIM k MINID \(at / 20) \(few > 2 ? "ACKED" : "DELREF")",
                    "XACKDEL k g IDS 1 \(at)-0",
                ]
            }
        }
        // What a leader tries out and takes back must leave no trace.
        let isSpeculative = random.below(8) == 0
        if isSpeculative { runner.context.keyspace.beginSpeculation() }
        run(lines[Int(random.below(UInt64(lines.count)))])
        if isSpeculative { runner.context.keyspace.endSpeculation() }
        runner.advance(1)
        if few == 1 { runner.context.keyspace.expire(upTo: .max, atMost: 10) }
    }

    func ask(_ request: [[UInt8]]) -> ParsedReply {
        _ = runner.run(request)
        return parse(runner.context.reply.bytes.copyBytes())[0]
    }
}

private func parse(_ bytes: [UInt8]) -> [ParsedReply] {
    var (parser, replies) = (ReplyParser(), [ParsedReply]())
    parser.append(bytes)
    while let reply = try! parser.next() { replies.append(reply) }
    return replies
}

private let key = Array("k".utf8)

extension Runner {
    fileprivate func digest(at time: Int64) -> UInt64? {
        context.keyspace.locate(key.span, in: 0).flatMap {
            context.keyspace.contentDigest($0, at: time)
        }
    }
}

/// Stands in for Redis: its time does not advance, so nothing expires by itself.
private final class Replica {
    let runner = Runner(seed: 8)
    private var position: [UInt8] = []
    private var requests = 0

    @discardableResult
    func update(from value: LargeValue) -> (progress: Feed.Progress?, bytes: Int) {
        requests += 1
        let request = Feed.request(
            .update, "redis", "\(requests)", "partial:", keys: [key, position])
        let parts = value.ask(request).elements[0].elements
        position = parts[0].bytes!
        for command in parse(parts[1].bytes!) {
            let reply = runner.run(command.elements.map { $0.bytes! })
            #expect(!reply.hasPrefix("-"), "\(command.summary.prefix(100)): \(reply)")
        }
        return (Feed.Progress(rawValue: parts[2].number!), parts[1].bytes!.count)
    }

    func isEqual(to value: LargeValue) -> Bool {
        let time = value.runner.context.now
        return runner.digest(at: time) == value.runner.digest(at: time)
            && runner("PEXPIRETIME", "k") == value.runner("PEXPIRETIME", "k")
            && runner("EXISTS", "partial:k") == ":0\r\n"
    }
}

private let kinds = ["string", "list", "hash", "set", "zset", "stream"]

@Suite struct ExportTests {
    @Test(arguments: kinds, 1...2 as ClosedRange<UInt64>)
    func `a value that changes between its pieces arrives, and then only edits are sent`(
        kind: String, seed: UInt64
    ) {
        let (value, replica) = (LargeValue(kind, count: 800, seed: seed), Replica())
        var pieces = 1
        while replica.update(from: value).progress != .current, pieces < 100 {
            #expect(replica.runner("EXISTS", "k") == ":0\r\n")
            pieces += 1
            for _ in 0..<30 { value.change() }
        }
        #expect((4...12).contains(pieces))
        #expect(replica.isEqual(to: value))
        for _ in 0..<100 {
            value.change()
            let (progress, bytes) = replica.update(from: value)
            #expect(progress == .current && bytes < 20_000)
        }
        #expect(replica.isEqual(to: value))
    }

    @Test(
        arguments: [
            "DEL k", "SET k v", "RENAME k other", "COPY other k REPLACE", "SWAPDB 0 1", "FLUSHALL",
            "SORT k BY nosort LIMIT 1 700 STORE k",
        ], [false, true])
    func `a value that is replaced is sent again`(line: String, isComplete: Bool) {
        let (value, replica) = (LargeValue("list", count: 800, seed: 1), Replica())
        value.run("RPUSH other a")
        while replica.update(from: value).progress != .current, isComplete {}
        value.run(line)
        value.run("RPUSH k last")
        while replica.update(from: value).progress != .current {}
        #expect(replica.isEqual(to: value))
    }

    @Test
    func `a Bloom filter that grows between its pieces arrives, and then only items are sent`()
        throws
    {
        let (value, replica) = (LargeValue("filter", count: 0, seed: 1), Replica())
        let layout = BloomLayout(capacity: 500_000, errorRate: 0.01, expansion: 1, isScaling: true)
        let nearlyFull = try #require(layout).adding(499_950).header
        _ = value.ask([Array("BF.LOADCHUNK".utf8), key, Array("1".utf8), nearlyFull])
        var pieces = 1
        while replica.update(from: value).progress != .current, pieces < 100 {
            pieces += 1
            for number in 0..<40 { value.run("BF.ADD k \(pieces * 30 + number)") }
            value.run("BF.LOADCHUNK k \(700_000 - pieces * 100_000) bits")
        }
        #expect(pieces == 6 && replica.isEqual(to: value))
        value.run("BF.ADD k last")
        #expect(replica.update(from: value).bytes < 100 && replica.isEqual(to: value))
    }

    @Test func `a scan leaves out a large Bloom filter that is small in the cold tier`() throws {
        let value = LargeValue("filter", count: 0, seed: 1)
        let tier = ColdTier(simulated: SimulatedStore(), limits: .spillingEverything)
        value.runner.context.keyspace.tier = tier
        value.run("DEL k")
        value.run("BF.INSERT k CAPACITY 500000 ITEMS a")
        try #require(tier.valueCount == 1 && tier.storedBytes < Feed.pageBytes)
        let page = value.ask(Feed.request(.scan, "0", "redis")).elements
        #expect(page[1].elements.map(\.bytes) == [key] && page[2].bytes == [])
        #expect(tier.cachedBytes == 0)
    }

    @Test func `only the edits of a large document are sent`() {
        let (value, replica) = (LargeValue("document", count: 0, seed: 1), Replica())
        func sentBytes(_ line: String) -> Int {
            _ = value.ask(line.split(separator: " ").map { Array($0.utf8) })
            let (progress, bytes) = replica.update(from: value)
            let get = [Array("JSON.GET".utf8), key]
            #expect(progress == .current, "\(line)")
            #expect(replica.runner.run(get) == value.runner.run(get), "\(line)")
            return bytes
        }
        let members = (0..<3000).map { #""m\#($0)":\#($0)"# }.joined(separator: ",")
        _ = sentBytes(#"JSON.SET k $ {"o":{\#(members)},"a":[0,1,2,3,4,5,6,7],"s":"","'":1}"#)
        for line in [
            "JSON.DEL k $.o.m5", "JSON.NUMINCRBY k $.o.m2999 0.5", "JSON.SET k $.o.é [{}]",
            #"JSON.MERGE k $ {"o":{"m6":null,"m7":{"b":true}},"n":1}"#, "JSON.TOGGLE k $..b",
            #"JSON.STRAPPEND k $.s "\n""#, "JSON.ARRINSERT k $.a 2 [] 9", "JSON.ARRPOP k $.a 3",
            "JSON.ARRPOP k $.a", "JSON.DEL k $.a[1,3]", "JSON.ARRTRIM k $.a 1 3",
            "JSON.ARRTRIM k $.a 9 1", "JSON.ARRAPPEND k $.a 1 2", "JSON.CLEAR k $.a",
        ] {
            #expect((40..<400).contains(sentBytes(line)), "\(line)")
        }
        #expect(sentBytes(#"JSON.SET k $["'"] 2"#) > 10_000)
        #expect(sentBytes("JSON.SET k $.n 2") < 1000)
        #expect(sentBytes(#"JSON.MERGE k $ {"\u0020s":1}"#) > 10_000)
    }

    @Test func `edits that nobody reads are given up`() {
        let (value, replica) = (LargeValue("list", count: 200, seed: 1), Replica())
        func wait() {
            for _ in 0..<3 {
                value.runner.advance(30_000)
                value.runner.context.keyspace.sweepEditLogs()
            }
        }
        func resends() -> Bool {
            let isPartial = replica.update(from: value).progress == .partial
            while replica.update(from: value).progress != .current {}
            #expect(replica.isEqual(to: value))
            return isPartial
        }
        #expect(resends())
        wait()
        value.run("LPOP k")
        #expect(!resends())
        value.run("LPOP k")
        wait()
        #expect(resends())
        for _ in 0..<20 {
            _ = value.runner.run([Array("RPUSH".utf8), key, [UInt8](repeating: 1, count: 1 << 20)])
            value.run("RPOP k")
        }
        #expect(resends())
    }

    @Test(arguments: kinds)
    func `a record has the value as it was at its first piece`(kind: String) throws {
        let value = LargeValue(kind, count: 2600, seed: 1)
        let time = value.runner.context.now
        let expected = value.runner.digest(at: time)
        var (records, tail, position, pieces) = ([UInt8](), [UInt8](), [UInt8](), 0)
        repeat {
            let parts = value.ask(Feed.request(.record, "redis", "1", keys: [key, position]))
                .elements
            try #require(parts.count == 3)
            position = parts[0].bytes!
            records += parts[1].bytes!
            tail += parts[2].bytes!
            pieces += 1
            for _ in 0..<30 { value.change(onlyEnds: true) }
        } while !position.isEmpty
        #expect(pieces >= 4)
        records += tail
        var writer = RDBWriter(.redis)
        var file = writer.write(records.span)
        let end = writer.finish()
        file.append(end.readable)
        var reader = try RDBReader(file.readable)
        var digests: [UInt64?] = []
        while let record = try reader.next(in: file.readable) {
            if case .key(let key) = record { digests.append(key.value.digest(at: time)) }
        }
        #expect(digests == [expected])
    }

    @Test(arguments: [
        ("list", "LSET k 1300 v"), ("list", "LTRIM k 0 1300"), ("stream", "XDEL k 2000-0"),
        ("stream", "XTRIM k MINID 2000"),
        ("string", "SET k v"), ("hash", "DEL k"),
    ])
    func `a record ends with an error if a change cannot be undone`(kind: String, line: String) {
        let value = LargeValue(kind, count: 2600, seed: 1)
        let position = value.ask(Feed.request(.record, "redis", "1", keys: [key, []])).elements[0]
            .bytes!
        value.run(line)
        #expect(value.ask(Feed.request(.record, "redis", "2", keys: [key, position])).isError)
    }
}
