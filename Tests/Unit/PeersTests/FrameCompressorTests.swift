import Bytes
import PeerProtocol
import Testing

@testable import Peers

@Suite struct FrameCompressorTests {
    private func frame(_ kind: PeerFrameKind, _ body: [UInt8]) -> [UInt8] {
        var writer = FrameWriter()
        writer.open(kind)
        writer.bytes.append(body)
        writer.close()
        return writer.bytes.copyBytes()
    }

    private func text(_ count: Int) -> [UInt8] { (0..<count).map { UInt8($0 % 7) } }

    private func compress(_ bytes: [UInt8], from start: Int = 0) -> [UInt8] {
        var output = ByteBuffer(bytes)
        var compressor = FrameCompressor()
        let saved = compressor.compress(&output, from: start)
        let wire = output.copyBytes()
        #expect(saved == bytes.count - wire.count)
        return wire
    }

    private func restore(_ wire: [UInt8]) throws -> (bytes: [UInt8], kinds: [PeerFrameKind]) {
        var restored = ByteBuffer()
        var kinds: [PeerFrameKind] = []
        var offset = 0
        while offset < wire.count {
            let rest = wire.span.extracting(offset..<wire.count)
            guard let frame = try PeerFrame(in: rest) else { break }
            kinds.append(frame.kind)
            if frame.kind == .compressed {
                try FrameCompressor.expand(frame.body, into: &restored)
            } else {
                restored.append(rest.extracting(0..<frame.length))
            }
            offset += frame.length
        }
        return (restored.copyBytes(), kinds)
    }

    private func expandedCount(_ body: [UInt8]) -> Int? {
        var run = ByteBuffer()
        do { try FrameCompressor.expand(body.span, into: &run) } catch { return nil }
        return run.count
    }

    @Test func `runs keep their order around handshakes and snapshots`() throws {
        var bytes = frame(.hello, text(500))
        for _ in 0..<50 { bytes += frame(.raft, text(40)) }
        bytes += frame(.snapshotPiece, text(500))
        for _ in 0..<2 { bytes += frame(.reply, text(PeerLimits.bodyBytesMax)) }
        bytes += frame(.raft, text(10))
        let wire = compress(bytes)
        let restored = try restore(wire)
        #expect(restored.bytes == bytes && wire.count < 2000)
        #expect(
            restored.kinds == [
                .hello, .compressed, .snapshotPiece, .compressed, .compressed, .raft,
            ])
    }

    @Test func `random bytes travel as they are`() {
        var random = SeededGenerator(seed: 1)
        let noise = (0..<PeerLimits.bodyBytesMax).map { _ in
            UInt8(truncatingIfNeeded: random.next())
        }
        let bytes = frame(.raft, noise)
        #expect(compress(bytes) == bytes)
    }

    @Test func `the rest of a partly written frame is left alone`() {
        let whole = frame(.raft, text(1000))
        let rest = Array(whole.suffix(700))
        #expect(compress(rest + whole, from: rest.count) == rest + compress(whole))
    }

    @Test func `a block must yield exactly the length that it claims`() {
        let block = Array(compress(frame(.raft, text(991))).dropFirst(PeerLimits.headerBytes + 2))
        func body(claiming count: UInt64, _ block: [UInt8]) -> [UInt8] {
            var bytes = ByteBuffer()
            bytes.append(varint: count)
            return bytes.copyBytes() + block
        }
        #expect(expandedCount(body(claiming: 1000, block)) == 1000)
        for count: UInt64 in [0, 999, 1001, 65537, 1 << 40, .max] {
            #expect(expandedCount(body(claiming: count, block)) == nil)
        }
        for length in block.indices {
            #expect(expandedCount(body(claiming: 1000, Array(block.prefix(length)))) == nil)
        }
    }
}
