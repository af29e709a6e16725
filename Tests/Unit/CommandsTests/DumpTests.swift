import Bytes
import RESP
import Store
import Testing

@testable import Commands
@testable import RDB

/// `scripts/test differential` exchanges payloads with redis-server. These payloads are none that
/// it would send.
@Suite struct `Payloads of RESTORE` {
    private func payload(of key: String, _ run: Runner) -> [UInt8] {
        let words = ["DUMP", key].map { Array($0.utf8) }
        _ = run.run(words)
        let reply = run.context.reply.bytes.copyBytes()
        let start = reply.firstIndex(of: UInt8(ascii: "\n"))! + 1
        return Array(reply[start..<reply.count - 2])
    }

    private func sealed(_ value: [UInt8]) -> [UInt8] {
        var bytes = ByteBuffer(value)
        bytes.append(littleEndian: DumpFormat.version)
        let checksum = CRC64.checksum(bytes.readable)
        bytes.append(littleEndian: checksum)
        return bytes.copyBytes()
    }

    private func restore(_ payload: [UInt8], _ run: Runner) -> String {
        run.run([Array("RESTORE".utf8), Array("copy".utf8), [0x30], payload, Array("REPLACE".utf8)])
    }

    @Test func `have the checksum of Jones`() {
        #expect(CRC64.checksum(Array("123456789".utf8).span) == 0xe9c6_d914_c4b8_d9ca)
        let long = (0..<100).map { UInt8($0) }
        var slow: UInt64 = 0
        for byte in long {
            slow ^= UInt64(byte)
            for _ in 0..<8 { slow = slow >> 1 ^ (slow & 1 == 1 ? 0x95ac_9329_ac4b_c9b5 : 0) }
        }
        #expect(CRC64.checksum(long.span) == slow)
    }

    /// A command, its reply, and what DUMP returned on a server that is newer than Debian's.
    private static let newer: [(String, String, String)] = [
        // Redis 8.8
        ("GET copy", "$5\r\nhello\r\n", "000568656c6c6f0e00112907093607347b"),
        (
            "SMISMEMBER copy a b", "*2\r\n:1\r\n:1\r\n",
            "140d0d0000000200816102816202ff0e0011686fb8e70f2bac"
        ),
        (
            "HPEXPIRETIME copy FIELDS 2 f g", "*2\r\n:9999999999999\r\n:-1\r\n",
            "19ff9f724e180900001d1d00000006008166020101f4ff9f724e180900000981670202010001ff0e"
                + "00b6fa2bcdd106538c"
        ),
        (
            "XACK copy g 1-1", ":1\r\n",
            "1b0110000000000000000100000000000000011d1d0000000a000101000101018166020001020100"
                + "0100018176020401ff01010101010000010101670101010100000000000000010000000000000001"
                + "961d0cb4a201000001010163961d0cb4a2010000961d0cb4a2010000010000000000000001000000"
                + "000000000100406440640000000e00a0e2587d083e3fac"
        ),
        // Valkey 9.1
        ("GET copy", "$5\r\nhello\r\n", "000568656c6c6f5000ac5816e7fb6647fe"),
        (
            "SMISMEMBER copy a b", "*2\r\n:1\r\n:1\r\n",
            "140d0d0000000200816102816202ff5000ac197e562a6e5829"
        ),
        (
            "HPEXPIRETIME copy FIELDS 2 f g", "*2\r\n:9999999999999\r\n:-1\r\n",
            "16020166c001ff9f724e180900000167c002ffffffffffffffff5000416c5a347bcde622"
        ),
        (
            "XACK copy g 1-1", ":1\r\n",
            "150110000000000000000100000000000000011d1d0000000a000101000101018166020001020100"
                + "0100018176020401ff01010101010000010101670101010100000000000000010000000000000001"
                + "9a1d0cb4a2010000010101639a1d0cb4a20100009a1d0cb4a2010000010000000000000001000000"
                + "00000000015000361619d5d80fc91e"
        ),
    ]

    @Test(arguments: newer)
    func `come from newer servers, too`(command: String, reply: String, digits: String) {
        let text = Array(digits)
        let bytes = stride(from: 0, to: text.count, by: 2).map {
            UInt8(String(text[$0...$0 + 1]), radix: 16)!
        }
        let run = Runner()
        #expect(restore(bytes, run) == "+OK\r\n")
        #expect(run.run(command.split(separator: " ").map { Array($0.utf8) }) == reply)
    }

