import Bytes
import Cluster
import DataFiles
import PeerProtocol
import Raft
import Server
import Snapshot
import Testing

@testable import ArchiveFormat
@testable import Archiver

@Suite struct ArchiverTests {
    @Test(arguments: 1...6)
    func `every kept cut is exact, through splits, merges and competing archivers`(seed: Int) throws
    {
        var random = SeededGenerator(seed: UInt64(seed))
        var current = try ArchiveFixture(windowSeconds: 15)
        var fenced: [ArchiveFixture] = []
        let cluster = current.cluster
        try current.step()
        for round in 1...1200 {
            let value = UInt8.random(in: 0...255, using: &random)
            switch Int.random(in: 0..<100, using: &random) {
            case 0..<2: cluster.split(at: value)
            case 2..<4: cluster.merge(at: value)
            case 4..<6: cluster.term += 1
            case 6:
                fenced.append(current)
                current = try ArchiveFixture(cluster, current.store, windowSeconds: 15)
            case 7..<10: try? fenced.randomElement(using: &random)?.step(1)
            case 10..<20: cluster.cut()
            case 20..<60: try current.step(1)
            default: cluster.write(value)
            }
            if round % 200 == 0 { #expect(try current.checkEveryCut() >= 5) }
        }
        cluster.cut()
        try current.step(150)
        let archive = try current.read()
        #expect(archive.catalog == (try current.writer.catalog))
        let timeline = try #require(archive.catalog.timelines.last)
        #expect(timeline.id == 1 && timeline.newest?.time == cluster.time)
        #expect((16..<cluster.history.count / 2).contains(try current.checkEveryCut()))
        #expect(
            Set(current.store.objects.keys).symmetricDifference(archive.neededObjects) == [
                "checkpoint-copy", "identity-copy", "retention",
            ])
        for group in timeline.groups {
            #expect(group.slots == cluster.groups[Int(group.id.raw)].slots)
        }
    }

    @Test func `the archive is whole after every single write and deletion`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 3, windowSeconds: 1)
        var states: [[String: [UInt8]]] = []
        fixture.store.onChange = { [unowned fixture] _ in
            states.append(fixture.store.objects)
            return true
        }
        try fixture.run(seconds: 70)
        #expect(fixture.store.objects[ArchiveFolder.manifests.name(1)] == nil)
        for objects in states {
            fixture.store.objects = objects
            #expect(try fixture.read().checkObjects { _, _ in }.problems == [])
            try fixture.checkEveryCut()
        }
    }

    @Test func `an idle cluster causes no writes`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 1)
        try fixture.run(seconds: 3)
        let objects = fixture.store.objects
        fixture.cluster.log(.noop, in: 1) { _ in }
        try fixture.step(500)
        #expect(fixture.store.objects == objects)
    }

    @Test func `compaction keeps every cut, and a reader follows it`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 1000)
        var follower = try fixture.read()
        try fixture.run(seconds: 70)
        #expect(try follower.refresh())
        #expect(follower.catalog.timelines[0].chunks.count < 12)
        #expect(try fixture.checkEveryCut() == 71)
    }

    @Test(arguments: ["dropped entry", "has lost its entry", "was skipped"])
    func `a time in a gap is refused with the nearest ones`(reason: String) throws {
        let fixture = try ArchiveFixture()
        let cluster = fixture.cluster
        try fixture.run(seconds: 3)
        let before = cluster.time
        if reason == "has lost its entry" {
            cluster.term += 1
            cluster.groups[1].end.index -= 1
        }
        cluster.write(200)
        cluster.cut()
        if reason == "dropped entry" { cluster.groups[1].log = [:] }
        if reason == "was skipped" {
            cluster.skipList = [CommandPosition(group: 1, index: 2, ordinal: 1)]
        }
        try fixture.run(seconds: 3)
        let archive = try fixture.read()
        let timeline = try #require(archive.catalog.timelines.last)
        #expect(timeline.id == 2 && timeline.reason.contains(reason))
        let nearest = [before, timeline.backups[0].time].map { UTCTime.text(milliseconds: $0) }
        let refusal = failure { try archive.point(at: before + 1000) }
        #expect(refusal.hasSuffix(nearest.joined(separator: " and ")))
        #expect(try fixture.checkEveryCut() == 8)
    }

    @Test func `a point has its cut, or says that it has none`() throws {
        let fixture = try ArchiveFixture()
        let cluster = fixture.cluster
        try fixture.run(seconds: 2)
        let labels = (1...2).map {
            Cut.Label(id: UInt64($0), time: cluster.time, text: "FLUSHDB 3")
        }
        cluster.log(.missedCut, in: 0) { labels[0].encode(into: &$0) }
        cluster.cut([labels[0]])
        for label in labels { cluster.log(.missedCut, in: 0) { label.encode(into: &$0) } }
        try fixture.run(seconds: 2)
        let archive = try fixture.read()
        let names = archive.catalog.timelines[0].points.map(\.name)
        try #require(names.count == 2)
        #expect(try archive.values(at: archive.point(named: names[0])) == [0, 1])
        #expect(failure { try archive.point(named: names[1]) }.hasPrefix("no cut succeeded"))
    }

    @Test func `an archive is verified even if it keeps less than an interval`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 2, windowSeconds: 2)
        var runs = 0
        let task = ScheduledVerification(
            writer: fixture.writer, intervalMilliseconds: 30_000, readKeys: { [] }
        ) {
            _ in
            runs += 1
            return []
        }
        for _ in 0..<40 {
            try fixture.run(seconds: 1)
            _ = try task.step(now: 0)
        }
        let times = try #require(try fixture.read().catalog.timelines.first?.times)
        #expect(times.upperBound - times.lowerBound < 15_000 && runs >= 1)
    }

    @Test func `verification runs once in an interval, and its outcome is kept`() throws {
        let fixture = try ArchiveFixture()
        var runs = 0
        let task = ScheduledVerification(
            writer: fixture.writer, intervalMilliseconds: 2000, readKeys: { [] }
        ) { _ in
            runs += 1
            return runs == 1 ? [] : ["a flipped bit"]
        }
        for round in 1...2 {
            try fixture.run(seconds: 2)
            for _ in 0..<3 { _ = try task.step(now: 0) }
            #expect(runs == round)
        }
        let record = try fixture.read().catalog.verification
        #expect(record.succeeded == record.attempted - 2000 && record.problem.hasSuffix("bit"))
    }
}
