import Bytes
import Glibc
import RESP
import Store
import TestSupport
import Testing

@testable import Bloom
@testable import Commands
@testable import RDB

extension Runner {
    @discardableResult
    fileprivate func ask(_ line: String, _ more: [[UInt8]] = []) -> ParsedReply {
        _ = run(line.split(separator: " ").map { Array($0.utf8) } + more)
        var parser = ReplyParser()
        parser.append(context.reply.bytes.copyBytes())
        return try! parser.next()!
    }

    fileprivate var stateHash: UInt64 { context.keyspace.stateHash() }
    fileprivate var memoryBytes: Int { context.keyspace.memoryBytes }
}

private func items(_ numbers: Range<Int>) -> [[UInt8]] { numbers.map { Array("\($0)".utf8) } }

/// `scripts/test migration -k test_filters` compares the bits with a model.
@Suite struct BloomTests {
    let call = Runner()

    /// What Redis's manual shows for BF.SCANDUMP after `BF.RESERVE k 0.1 10` and `BF.ADD k item1`.
    private static let header: [UInt8] = [
        1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 5, 0, 0, 0, 2, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 64, 0,
        0, 0, 0, 0, 0, 0,
        1, 0, 0, 0, 0, 0, 0, 0, 0x9a, 0x99, 0x99, 0x99, 0x99, 0x99, 0xa9, 0x3f, 0x4a, 0xf7, 0xd4,
        0x9e, 0xde, 0xf0, 0x18, 0x40,
        5, 0, 0, 0, 10, 0, 0, 0, 0, 0, 0, 0, 0,
    ]
    private static let bitmap: [UInt8] = [1, 8, 0, 0x80, 0, 4, 0x20, 0]

    @Test func `chunks are those of a real Redis`() {
        call.ask("BF.RESERVE k 0.1 10")
        call.ask("BF.ADD k item1")
        for (cursor, next, bytes) in [(0, 1, Self.header), (1, 9, Self.bitmap), (9, 0, [])] {
            let reply = call.ask("BF.SCANDUMP k \(cursor)").elements
            #expect(reply[0].number == Int64(next) && reply[1].bytes == bytes)
            if next > 0 { call.ask("BF.LOADCHUNK copy \(next)", [bytes]) }
        }
        #expect(call("BF.MEXISTS", "copy", "item1", "item2") == "*2\r\n:1\r\n:0\r\n")
    }

