import Bytes
import PeerProtocol
import Snapshot
import Testing

@Suite struct CompressedFrameTests {
    enum Contents: CaseIterable { case valid, nested, handshake, truncated, damaged, oversized }

    private func frame(_ kind: PeerFrameKind, _ body: [UInt8] = []) -> [UInt8] {
        var writer = FrameWriter()
        writer.open(kind)
        writer.bytes.append(body)
        writer.close()
        return writer.bytes.copyBytes()
    }

    private func compressed(_ run: [UInt8]) -> [UInt8] {
        var body = ByteBuffer()
        body.append(varint: UInt64(run.count))
        let isShorter = Compression.compress(run.span, into: &body)
        #expect(isShorter)
        return frame(.compressed, body.copyBytes())
    }

    @Test(arguments: Contents.allCases)
    func `anything but a short run of whole frames ends the link`(contents: Contents) throws {
        let cluster = try EngineCluster.formed()
        var run = Array(
            repeatElement(frame(.loads), count: contents == .oversized ? 8000 : 50).joined())
        switch contents {
        case .valid, .oversized: break
        case .nested: run += compressed(run)
        case .handshake: run += frame(.refused)
        case .truncated: run.removeLast()
        case .damaged: run[5] ^= 1
        }
        cluster.inject(compressed(run), from: 0, to: 1)
        cluster.run(milliseconds: 20)
        let isRefused = cluster.lines.contains { $0.contains("peer-protocol-error") }
        #expect(isRefused == (contents != .valid))
    }
}
