import PeerProtocol
import Testing

@testable import Replication

@Suite struct InboundStreamTests {
    private func header(_ term: UInt64, _ stream: UInt64, _ position: UInt64) -> ForwardHeader {
        ForwardHeader(group: 1, term: term, stream: stream, position: position)
    }

    @Test func `frames are taken in order, each once`() {
        var stream = InboundStream()
        #expect(stream.judge(header(3, 1, 0), boot: 1) == .take)
        #expect(stream.judge(header(3, 1, 0), boot: 1) == .ignore)
        #expect(stream.judge(header(3, 1, 2), boot: 1) == .gap)
        #expect(stream.judge(header(3, 1, 1), boot: 1) == .take)
        #expect(stream.judge(header(3, 1, 2), boot: 1) == .take)
    }

    @Test func `a stream must start at position 0`() {
        var stream = InboundStream()
        #expect(stream.judge(header(3, 1, 1), boot: 1) == .gap)
        #expect(stream.judge(header(3, 1, 0), boot: 1) == .take)
        #expect(stream.judge(header(3, 2, 1), boot: 1) == .gap)
        // The previous stream continues until the new one begins.
        #expect(stream.judge(header(3, 1, 1), boot: 1) == .take)
    }

    @Test func `an older stream, term or start is ignored`() {
        var stream = InboundStream()
        #expect(stream.judge(header(3, 2, 0), boot: 2) == .take)
        #expect(stream.judge(header(3, 1, 0), boot: 2) == .ignore)
        #expect(stream.judge(header(2, 9, 0), boot: 2) == .ignore)
        #expect(stream.judge(header(9, 9, 0), boot: 1) == .ignore)
        #expect(stream.judge(header(3, 2, 1), boot: 2) == .take)
        #expect(stream.judge(header(4, 1, 0), boot: 2) == .take)
        #expect(stream.judge(header(1, 1, 0), boot: 3) == .take)
    }

    @Test func `nothing is accepted from a spoiled stream, but its successor is`() {
        var stream = InboundStream()
        #expect(stream.judge(header(3, 1, 0), boot: 1) == .take)
        stream.spoil()
        #expect(stream.judge(header(3, 1, 1), boot: 1) == .ignore)
        #expect(stream.judge(header(3, 1, 2), boot: 1) == .ignore)
        #expect(stream.judge(header(3, 2, 0), boot: 1) == .take)
        #expect(stream.judge(header(3, 2, 1), boot: 1) == .take)
    }
}
