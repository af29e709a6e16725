import Bytes
import Raft
import Testing
import WAL

@testable import Simulator

/// What a repair keeps if files are missing in between.
@Suite struct RepairChoiceTests {
    @Test func `a spare file below a gap does not lose the segments after it`() throws {
        let life = try ManySegments(leavingGap: true)
        let disk = life.killed()
        disk.flip(6, 20)
        let log = try WALRecovery.open(disk, life.parameters, mayRepair: true, snapshots: { [] })
        #expect(log.wasCut == true)
        #expect(log.lastBatch == life.lastBatch[5])
        #expect(log.repair?.setAside == [7, 6])
        #expect(log.obsoleteSegments == [2])
        #expect(log.groups[0].term == life.term && log.groups[0].vote == life.vote)
    }

    @Test func `damage in an unneeded segment does not lose the segments after it`() throws {
        let life = try ManySegments(leavingGap: true)
        let disk = life.killed()
        disk.remove(2)
        disk.flip(6, 20)
        let log = try WALRecovery.open(disk, life.parameters, mayRepair: true, snapshots: { [] })
        #expect(log.lastBatch == life.lastBatch[5])
        #expect(log.obsoleteSegments == [])
    }

    /// The node measures its replay before it seals its first batch.
    @Test func `entries of a lost first segment cannot be fetched`() throws {
        let life = try ManySegments(leavingGap: false)
        let disk = life.killed()
        disk.remove(1)
        var log = try WALRecovery.open(disk, life.parameters, mayRepair: true, snapshots: { [] })
        #expect(log.groups[0].firstIndex > 1)
        let writer = log.takeWriter()
        #expect(writer.firstIndex(of: GroupID(1)) == 1, "the cut is not sealed yet")
        #expect(writer.fetch(group: GroupID(1), from: 1, upTo: 1, maxBytes: 0) == nil)
        #expect(writer.bytes(from: 1, of: GroupID(1)) == 0)
    }

    @Test func `a repair keeps the segments that continue the log`() throws {
        let life = try ManySegments(leavingGap: false)
        let disk = life.killed()
        disk.remove(3)
        disk.flip(6, 20)
        let log = try WALRecovery.open(disk, life.parameters, mayRepair: true, snapshots: { [] })
        #expect(log.lastBatch == life.lastBatch[2])
        #expect(log.repair?.setAside == [6, 5, 4])
        // The run continues a snapshot.
        let snapshot = WALSnapshot(group: GroupID(1), index: life.lastIndex[3]!, term: 1)
        let joined = try WALRecovery.open(
            disk, life.parameters, mayRepair: true, snapshots: { [snapshot] })
        #expect(joined.lastBatch == life.lastBatch[5])
        #expect(joined.groups[0].firstIndex == snapshot.index + 1)
        #expect(joined.groups[0].lastIndex == life.lastIndex[5])
        #expect(joined.groups[0].term == life.term)
    }
}
