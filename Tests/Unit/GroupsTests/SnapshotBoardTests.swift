import Bytes
import Raft
import Snapshot
import Testing

@testable import Groups
@testable import NodeCore

@Suite struct SnapshotBoardTests {
    @Test func `a transfer that a new leader resumes is acknowledged to that leader`() {
        let group = GroupID(1)
        let id = SnapshotID(group: group, index: 70, term: 2)
        var board = SnapshotBoard(
            listed: [], now: ClockReading(boot: Instant(nanoseconds: 0), wall: 0))
        board.add(group, [], isInherited: false)
        let isNew = [(NodeID(2), Term(2)), (NodeID(3), Term(3))].map { leader, term in
            board.receive(id, fileBytes: 1000, from: leader, leaderTerm: term)
        }
        #expect(isNew == [true, false])
        let receiving = board.groups[group].receiving
        #expect(receiving?.from == NodeID(3) && receiving?.leaderTerm == 3)
    }
}
