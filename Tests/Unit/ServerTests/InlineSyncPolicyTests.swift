import Bytes
import DataFiles
import Testing

@testable import Server

@Suite struct InlineSyncPolicyTests {
    private let now = Instant(nanoseconds: 0)

    /// Whether a node without peers syncs a batch inline, after `history`.
    private func admits(
        bytes: Int = 512, syncTime: Interval = .microseconds(200),
        after history: (inout InlineSyncPolicy) -> Void = { _ in }
    ) -> Bool {
        var policy = InlineSyncPolicy()
        policy.hasPeers = false
        _ = policy.admit(1, bytes: 512, syncTime: syncTime, now: now)
        policy.noteWritten(upTo: 1)
        policy.noteTurn(hasOutput: true, hasMoreWork: false, now: now)
        history(&policy)
        return policy.admit(3, bytes: bytes, syncTime: syncTime, now: now)
    }

    @Test func `only small batches on a fast disk are synced inline`() {
        #expect(admits())
        #expect(!admits(bytes: 1 << 20))
        #expect(!admits(syncTime: .milliseconds(5)))
    }

    @Test func `peers, other work and a batch in flight keep syncs on the log thread`() {
        let results = [
            admits { $0.hasPeers = true },
            admits { $0.noteTurn(hasOutput: false, hasMoreWork: true, now: now) },
            admits { _ = $0.admit(2, bytes: 512, syncTime: .microseconds(200), now: now) },
        ]
        #expect(results == [false, false, false])
    }

    @Test func `a read pauses inline syncs for a while`() {
        let results = [now, Instant(nanoseconds: -1_000_000_000)].map { time in
            admits { $0.noteTurn(hasOutput: true, hasMoreWork: false, now: time) }
        }
        #expect(results == [false, true])
    }
}