    /// A compressed payload can hold many more elements than bytes.
    @Test func `have no more elements than a transaction may look at`() {
        let run = Runner()
        _ = run("RPUSH", "k", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l")
        let list = payload(of: "k", run)
        run.context.lookedAt = CommandContext.lookedAtMax - 30
        #expect(restore(list, run) == "-ERR Bad data format\r\n")
        run.context.lookedAt = 0
        #expect(restore(list, run) == "+OK\r\n")
        #expect(run.context.lookedAt > 40)
    }

    private func document(_ bytes: [UInt8], version: UInt8 = 3, end: UInt8 = 0) -> [UInt8] {
        var writer = DumpWriter()
        writer.append(bytes.span)
        let head: [UInt8] = [7, 0x81, 0x45, 0xe2, 0x52, 0x38, 0xdf, 0x91, 0x2c, version, 5]
        return sealed(head + writer.bytes.copyBytes() + [end])
    }

    @Test func `hold a document as text or CBOR`() {
        let run = Runner()
        let text = Array("[1,null]".utf8)
        #expect(restore(document([0x82, 1, 0xf6], version: 4), run) == "+OK\r\n")
        for bad in [
            document([0x5b]), document(text, version: 4), document(text, version: 2),
            document(text, end: 2),
        ] {
            #expect(restore(bad, run) == "-ERR Bad data format\r\n")
        }
        #expect(payload(of: "copy", run) == document(text))
    }

    @Test func `of documents are charged for each value, also if they fail`() {
        let run = Runner()
        let open = Array(("[0" + String(repeating: ",0", count: 999)).utf8)
        run.context.lookedAt = CommandContext.lookedAtMax - 2000
        #expect(restore(document(open + [0x5d]), run).hasPrefix("-ERR The document is too large"))
        run.context.lookedAt = 0
        #expect(restore(document(open), run) == "-ERR Bad data format\r\n")
        #expect(run.context.lookedAt > 4000)
        #expect(restore(document(open + [0x5d]), run) == "+OK\r\n")
    }

    @Test func `of documents are limited by their text`() throws {
        let run = Runner()
        let key = Array("k".utf8)
        _ = run("JSON.SET", "k", "$", "\"" + String(repeating: #"\u0000"#, count: 100) + "\"")
        let found = run.context.keyspace.locate(key.span, in: 0)
        let handle = try #require(found)
        let results = [601, 602].map { run.context.keyspace.hasText(handle, longerThan: $0) }
        #expect(results == [true, false])
    }

    @Test(arguments: [1, 20, 100]) func `of documents can be built in pieces`(bytes: Int) throws {
        let run = Runner()
        let long = String(repeating: "n", count: 70_000)
        let text = #"{"a'\\\"\u0000":[1,[null,{"":null,"*":{}}],2.0],"b":{"\#(long)":1},"c":"é"}"#
        let whole = document(Array(text.utf8))
        var replies: [String] = []
        try DumpedValue(payload: whole.span).build(Array("k".utf8), inPiecesOf: bytes) {
            replies.append(run.run($0))
        }
        #expect(replies.count > 2 && replies.allSatisfy { !$0.hasPrefix("-") })
        #expect(payload(of: "k", run) == whole)
    }

    @Test func `damaged behind a right checksum give an error or a sound value`() {
        let run = Runner()
        _ = run("SET", "a", "a string of some length")
        _ = run("RPUSH", "b", "1", "300", "text")
        _ = run("HSET", "c", "field", "value", "other", "-70000")
        _ = run("SADD", "d", "x", "y", "5")
        _ = run("ZADD", "e", "1.5", "x", "-inf", "y")
        var values = ["a", "b", "c", "d", "e"].map { Array(payload(of: $0, run).dropLast(10)) }
        // As redis-server 7.0 writes them: a quicklist, an intset, a hash and a sorted set in
        // listpacks, the hash compressed; at last a ziplist of Redis 6.
        values += [
            [0x12, 1, 2, 16, 16, 0, 0, 0, 3, 0, 0x81, 0x78, 2, 0xdf, 0xfb, 2, 0xc1, 0x2c, 2, 0xff],
            [0x0b, 12, 2, 0, 0, 0, 2, 0, 0, 0, 1, 0, 2, 0],
            [
                0x10, 0xc3, 0x17, 0x2f, 0x0f, 0x2f, 0, 0, 0, 4, 0, 0x81, 0x61, 2, 1, 1, 0x81, 0x62,
                2, 0x9e, 0x78, 0xe0, 0x14, 0, 1, 0x1f, 0xff,
            ],
            // Hashes with fields that expire, as Redis 8 writes them.
            [
                0x18, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 3, 0, 0, 2, 2, 1, 0x61, 1, 0x78, 0, 1, 0x62, 1,
                0x79,
            ],
            [
                0x19, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 3, 0, 0, 0x1d, 0x1d, 0, 0, 0, 6, 0, 0x81, 0x62,
                2, 2, 1, 0xf4, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 3, 0, 0, 9, 0x81, 0x61, 2, 1, 1, 0, 1,
                0xff,
            ],
            [0x0a, 16, 16, 0, 0, 0, 13, 0, 0, 0, 2, 0, 0, 1, 0x61, 3, 0xf2, 0xff],
        ]
        for value in values { #expect(restore(sealed(value), run) == "+OK\r\n", "\(value)") }
        #expect(run("LRANGE", "copy", "0", "-1") == "*2\r\n$1\r\na\r\n$1\r\n1\r\n")
        var random = SeededGenerator(seed: 1)
        func draw(_ count: Int) -> Int { Int(random.below(UInt64(count))) }
        var refused = 0
        for _ in 0..<20_000 {
            var value = values[draw(values.count)]
            for _ in 0...draw(3) {
                value[draw(value.count)] = UInt8(draw(256))
            }
            if draw(4) == 0 { value.removeLast(draw(value.count)) }
            let reply = restore(sealed(value), run)
            #expect(["+OK\r\n", "-ERR Bad data format\r\n"].contains(reply), "\(value)")
            if reply.hasPrefix("-") { refused += 1 }
        }
        #expect(refused > 1000)
        run.context.keyspace.checkInvariants()
    }

    @Test func `of Redis 8 keep the times of fields`() {
        let run = Runner()
        let packed: [UInt8] = [
            0x19, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 0x03, 0x00, 0x00, 0x1d, 0x1d, 0x00, 0x00, 0x00,
            0x06, 0x00, 0x81, 0x62, 0x02, 0x02, 0x01, 0xf4, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 0x03,
            0x00, 0x00, 0x09, 0x81, 0x61, 0x02, 0x01, 0x01, 0x00, 0x01, 0xff, 0x0c, 0x00, 0xca,
            0xec, 0xa3, 0x9f, 0x96, 0xea, 0xf1, 0xda,
        ]
        #expect(restore(packed, run) == "+OK\r\n")
        #expect(run("HGETALL", "copy") == "*4\r\n" + ["b", "2", "a", "1"].map(bulk).joined())
        let times = run("HPEXPIRETIME", "copy", "FIELDS", "2", "a", "b")
        #expect(times == "*2\r\n:-1\r\n:4102444800123\r\n")
        let large: [UInt8] = [
            0x18, 0x7b, 0xd8, 0xc3, 0x2c, 0xbb, 0x03, 0x00, 0x00, 0x03, 0x02, 0x01, 0x61, 0xc0,
            0x01, 0x00, 0x01, 0x63, 0xc3, 0x09, 0x40, 0x41, 0x01, 0x78, 0x78, 0xe0, 0x34, 0x00,
            0x01, 0x78, 0x78, 0x01, 0x01, 0x62, 0xc0, 0x02, 0x0c, 0x00, 0x5d, 0x74, 0x42, 0x47,
            0xe6, 0xdf, 0x31, 0x1c,
        ]
        #expect(restore(large, run) == "+OK\r\n")
        #expect(run("HGET", "copy", "c") == bulk(String(repeating: "x", count: 65)))
        #expect(
            run("HPEXPIRETIME", "copy", "FIELDS", "3", "a", "b", "c")
                == "*3\r\n:4102444800124\r\n:4102444800123\r\n:-1\r\n")
        let set: [UInt8] = [
            0x14, 0x0d, 0x0d, 0x00, 0x00, 0x00, 0x02, 0x00, 0x81, 0x78, 0x02, 0x81, 0x79, 0x02,
            0xff, 0x0c, 0x00, 0xbe, 0x39, 0xd2, 0xd8, 0xd0, 0x4d, 0xe0, 0x4a,
        ]
        #expect(restore(set, run) == "+OK\r\n")
        #expect(run("SMISMEMBER", "copy", "x", "y", "z") == "*3\r\n:1\r\n:1\r\n:0\r\n")
        run.context.keyspace.checkInvariants()
    }

    @Test func `cannot expand without limit`() throws {
        // Ten times the letter a, twice.
        let compressed: [UInt8] = [0xc3, 5, 10, 0, 0x61, 0xe0, 0, 0]
        let both = compressed + compressed
        var reader = DumpReader(both.span, expansionMax: 19)
        var text = ByteBuffer()
        try reader.readString(into: &text)
        #expect(text.copyBytes() == [UInt8](repeating: 0x61, count: 10))
        var error: DecodeError?
        do { try reader.readString(into: &text) } catch let caught { error = caught }
        #expect(error == .invalid("compressed string"))
    }
}
