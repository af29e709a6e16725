import Bytes
import PeerProtocol
import Replication
import Testing

@Suite struct NearReadSourceTests {
    private var source = NearReadSource()

    @discardableResult
    private mutating func receive(_ position: UInt64, sent: Int64, at now: Int64, boot: UInt64 = 1)
        -> StreamVerdict
    {
        source.admit(
            ForwardHeader(group: 1, term: 0, stream: 4, position: position), boot: boot,
            sent: Instant(nanoseconds: sent), now: Instant(nanoseconds: now))
    }

    private mutating func has(_ ended: Int64, proven: Int64) -> Bool {
        source.hasWrites(endedAt: Instant(nanoseconds: ended)) { $0.nanoseconds < proven }
    }

    @Test mutating func `a write needs a proof from after the first frame that followed it`() {
        receive(0, sent: 1000, at: 10)
        #expect(!has(990, proven: 9))
        receive(1, sent: 1010, at: 20)
        #expect(!has(1005, proven: 9))
        #expect(has(990, proven: 11))
        #expect(!has(1005, proven: 11))
        receive(2, sent: 9000, at: 8000)
        #expect(has(1005, proven: 21))
        // An older snapshot has replaced the state.
        #expect(!has(1005, proven: 0))
    }

    @Test mutating func `the clock of a restarted sender starts over`() {
        receive(0, sent: 1000, at: 10)
        #expect(has(990, proven: 11))
        receive(0, sent: 5, at: 20, boot: 2)
        #expect(!has(4, proven: 11))
    }

    @Test mutating func `frames count once and in order`() {
        #expect(receive(0, sent: 1, at: 1) == .take)
        #expect(receive(0, sent: 1, at: 2) == .ignore)
        #expect(receive(2, sent: 3, at: 3) == .gap)
    }
}
