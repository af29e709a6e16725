import Bytes
import Raft
import Testing

@testable import Simulator
@testable import Snapshot

@Suite struct SnapshotCrashTests {
    private let old = SnapshotID(group: GroupID(1), index: 10, term: 1)
    private let new = SnapshotID(group: GroupID(1), index: 20, term: 2)
    private let fetched = SnapshotID(group: GroupID(2), index: 5, term: 1)

    /// The life of a node: an old snapshot, a newer one, the removal of the old one, and one from a
    /// peer.
    private func life() -> [SnapshotCommand] {
        let file = file(typicalBytes(900, seed: 3), someHeader(fetched)).bytes
        return writing(typicalBytes(700, seed: 1), someHeader(old))
            + writing(typicalBytes(800, seed: 2), someHeader(new))
            + [.remove(old)] + receiving(file, fetched, pieceBytes: 200)
    }

    @Test func `a power cut at any step leaves what was durable, and nothing that is not whole`()
        throws
    {
        let whole = Bench()
        whole.run(life())
        let changes = Int.max - whole.disk.changesLeft
        #expect(changes >= 25)
        for step in 0...changes {
            for seed in 0..<20 as Range<UInt64> {
                let bench = Bench()
                bench.disk.changesLeft = step
                var wasRemoving = false
                for command in life() {
                    if case .remove = command { wasRemoving = true }
                    bench.run(command)
                    if bench.disk.changesLeft == 0 { break }
                }
                var expected: Set<SnapshotID> = []
                for event in bench.events {
                    if case .durable(let summary) = event { expected.insert(summary.id) }
                }
                var random = SeededGenerator(seed: seed &* 1000 &+ UInt64(step))
                cutPower(of: bench.disk, &random)
                try check(bench.disk, atLeast: expected, mayLackOld: wasRemoving)
            }
        }
    }

    /// Any part of what was not synced may survive.
    private func cutPower(of disk: VirtualSnapshots, _ random: inout SeededGenerator) {
        disk.powerCut(keepsNames: random.below(2) == 0) { bytes in
            let left = Array(bytes.prefix(Int(random.below(UInt64(bytes.count + 1)))))
            // Perhaps only the length survives.
            return random.below(2) == 0 ? left.map { _ in 0 } : left
        }
        disk.changesLeft = .max
    }

    private func check(
        _ disk: VirtualSnapshots, atLeast expected: Set<SnapshotID>, mayLackOld: Bool
    )
        throws
    {
        let bench = Bench(disk)
        let listing = try bench.executor.list()
        #expect(listing.damaged.isEmpty)
        let found = listing.snapshots.map(\.id)
        for id in expected where !(id == old && mayLackOld) { #expect(found.contains(id)) }
        for summary in listing.snapshots {
            let verified = try bench.executor.verify(summary.id)
            #expect(verified == summary)
        }
        #expect(disk.files.keys.allSatisfy { SnapshotID(fileName: $0) != nil })
        // The listing makes its result durable: another power cut changes nothing.
        var random = SeededGenerator(seed: 1)
        cutPower(of: disk, &random)
        let again = try Bench(disk).executor.list()
        #expect(again.snapshots == listing.snapshots && again.leftovers == 0)
    }

    @Test func `a start lists the newest first, removes leftovers and names what is damaged`()
        throws
    {
        let bench = Bench()
        for (group, index) in [(1, 5), (1, 30), (1, 7), (2, 3)] as [(UInt32, LogIndex)] {
            let id = SnapshotID(group: GroupID(group), index: index, term: 1)
            bench.run(writing(typicalBytes(300), someHeader(id)))
        }
        let foreign = VirtualSnapshots.File()
        bench.disk.files["wal-0000000000000001.log"] = foreign
        bench.disk.files["notes.part"] = foreign
        bench.run(
            .begin(someHeader(old)),
            .receive(fetched, offset: 0, shared([1, 2, 3]), isLast: false))
        let damaged = SnapshotID(group: GroupID(1), index: 30, term: 1)
        bench.disk.files[damaged.fileName]!.bytes.removeLast(70)
        let cut = SnapshotID(group: GroupID(1), index: 31, term: 1)
        bench.disk.files[cut.fileName] = VirtualSnapshots.File()
        let misnamed = SnapshotID(group: GroupID(1), index: 32, term: 1)
        bench.disk.files[misnamed.fileName] =
            bench.disk.files[SnapshotID(group: GroupID(1), index: 7, term: 1).fileName]!

        let listing = try Bench(bench.disk).executor.list()
        #expect(listing.snapshots.map(\.id.description) == ["g1@7/1", "g1@5/1", "g2@3/1"])
        #expect(listing.damaged.map(\.id.index) == [32, 31, 30])
        #expect(listing.damaged[0].reason.contains("another snapshot"))
        #expect(listing.damaged[1].reason.contains("ends too early"))
        #expect(listing.damaged[2].reason.contains("is damaged at offset"))
        #expect(listing.leftovers == 2)
        #expect(listing.snapshots.count { $0.id.group == GroupID(1) } == 2)
        let names = bench.disk.files.keys.filter { !$0.hasSuffix(".snap") }.sorted()
        #expect(names == ["notes.part", "wal-0000000000000001.log"])
    }
}
