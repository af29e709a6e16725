import Bytes
import JSONStore
import Store
import Testing

@Suite struct StoredJSONTests {
    @Test func `numbers keep their kinds and bits`() {
        let powers = (0..<63).map { Int64(1) << $0 }
        let integers = powers.flatMap { [$0, $0 - 1, -$0, ~$0] } + [.min, .max]
        let doubles: [Double] = [
            0, -0.0, 1, 0.1, 0.1 + 0.2, -19.99, 1e-7, 1e-8, 2_147_483_646.9, 2_147_483_647,
            -2_147_483_648, .leastNonzeroMagnitude, .greatestFiniteMagnitude,
        ]
        let all = ModelValue.array(
            integers.map { .integer($0) } + doubles.map { .double(bits: $0.bitPattern) })
        #expect(all.withNode(ModelValue.init) == all)
        #expect(ModelValue.unsigned(7).withNode(ModelValue.init) == .integer(7))
    }

    @Test(arguments: [1, 3, 1000])
    func `a repeated name keeps its first place and its last value`(names: Int) {
        func members(_ value: ModelValue) -> [(String, ModelValue)] {
            (0..<names).map { ("\($0)", value) }
        }
        let inner = ModelValue.object([("a", .null), ("b", .null), ("a", .integer(1))])
        let input = ModelValue.array([.object(members(.null) + members(inner).reversed())])
        let expected = ModelValue.array([
            .object(members(.object([("a", .integer(1)), ("b", .null)])))
        ])
        #expect(input.withNode(ModelValue.init) == expected)
    }

    @Test func `a size counts nodes, bytes and depth, up to a limit`() {
        let value = ModelValue.object([("a", .array([.null, .array([])])), ("b", .text(bytes: 3))])
        let size = value.withNode { $0.size() }
        #expect([size.nodes, size.bytes, size.depth, size.members] == [5, 15, 3, 2])
        #expect(value.withNode { $0.size(nodesMax: 2) }.nodes == 3)
    }

    @Test func `a size counts only the members that get an index`() {
        let wide = ModelValue.object((0..<1000).map { ("\($0)", .null) })
        let value = ModelValue.object([("wide", wide), ("long", .text(bytes: 5000))])
        #expect(value.withNode { $0.size() }.indexedMembers == 1000)
    }

    @Test func `a document of 1 KB takes at most one and a half times its text`() {
        let elements: [(text: String, value: ModelValue)] = [
            ("7", .integer(7)), ("0.5", .double(bits: 0.5.bitPattern)), ("[]", .array([])),
            (#"{"a":99}"#, .object([("a", .integer(99))])), (#""xxxxxxxx""#, .text(bytes: 8)),
        ]
        for (text, value) in elements {
            let replica = DocumentReplica(
                .array(Array(repeating: value, count: 1024 / (text.count + 1))))
            #expect(replica.memoryBytes <= 1536, "\(text)")
        }
    }

    @Test func `an edit during a snapshot copies a few pages, whatever the shape`() {
        let text = ModelValue.text(bytes: 500)
        let shapes: [(value: ModelValue, location: [Int])] = [
            (.array(Array(repeating: text, count: 2000)), [1000]),
            (.object((0..<2000).map { ("\($0)", text) }), [1000]),
            (.array([.null, .text(bytes: 1 << 20)]), [0]),
            (.object([(String(repeating: "n", count: 1 << 20), .null)]), [0]),
            (
                (0..<128).reduce(.null) { inner, _ in
                    .array([inner] + Array(repeating: text, count: 16))
                },
                Array(repeating: 0, count: 128)
            ),
        ]
        for (value, location) in shapes {
            let replica = DocumentReplica(value)
            _ = replica.image {
                ModelValue.text(bytes: 3000).withNode {
                    replica.document.replace(at: location.span, with: $0)
                }
                let held = replica.keyspace.imageHeldBytes
                #expect((1..<32 << 10).contains(held))
            }
        }
    }

    @Test func `an image with any byte damaged is refused`() {
        let member = ModelValue.array([.integer(300), .double(bits: 1), .text(bytes: 200)])
        let replica = DocumentReplica(
            .array([member, .object((0..<10).map { ("\($0)", member) })]))
        let image = replica.image()
        var random = SeededGenerator(seed: 1)
        for offset in image.indices where image[offset] != 0x78 {
            var damaged = image
            damaged[offset] ^= 1 << random.below(8)
            #expect(throws: (any Error).self) { try replica.load(damaged) }
        }
    }

    @Test(
        arguments: [
            [0x85], [0xC3, 0], [2, 0x61], [0xC5, 1], [0xC1, 1, 1, 0x61], [0xC2, 1, 0], [0xC9, 0],
            [0xC2, 2, 0x80, 0x80], [0x83, 1, 0, 0, 0, 0, 0, 0, 0],
            [0x84, 0, 0, 0, 0, 0, 0, 0xF0, 0x7F],
        ] as [[UInt8]])
    func `a malformed value is refused without the help of a checksum`(value: [UInt8]) {
        let (head, page) = ([0, 0, UInt8(value.count)] + value, [1] + value)
        #expect(throws: DecodeError.self) {
            var reader = ByteReader(head.span)
            _ = try StoredJSON(head: &reader)
        }
        let isValid = StoredJSON.isValid(key: Span(), value: page.span, inTree: 0)
        #expect(!isValid)
    }
}
