import DataFiles
import NodeCore
import Snapshot
import Testing

@testable import ArchiveFormat
@testable import Archiver

@Suite struct ArchiveRepairTests {
    private func scrubbed() throws -> ArchiveFixture {
        let fixture = try ArchiveFixture(baseSeconds: 1000)
        fixture.tasks.append(Scrubber(fixture.writer) { [] })
        try fixture.run(seconds: 3)
        return fixture
    }

    private func expectLatestIsExact(_ fixture: ArchiveFixture) throws {
        let archive = try fixture.read()
        #expect(
            try archive.values(at: archive.point(named: "latest"))
                == fixture.cluster.history[fixture.cluster.time])
    }

    @Test(arguments: ["chunks/", "bases/", "manifests/"], [false, true])
    func `damage is repaired without waiting for the schedule`(folder: String, isLost: Bool) throws
    {
        let fixture = try scrubbed()
        let names = try fixture.read().catalog.latestObjects + [ArchiveFolder.manifests.name(2)]
        let name = try #require(names.last { $0.hasPrefix(folder) })
        fixture.store.objects[name] = isLost ? nil : [0]
        try fixture.step(60)
        try expectLatestIsExact(fixture)
        #expect(try fixture.read().knownDamage().objects == (folder == "manifests/" ? [] : [name]))
    }

    @Test(arguments: ["bases/", "chunks/"])
    func `damage counts as repaired only if new objects can be read`(folder: String) throws {
        let fixture = try scrubbed()
        let before = try fixture.writer.catalog.timelines[0].backups
        fixture.store.unreadable = [folder]
        for _ in 0..<200 { try? fixture.step(1) }
        let state = try fixture.writer.current
        #expect(state.damage.obstruction(in: state.archive.catalog) != nil)
        #expect(state.archive.catalog.timelines[0].backups == before)
        fixture.store.unreadable = []
        try fixture.step(60)
        try expectLatestIsExact(fixture)
    }

    @Test(arguments: ["chunks/", "bases/"])
    func `an intact object is not replaced by one that the storage has dropped`(folder: String)
        throws
    {
        let fixture = try ArchiveFixture(baseSeconds: 1000)
        let pruner = fixture.tasks.removeLast()
        try fixture.run(seconds: folder == "chunks/" ? 150 : 0)
        let (store, cuts) = (fixture.store, try fixture.checkEveryCut())
        fixture.tasks.append(pruner)
        if folder == "bases/" { fixture.cluster.backupRequest = fixture.cluster.time + 1 }
        store.onChange = { name in
            // The probe before a requested backup is smaller, and passes.
            if name.hasPrefix(folder), store.objects[name]?.count ?? 0 > 100 {
                store.objects[name] = nil
            }
            return true
        }
        #expect(failure { try fixture.step() }.contains("cannot be read back"))
        #expect(try fixture.checkEveryCut() == cuts)
    }

    @Test(arguments: [false, true])
    func `new processes continue a timeline only if they have its last cut`(hasCut: Bool) throws {
        let old = try scrubbed()
        let archive = try old.writer.current.archive
        let cut = try #require(archive.catalog.latest?.cut)
        for process in ["old", "new"] {
            try archive.objects.transfer(to: ArchiveOwner(processes: [process]), after: cut)
        }
        if !hasCut { old.cluster.groups[0].log[cut.sequence] = nil }
        try ArchiveFixture(old.cluster, old.store).run(seconds: 2)
        #expect(
            try old.read().catalog.timelines.map(\.mayLackWrites)
                == (hasCut ? [false] : [false, true]))
    }

    @Test func `a requested backup stays independent if another archiver completes it`() throws {
        let first = try scrubbed()
        for _ in 0..<2 {
            let before = try first.read().catalog.objects
            try ArchiveFixture(first.cluster, first.store).writer.commit(.beginBackup(timeline: 1))
            try ArchiveFixture(first.cluster, first.store).step()
            #expect(Set(before).isDisjoint(with: try first.read().catalog.latestObjects))
        }
    }

    @Test func `a requested backup shares no object with earlier ones, even in an idle cluster`()
        throws
    {
        let fixture = try scrubbed()
        for _ in 0..<2 {
            let before = try fixture.read().catalog.objects
            fixture.cluster.backupRequest = fixture.cluster.time + 1
            try fixture.step()
            #expect(Set(before).isDisjoint(with: try fixture.read().catalog.latestObjects))
        }
        try fixture.checkEveryCut()
    }

    @Test
    func `a restore falls back on older bases, also of a parent, but a verification does not`()
        throws
    {
        let fixture = try ArchiveFixture(baseSeconds: 3)
        try fixture.run(seconds: 2)
        fixture.cluster.split(at: 2)
        try fixture.run(seconds: 9)
        let timeline = try fixture.read().catalog.timelines[0]
        try #require(timeline.groups[2].bases.count > 1)
        for name in timeline.groups[2].bases.flatMap(\.parts) { fixture.store.objects[name] = nil }
        try fixture.checkEveryCut()
        #expect(try !fixture.read().replayProblems(newestOnly: true).isEmpty)
    }

    @Test func `a verification fails if the storage alone does not open the archive`() throws {
        let fixture = try scrubbed()
        fixture.store.objects[ArchiveFolder.manifests.name(2)] = nil
        let task = ScheduledVerification(
            writer: fixture.writer, intervalMilliseconds: 1, readKeys: { [] }
        ) { _ in [] }
        #expect(failure { try task.step(now: 0) }.hasSuffix("is missing"))
        #expect(try fixture.writer.catalog.verification.succeeded == 0)
    }

    @Test func `retention keeps the last verified backup`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 2, windowSeconds: 2, verifySeconds: 1000)
        var problems: [String] = []
        fixture.tasks.append(
            ScheduledVerification(
                writer: fixture.writer, intervalMilliseconds: 1_000_000, readKeys: { [] }
            ) { _ in problems })
        try fixture.run(seconds: 3)
        let verified = try fixture.read().catalog.verification.succeeded
        problems = ["the base differs"]
        try fixture.run(seconds: 20)
        _ = try fixture.read().point(at: verified)
        problems = []
        try fixture.run(seconds: 5)
        #expect(
            failure { try fixture.read().point(at: verified) }.contains("before its oldest backup"))
    }

    @Test(arguments: [false, true])
    func `a shorter retention waits, also through restarts and the loss of its record`(
        losesRecord: Bool
    ) throws {
        var fixture = try ArchiveFixture(baseSeconds: 2, windowSeconds: 7 * 86_400)
        try fixture.run(seconds: 10)
        let start = try fixture.read().catalog.timelines[0].times?.lowerBound
        if losesRecord { fixture.store.objects[ArchiveFolder.retention] = nil }
        for hours: Int64 in [0, 23, 2] {
            fixture.cluster.time += hours * 3_600_000
            fixture = try ArchiveFixture(
                fixture.cluster, fixture.store, baseSeconds: 1, windowSeconds: 1)
            try fixture.run(seconds: 5)
            #expect(
                (try fixture.read().catalog.timelines[0].times?.lowerBound == start) == (hours != 2)
            )
        }
    }

    @Test func `frequent backups displace none of those that must be kept`() throws {
        let old = try ArchiveFixture(baseSeconds: 86_400, windowSeconds: 1)
        try old.run(seconds: 3)
        let time = old.cluster.time
        try ArchiveFixture(old.cluster, old.store, baseSeconds: 1, windowSeconds: 1).run(
            seconds: 20)
        _ = try old.read().point(at: time)
    }

    @Test func `an unreadable object is damage, and unreadable storage is not`() throws {
        let fixture = try scrubbed()
        let archive = try fixture.read()
        let name = try #require(archive.catalog.latestObjects.last)
        fixture.store.unreadable = [name, ArchiveFolder.identity]
        #expect(throws: ArchiveError.storage("bad sector")) { try archive.objects.read(name) }
        fixture.store.unreadable = [name]
        try fixture.step(60)
        try expectLatestIsExact(fixture)
    }

    @Test(arguments: ["retention", "damage", "checkpoint-copy", "head"])
    func `an auxiliary object is written again`(name: String) throws {
        let fixture = try scrubbed()
        fixture.store.objects[name] = [0]
        try fixture.step(30)
        #expect(try fixture.read().checkObjects { _, _ in }.problems == [])
    }

    @Test func `pruning deletes before it writes`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 2)
        try fixture.run(seconds: 20)
        let (store, before) = (fixture.store, try fixture.checkEveryCut())
        let capacity = store.objects.count
        store.onChange = { _ in store.objects.count < capacity }
        try fixture.read().prune(
            to: Retention(windowMilliseconds: 1000, backupsMin: 1, baseMilliseconds: 1000))
        #expect(1..<before / 2 ~= (try fixture.checkEveryCut()))
    }

    @Test func `a time after the last heartbeat is refused`() throws {
        let fixture = try scrubbed()
        let cluster = fixture.cluster
        cluster.time += 60_000
        #expect(failure { try fixture.read().point(at: cluster.time) }.contains("may lack writes"))
        cluster.progress.positions = [1: cluster.groups[1].end.index]
        fixture.tasks.append(Heartbeat(writer: fixture.writer, cluster: cluster, url: ""))
        try fixture.step(1)
        #expect(try fixture.read().point(at: cluster.time).cut.time == cluster.time - 60_000)
    }

    @Test func `a key stays valid while another node uses it or does not reply`() throws {
        let keys = (1...2).map { [UInt8](repeating: UInt8($0), count: 32) }
        let fixture = try ArchiveFixture(keys: [keys[0]])
        var file = keys
        var rotation = KeyRotation(fixture.writer, fixture.cluster) { file }
        _ = try rotation.step(now: 0)
        file = [keys[1]]
        fixture.cluster.fingerprints = ["n2": [KeyFile.fingerprint(of: keys[0])]]
        #expect(failure { try rotation.step(now: 0) }.contains("in use on n2"))
        fixture.cluster.fingerprints = ["n2": nil]
        _ = try rotation.step(now: 0)
        _ = try fixture.read()
    }

    @Test func `a lost checkpoint costs nothing, and objects of lost manifests are not deleted`()
        throws
    {
        let old = try scrubbed()
        let catalog = try old.read().catalog
        old.store.objects[ArchiveFolder.manifests.name(1)] = nil
        let salvaged = try ArchiveReader(old.store, keys: [], salvages: true)
        #expect(salvaged.catalog == catalog && salvaged.manifestLoss == nil)

        old.store.objects[ArchiveFolder.checkpointCopy] = nil
        let new = try ArchiveFixture(old.cluster, old.store)
        try new.run(seconds: 2)
        var collector = GarbageCollector(graceMilliseconds: 0)
        try collector.collect(new.writer, now: 0)
        try new.read().prune(
            to: Retention(windowMilliseconds: 60_000, backupsMin: 1, baseMilliseconds: 1000))
        #expect(catalog.objects.allSatisfy { old.store.objects[$0] != nil })
        try expectLatestIsExact(new)
    }
}
