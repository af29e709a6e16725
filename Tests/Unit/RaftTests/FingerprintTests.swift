import Bytes
import Testing

@testable import Raft

/// `RaftCore.encodeState` decides which states of a small model are the same.
@Suite struct `Fingerprints of replicas` {
    @Test func `a new field is added to the fingerprint, or left out on purpose`() {
        // If a size differs, check whether `RaftCore+Fingerprint.swift` must encode the new field,
        // then update it here. `witnesses` is left out: no model has any. So is `doubtsLeader`: none sleeps.
        // And `skippedUpTo`: none prefers a snapshot. And `isLoading`: none loads one. And `isWarmingUp` and `yieldedTerm`.
        // And `backlogEnd`, `allowance` and `throttledBytes`: none is throttled. And `commitLimit`: none takes a cut.
        // And `slack`, `estimate` and `windowScale`: none has distant peers. And `electionStep`: none times its syncs.
        // And `notices`: none defers a commit notice. And `stall`: none has etcd clients.
        // And `isCommitPaused`: none has a slow apply.
        #expect(MemoryLayout<RaftCore>.size == 1146)
        #expect(MemoryLayout<Progress>.size == 280)
        #expect(MemoryLayout<Durability>.size == 104)
        #expect(MemoryLayout<PairLiveness.Peer>.size == 400)
    }

    @Test func `the same state later has the same fingerprint, another state has another`() {
        func encoding(startedAt start: Int64, seenAt offset: Int64, term: Term = 3) -> [UInt8] {
            var restored = RestoredGroup()
            restored.term = term
            let now = Instant(nanoseconds: start)
            let configuration = RaftConfiguration(
                id: NodeID(1), members: [NodeID(1), NodeID(2), NodeID(3)])
            let core = RaftCore(configuration, restored: restored, seed: 7, now: now)
            var bytes = ByteBuffer()
            core.encodeState(into: &bytes, now: Instant(nanoseconds: start + offset))
            return bytes.copyBytes()
        }
        let state = encoding(startedAt: 1_000_000_000, seenAt: 0)
        #expect(encoding(startedAt: 9_000_000_000, seenAt: 0) == state)
        #expect(encoding(startedAt: 1_000_000_000, seenAt: 1_000_000) != state)
        #expect(encoding(startedAt: 1_000_000_000, seenAt: 0, term: 4) != state)
    }
}
