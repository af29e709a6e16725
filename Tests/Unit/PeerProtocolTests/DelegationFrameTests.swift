import Bytes
import PeerProtocol
import Raft
import Testing

@Suite struct DelegationFrameTests {
    private func decode(_ bytes: [UInt8]) -> DelegationFrame? {
        var reader = ByteReader(bytes.span)
        return try? DelegationFrame(from: &reader)
    }

    @Test(arguments: [
        DelegationFrame.Step.request(floor: 3, ceiling: 900), .renew, .preparing(bytes: 1 << 40),
        .sending(bytes: 7), .throttled, .installed(800), .declined,
    ])
    func `a step is decoded whole or not at all`(step: DelegationFrame.Step) {
        let frame = DelegationFrame(term: 300, receiver: NodeID(4), step)
        var buffer = ByteBuffer()
        frame.encode(into: &buffer)
        let bytes = buffer.copyBytes()
        #expect(decode(bytes) == frame)
        for length in bytes.indices { #expect(decode(Array(bytes.prefix(length))) == nil) }
    }
}
