import Bytes
import Testing

@Suite struct ByteBufferTests {
    @Test func `what is appended is read back in order`() throws {
        var buffer = ByteBuffer()
        buffer.append(littleEndian: UInt32(0xdead_beef))
        buffer.append(varint: 300)
        buffer.append(lengthPrefixed: [1, 2, 3].span)
        buffer.append("ok")
        var reader = ByteReader(buffer.readable)
        let word = try reader.read(UInt32.self)
        let number = try reader.readVarint()
        let three = try reader.readLengthPrefixed().count
        let rest = reader.remaining
        #expect(word == 0xdead_beef)
        #expect(number == 300)
        #expect(three == 3)
        #expect(rest == 2)
    }

    @Test func `consuming and growing keeps the unread bytes`() {
        var generator = SeededGenerator(seed: 7)
        var buffer = ByteBuffer()
        var model: [UInt8] = []
        for _ in 0..<2000 {
            let added = (0..<Int(generator.below(40))).map { _ in UInt8(generator.below(256)) }
            buffer.append(added)
            model += added
            let dropped = Int(generator.below(UInt64(model.count + 1)))
            buffer.consume(dropped)
            model.removeFirst(dropped)
            let same = buffer.copyBytes() == model
            #expect(same)
        }
    }

    @Test func `varints cover the whole range and refuse overflow`() throws {
        for value in [0, 1, 127, 128, 16383, 16384, UInt64.max] {
            var buffer = ByteBuffer()
            buffer.append(varint: value)
            var reader = ByteReader(buffer.readable)
            let back = try reader.readVarint()
            #expect(back == value)
        }
        let over: [UInt8] = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02]
        #expect(throws: DecodeError.invalid("varint")) {
            var reader = ByteReader(over.span)
            _ = try reader.readVarint()
        }
    }

    @Test func `the checksum is the published CRC-32C`() {
        let digits = Array("123456789".utf8)
        #expect(CRC32C.checksum(digits.span) == 0xe306_9283)
        let first = CRC32C.checksum(digits.span.extracting(0..<4))
        #expect(CRC32C.checksum(digits.span.extracting(4..<9), continuing: first) == 0xe306_9283)
    }

    @Test func `a checksum is the same at once as byte by byte`() {
        let bytes = (0..<5000).map { UInt8(truncatingIfNeeded: $0 * $0 / 7) }
        var running: UInt32 = 1
        for last in 1..<bytes.count {
            running = CRC32C.checksum(bytes.span.extracting(last...last), continuing: running)
            #expect(CRC32C.checksum(bytes.span.extracting(1...last), continuing: 1) == running)
        }
    }

    @Test func `the hash is the published SipHash-2-4`() {
        let hash = SipHash(key0: 0x0706_0504_0302_0100, key1: 0x0f0e_0d0c_0b0a_0908)
        let message = (0..<15).map { UInt8($0) }
        #expect(hash.hash(message.span) == 0xa129_ca61_49be_45e5)
    }
}

@Suite struct ByteBufferMemoryTests {
    @Test func `ranges that are taken out hold little more memory than they use`() {
        var buffer = ByteBuffer()
        for number in 0..<50 { buffer.append(repeating: UInt8(number), count: 1000) }
        for number in 0..<50 {
            let taken = buffer.takeOut(0..<1000)
            let (bytes, capacity) = (taken.copyBytes(), taken.capacity)
            #expect(bytes == Array(repeating: UInt8(number), count: 1000))
            #expect(capacity <= 2000)
        }
    }

    @Test func `a tight reservation leaves at most an eighth unused`() {
        var buffer = ByteBuffer()
        buffer.append(repeating: 0, count: 80_000)
        buffer.reserveTightly(1)
        let capacity = buffer.capacity
        #expect((80_001...90_000).contains(capacity))
    }
}
