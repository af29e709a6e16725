import Bytes
import PeerProtocol
import Store
import Testing

@testable import Replication

@Suite struct ReassemblyTests {
    static let origin = Origin(node: 1, boot: 1)

    private func add(
        _ text: String, _ command: UInt64, at offset: UInt64, _ origin: Origin = origin,
        time: Int64 = 0, to reassembly: inout Reassembly
    ) -> UInt64 {
        let bytes = Array(text.utf8)
        return reassembly.add(
            bytes.span, origin: origin, command: command, offset: offset, time: time)
    }

    private func take(
        _ command: UInt64, _ length: UInt64, _ origin: Origin = origin,
        from reassembly: inout Reassembly
    ) -> String? {
        let owner = reassembly.take(
            origin: origin, reference: LargeReference(command: command, length: length))
        guard let owner else { return nil }
        return String(decoding: owner.span.copied, as: UTF8.self)
    }

    @Test func `fragments in order make a command, repetitions and gaps do not count`() {
        var reassembly = Reassembly()
        #expect(add("abc", 1, at: 0, to: &reassembly) == 3)
        #expect(add("abc", 1, at: 0, to: &reassembly) == 3)
        #expect(add("xyz", 1, at: 4, to: &reassembly) == 3)
        #expect(add("de", 1, at: 3, to: &reassembly) == 5)
        #expect(add("q", 2, at: 0, to: &reassembly) == 1)
        #expect(reassembly.byteCount == 6)
        #expect(take(1, 5, from: &reassembly) == "abcde")
        #expect(take(1, 5, from: &reassembly) == nil)
        #expect(reassembly.byteCount == 1)
    }

    @Test func `an incomplete command is not returned`() {
        var reassembly = Reassembly()
        _ = add("abc", 1, at: 0, to: &reassembly)
        #expect(take(1, 4, from: &reassembly) == nil)
        #expect(reassembly.byteCount == 0)
        #expect(add("d", 1, at: 3, to: &reassembly) == 0)
    }

    @Test func `a new start of the origin drops its unfinished commands`() {
        var reassembly = Reassembly()
        _ = add("abc", 1, at: 0, to: &reassembly)
        _ = add("o", 1, at: 0, Origin(node: 2, boot: 1), to: &reassembly)
        _ = add("n", 1, at: 0, Origin(node: 1, boot: 2), to: &reassembly)
        #expect(take(1, 3, from: &reassembly) == nil)
        #expect(take(1, 1, Origin(node: 2, boot: 1), from: &reassembly) == "o")
        #expect(take(1, 1, Origin(node: 1, boot: 2), from: &reassembly) == "n")
        #expect(reassembly.byteCount == 0)
    }

    @Test func `a command without a new fragment for a minute of log time is dropped`() {
        var reassembly = Reassembly()
        _ = add("abc", 1, at: 0, time: 1000, to: &reassembly)
        _ = add("x", 2, at: 0, time: 61_000, to: &reassembly)
        #expect(reassembly.byteCount == 4)
        _ = add("y", 2, at: 1, time: 61_001, to: &reassembly)
        #expect(reassembly.byteCount == 2)
        #expect(take(1, 3, from: &reassembly) == nil)
    }

    @Test func `an image contains all fragments, even beyond the limit`()
        throws
    {
        // `add` keeps the newest command whatever its length, and an image must preserve it.
        var image = ByteBuffer()
        let count = ReplicationLimits.partialCommandBytesMax + 1
        for number in [1, 1, 1, 7, UInt64(count)] { image.append(varint: number) }
        image.append(littleEndian: UInt32(0))
        image.append(littleEndian: Int64(5))
        var reader = ByteReader(image.readable)
        let reassembly = try Reassembly(decoding: &reader)
        #expect(reassembly.isLoading)
        #expect(reader.remaining == 0)
    }

    @Test func `different contents have different digests`() {
        func digest(_ pieces: [String]) -> UInt64 {
            var reassembly = Reassembly()
            var offset: UInt64 = 0
            for piece in pieces { offset = add(piece, 1, at: offset, to: &reassembly) }
            var hash = StateHash(seed: 1)
            reassembly.feed(into: &hash)
            return hash.value
        }
        #expect(digest(["ab", "c"]) == digest(["a", "bc"]))
        #expect(digest(["abc"]) != digest(["abd"]))
    }
}