    @Test func `replies in both protocols, and stops at an item that does not fit`() {
        let full = "-ERR non scaling filter is full\r\n"
        #expect(
            call("BF.INSERT", "k", "CAPACITY", "2", "NONSCALING", "ITEMS", "a", "a", "b", "c", "a")
                == "*4\r\n:1\r\n:0\r\n:1\r\n" + full)
        #expect(call("BF.INFO", "k", "size") == "*1\r\n:104\r\n")
        #expect(call("BF.CARD", "k") + call("BF.CARD", "none") == ":2\r\n:0\r\n")
        #expect(call("TYPE", "k") == "+MBbloom--\r\n")
        call.context.reply.version = .three
        #expect(call("BF.MEXISTS", "k", "a", "c") == "*2\r\n#t\r\n#f\r\n")
        #expect(call("BF.ADD", "k", "c") == full)
        #expect(call("BF.INFO", "k", "EXPANSION") == "%1\r\n+Expansion rate\r\n_\r\n")
        #expect(call("BF.INFO", "k").hasPrefix("%5\r\n+Capacity\r\n:2\r\n+Size\r\n"))
    }

    @Test(arguments: [
        ("BF.RESERVE n nan 1", "error rate"), ("BF.RESERVE n 1 1", "error rate must"),
        ("BF.RESERVE n 0.1 9223372036854775807", "capacity must"),
        ("BF.RESERVE n 1e-300 1073741824", "could not create"),
        ("BF.RESERVE n 0.1 1 EXPANSION", "no expansion"),
        ("BF.RESERVE n 0.1 1 EXPANSION -1", "expansion must"),
        ("BF.RESERVE n 0.1 1 EXPANSION 2 NONSCALING", "cannot expand"),
        ("BF.RESERVE k 0.1 1", "item exists"), ("BF.ADD s a", "WRONGTYPE"),
        ("BF.INSERT n NOCREATE ITEMS a", "not found"),
        ("BF.INSERT n NOCREATE ITEMS", "wrong number"),
        ("BF.INSERT n CAPACITY 0 ITEMS a", "Bad capacity"), ("BF.INFO k x", "Invalid"),
        ("BF.LOADCHUNK n 1 x", "bad data"), ("BF.LOADCHUNK n 2 x", "not found"),
        ("BF.LOADCHUNK k -9223372036854775808 x", "bad data"), ("BF.LOADCHUNK k 1 x", "no link"),
        ("BF.LOADCHUNK k 9223372036854775807 x", "no link"), ("BF.LOADCHUNK k 146 xx", "Too big"),
    ])
    func `an invalid command changes nothing`(line: String, error: String) {
        call.ask("BF.ADD k a")
        call.ask("SET s a")
        let before = call.stateHash
        #expect(call.ask(line).errorText?.contains(error) == true)
        #expect(call.stateHash == before)
    }

    @Test func `a header or payload with any bit flipped is refused, or gives a filter that works`()
        throws
    {
        call.ask("BF.INSERT k CAPACITY 2 ITEMS a b c")
        let body = Array(try #require(call.ask("DUMP k").bytes).dropLast(10))
        for (line, original) in [("BF.LOADCHUNK n 1", Self.header), ("RESTORE n 0", body)] {
            var refused = 0
            for bit in 8..<8 * original.count {
                var bytes = original
                bytes[bit / 8] ^= 1 << UInt8(bit % 8)
                if original == body {
                    var writer = DumpWriter()
                    writer.append(raw: bytes.span)
                    bytes = writer.finish().copyBytes()
                }
                let call = Runner()
                guard !call.ask(line, [bytes]).isError else {
                    #expect(call("EXISTS", "n") == ":0\r\n")
                    refused += 1
                    continue
                }
                call.ask("BF.MADD n", items(0..<20))
                #expect(call("BF.EXISTS", "n", "0") == ":1\r\n")
                #expect(!call.ask("BF.DEBUG n").isError)
            }
            #expect((2 * original.count..<7 * original.count).contains(refused))
        }
    }

    @Test func `filters of old versions keep their hashes and their rounding`() throws {
        // SMHasher's verification value.
        var hashes = ByteBuffer()
        let bytes = Array(UInt8.min...UInt8.max)
        for count in 0..<256 {
            let hash = MurmurHash2.hash32(
                bytes.span.extracting(first: count), seed: UInt32(256 - count))
            hashes.append(littleEndian: hash)
        }
        let verification = MurmurHash2.hash32(hashes.readable, seed: 0)
        #expect(verification == 0x2786_4c1e)
        let layer = try #require(BloomLayer(capacity: 50000, errorRate: 0.001, isPowerOfTwo: true))
        #expect(layer.capacity == 72931 && layer.modulus == 1 << 20)
        let layout = try BloomLayout([layer], itemCount: 0, options: [], expansion: 2)
        #expect(layout.adding(72932).last.modulus == 1 << 22)
    }

    @Test func `the logarithm agrees with the C library's`() {
        var random = SeededGenerator(seed: 1)
        let drawn = (0..<5000).map { _ in Double(bitPattern: 1 + random.below(1.0.bitPattern - 1)) }
        for number in drawn + [.leastNonzeroMagnitude, 0.5, 1.0.nextDown] {
            #expect(abs(Logarithm.of(fraction: number) - log(number)) <= log(number).ulp)
        }
        #expect(drawn.count { Logarithm.of(fraction: $0) != log($0) } < 10)
    }

    @Test(.enabled(if: runsSlowTests, "slow"), arguments: [false, true])
    func `a million items at one percent`(isScaling: Bool) throws {
        let count = 1_000_000
        let layout = BloomLayout(
            capacity: count, errorRate: 0.01, expansion: 2, isScaling: isScaling)
        let filter = BloomValue(try #require(layout))
        func hits(_ numbers: Range<Int>, _ test: (Span<UInt8>) -> Bool) -> Int {
            var item = ByteBuffer()
            return numbers.count {
                item.removeAll()
                item.append(decimal: Int64($0))
                return test(item.readable)
            }
        }
        _ = hits(0..<count) { filter.add($0) == .added }
        let missed = count - hits(0..<count) { filter.contains($0) }
        let wrong = hits(count..<count + 200_000) { filter.contains($0) }
        print(
            "measured: scaling \(isScaling): \(missed) false negatives, \(Double(wrong) / 2000) % false positives"
        )
        #expect(missed == 0 && wrong <= 2400)
    }

    @Test func `work is bounded before anything changes`() {
        call.ask("BF.INSERT k CAPACITY 1 EXPANSION 1 ERROR 1e-200 ITEMS", items(0..<50))
        let before = call.stateHash
        for line in ["BF.MADD k", "BF.MEXISTS k", "BF.INSERT n CAPACITY 1 EXPANSION 1 ITEMS"] {
            call.context.lookedAt = 0
            #expect(call.ask(line, items(0..<1000)).errorText?.hasPrefix("ERR Too many") == true)
        }
        #expect(call.stateHash == before)
    }

    @Test func `full memory refuses new filters and layers, but no item that fits`() {
        call.ask("BF.RESERVE k 0.01 2")
        let ceilings = call.context.allocation.ceilings(inTerm: 1, soft: 0, hard: 0)
        call.context.allocation.beginEntry(with: ceilings)
        let before = call.stateHash
        for line in ["BF.MADD k a b c", "BF.ADD n a", "BF.RESERVE n 0.1 1", "COPY k n"] {
            #expect(call.ask(line).errorText?.hasPrefix("OOM") == true)
        }
        #expect(call.ask("BF.LOADCHUNK n 1", [Self.header]).errorText?.hasPrefix("OOM") == true)
        #expect(call.stateHash == before)
        #expect(
            call("BF.MADD", "k", "a", "b") + call("BF.ADD", "k", "a") == "*2\r\n:1\r\n:1\r\n:0\r\n")
    }

    @Test func `memory is counted from the start, and once during a snapshot or script`() throws {
        call.context.keyspace.tier = nil
        call.ask("BF.RESERVE k 0.01 20000000")
        let reserved = call.memoryBytes
        #expect((27_500_000..<30_000_000).contains(reserved))
        call.ask("BF.MADD k", items(0..<1000))
        let (bytes, before) = (call.memoryBytes, call.stateHash)
        #expect(abs(bytes - reserved) < reserved / 50)
        call.context.keyspace.beginImage()
        call.context.keyspace.beginSpeculation()
        #expect(call("BF.ADD", "k", "a") == ":1\r\n" && call.memoryBytes - bytes < 100_000)
        call.context.keyspace.endSpeculation()
        #expect(call.stateHash == before)
        #expect(call("BF.ADD", "k", "a") == ":1\r\n" && call.memoryBytes - bytes < 200_000)
        var image = ByteBuffer()
        while call.context.keyspace.isImaging {
            _ = call.context.keyspace.continueImage(into: &image, budget: 1 << 20)
        }
        let other = Runner()
        var loader = KeyspaceLoader()
        try loader.load(image.readable, into: &other.context.keyspace)
        #expect(other.stateHash == before)
        call.context.keyspace.checkInvariants()
        call.ask("DEL k")
        while call.context.keyspace.reclaim(budget: 1 << 20) {}
        #expect((0..<1 << 20).contains(call.memoryBytes))
    }

    @Test func `chunks may begin and end anywhere, and zeros take no pages`() {
        call.ask("BF.RESERVE k 0.01 5000")
        let empty = call.stateHash
        var expected = [UInt8](repeating: 0, count: 6896)
        var random = SeededGenerator(seed: 1)
        for _ in 0..<100 {
            let end = Int(random.below(6896)) + 1
            let bytes = [UInt8](
                repeating: UInt8(random.below(3)), count: Int(random.below(UInt64(end))) + 1)
            expected.replaceSubrange(end - bytes.count..<end, with: bytes)
            call.ask("BF.LOADCHUNK k \(end + 1)", [bytes])
            #expect(call.ask("BF.SCANDUMP k 8").elements[1].bytes == Array(expected[7...]))
            call.context.keyspace.checkInvariants()
        }
        call.ask("BF.LOADCHUNK k 6897", [expected.map { _ in 0 }])
        #expect(call.stateHash == empty)
    }

    @Test func `a record of a filter that changes meanwhile has all earlier items`() throws {
        call.ask("BF.INSERT k CAPACITY 100 EXPANSION 20000 ITEMS", items(0..<200))
        var file = Array("REDIS0004".utf8)
        var (position, tail, pieces) = ([UInt8](), [UInt8](), 0)
        repeat {
            let request = Feed.request(.record, "redis", "1", keys: [Array("k".utf8), position])
            let parts = call.ask("", request).elements.compactMap(\.bytes)
            try #require(parts.count == 3)
            position = parts[0]
            file += parts[1]
            tail += parts[2]
            pieces += 1
            call.ask("BF.ADD k later\(pieces)")
        } while !position.isEmpty
        file += tail
        var reader = try RDBReader(file.span)
        if case .key(let key) = try reader.next(in: file.span) {
            call.ask("RESTORE copy 0", [reader.payload(of: key, in: file.span)])
        }
        #expect(pieces > 2)
        #expect(
            call.ask("BF.MEXISTS copy", items(0..<200)).elements.count { $0.number == 1 } == 200)
    }
}
