import Bytes
import Raft
import Snapshot
import Testing

@testable import Groups
@testable import Snapshotting

/// How long snapshot files are kept for clients that copy them.
@Suite struct SnapshotExportsTests {
    private let start = Instant(nanoseconds: 0)

    private func id(_ index: LogIndex, group: UInt32 = 1) -> SnapshotID {
        SnapshotID(group: GroupID(group), index: index, term: 1)
    }

    @Test func `a file is removed at once unless a reader was active recently`() {
        var exports = SnapshotExports()
        #expect(exports.letGo(id(1), fileBytes: 1) == id(1))
        exports.pin(id(2), now: start)
        #expect(exports.letGo(id(2), fileBytes: 1) == nil)
        exports.pin(id(2), now: start + .seconds(50))
        #expect(exports.expire(now: start + .seconds(109), isDiskTight: false) == [])
        #expect(exports.isPinned(id(2)))
        #expect(exports.expire(now: start + .seconds(110), isDiskTight: false) == [id(2)])
        #expect(!exports.isPinned(id(2)))
    }

    @Test func `a snapshot that the node still needs outlives its pin`() {
        var exports = SnapshotExports()
        exports.pin(id(1), now: start)
        #expect(exports.expire(now: start + .seconds(60), isDiskTight: true) == [])
        #expect(exports.letGo(id(1), fileBytes: 1) == id(1))
    }

    @Test func `each group keeps one extra file, and none on a full disk`() {
        var exports = SnapshotExports()
        for index in 1...3 as ClosedRange<LogIndex> { exports.pin(id(index), now: start) }
        exports.pin(id(1, group: 2), now: start)
        #expect(exports.letGo(id(1), fileBytes: 1) == nil)
        #expect(exports.letGo(id(1, group: 2), fileBytes: 1) == nil)
        #expect(exports.letGo(id(2), fileBytes: 1) == id(1))
        #expect(exports.expire(now: start, isDiskTight: false) == [])
        #expect(exports.expire(now: start, isDiskTight: true).sorted() == [id(2), id(1, group: 2)])
        #expect(exports.isPinned(id(3)))
    }
}
