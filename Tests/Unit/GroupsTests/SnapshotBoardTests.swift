import Bytes
import Raft
import Snapshot
import Testing

@testable import Groups
@testable import NodeCore
@testable import Snapshotting

@Suite struct SnapshotterTests {
    @Test func `a transfer that a new leader resumes is acknowledged to that leader`() {
        let group = GroupID(1)
        let id = SnapshotID(group: group, index: 70, term: 2)
        var board = Snapshotter(
            listed: [], now: ClockReading(boot: Instant(nanoseconds: 0), wall: 0))
        board.add(group, [], isInherited: false)
        let isNew = [(NodeID(2), Term(2)), (NodeID(3), Term(3))].map { leader, term in
            board.receive(id, fileBytes: 1000, from: leader, leaderTerm: term)
        }
        #expect(isNew == [true, false])
        let receiving = board.groups[group].receiving
        #expect(receiving?.from == NodeID(3) && receiving?.leaderTerm == 3)
    }

    /// Sends a large file for ten seconds to a follower that acknowledges at once. Returns how much it has then.
    private func transferred(rate: Int, isThrottled: Bool) -> Int {
        let (group, limits) = (GroupID(1), NodeLimits())
        let id = SnapshotID(group: group, index: 70, term: 2)
        let summary = SnapshotSummary(
            header: SnapshotHeader(id: id, clusterHigh: 1, clusterLow: 2), chunks: 1,
            rawBytes: 20 << 20, fileBytes: 20 << 20, rawChecksum: 0)
        var now = Instant(nanoseconds: 0)
        var board = Snapshotter(listed: [], now: ClockReading(boot: now, wall: 0))
        board.add(group, [], isInherited: false)
        board.moveBudget.refill(rate: rate, now: now)
        board.send(
            StoredSnapshot(summary), to: NodeID(2), leaderTerm: 2,
            pieceBytes: limits.snapshotPieceBytes, now: now)
        for _ in 0..<100 {
            now = now + .milliseconds(100)
            board.moveBudget.refill(rate: rate, now: now)
            board.resume(group, 0, isThrottled: isThrottled, limits, now: now)
            while let sending = board.groups[group].sending.first,
                sending.acknowledged < sending.asked
            {
                board.heard(group, 0, now: now)
                board.acknowledged(group, 0, upTo: sending.asked, isRewind: false, limits, now: now)
            }
            board.checkInvariants()
        }
        let sending = board.groups[group].sending[0]
        #expect(sending.heardAt == now || sending.asked == sending.fileBytes, "it would time out")
        return sending.acknowledged
    }

    @Test(arguments: [1, 10_000, 1_000_000])
    func `a throttled transfer keeps to the rate, and does not time out`(rate: Int) {
        let piece = NodeLimits().snapshotPieceBytes
        let charged = transferred(rate: rate, isThrottled: true) - piece
        #expect(charged >= 10 * rate && charged <= 10 * rate + piece)
    }

    @Test func `a repair is not throttled, and nothing is at a rate of zero`() {
        #expect(transferred(rate: 1, isThrottled: false) == 20 << 20)
        #expect(transferred(rate: 0, isThrottled: true) == 20 << 20)
    }

    @Test func `an idle hour earns only a short burst`() {
        var budget = MoveBudget()
        let start = Instant(nanoseconds: 0)
        budget.refill(rate: 1000, now: start)
        budget.refill(rate: 1000, now: start + .seconds(3600))
        let granted = [200, 1].map { budget.spend($0) }
        #expect(granted == [true, false])
    }
}
