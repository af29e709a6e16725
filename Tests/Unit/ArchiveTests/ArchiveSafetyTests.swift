import Bytes
import Raft
import Testing

@testable import ArchiveFormat
@testable import Archiver

@Suite struct ArchiveSafetyTests {
    let key = [UInt8](repeating: 1, count: 32)
    let otherKey = [UInt8](repeating: 2, count: 32)

    @Test func `a slow reader does not take expired objects for damage`() throws {
        let fixture = try ArchiveFixture(baseSeconds: 2, windowSeconds: 2)
        try fixture.run(seconds: 2)
        let slow = try fixture.read()
        try fixture.run(seconds: 20)
        let gone = try #require(slow.catalog.objects.first { fixture.store.objects[$0] == nil })
        #expect(failure { try slow.part(gone) }.hasSuffix("try again"))
        let needed = try fixture.read().catalog.objects[0]
        try fixture.store.delete(needed)
        #expect(throws: ArchiveError.damaged("\(needed) is missing")) { try slow.part(needed) }
    }

    @Test(arguments: [false, true])
    func `each flipped, truncated, missing or swapped object is found`(isEncrypted: Bool) throws {
        let keys = isEncrypted ? [key] : []
        let (fixture, twin) = try (ArchiveFixture(keys: keys), ArchiveFixture(keys: keys))
        for each in [fixture, twin] { try each.run(seconds: 2) }
        func isDamaged() throws -> Bool {
            do {
                return try !fixture.read().checkObjects { _, _ in }.problems.isEmpty
            } catch ArchiveError.damaged {
                return true
            }
        }
        let whole = fixture.store.objects
        #expect(try !isDamaged())
        for (name, object) in whole {
            var forms: [[UInt8]?] = [nil, [], Array(object.dropLast()), twin.store.objects[name]]
            for (other, bytes) in whole where other != name { forms.append(bytes) }
            for at in stride(from: 0, to: object.count, by: 7) {
                var flipped = object
                flipped[at] ^= 4
                forms.append(flipped)
            }
            let isOptional = !(try fixture.read().neededObjects.contains(name))
            // The identity and its copy are equal.
            for form in forms where form != object && (form != nil || !isOptional) {
                fixture.store.objects[name] = form
                #expect(try isDamaged(), "\(name)")
            }
            fixture.store.objects = whole
        }
    }

    @Test(arguments: [false, true])
    func `only an encrypted archive hides its entries`(isEncrypted: Bool) throws {
        let fixture = try ArchiveFixture(keys: isEncrypted ? [key] : [])
        let marker = Array("the-marker".utf8)
        try fixture.step()
        fixture.cluster.log(.noop, in: 1) { $0.append(marker) }
        try fixture.run(seconds: 1)
        let isVisible = fixture.store.objects.values.contains { $0.firstRange(of: marker) != nil }
        #expect(isVisible != isEncrypted)
    }

    @Test func `the archive follows a rotation of the key file`() throws {
        let fixture = try ArchiveFixture(keys: [key])
        var keys = [otherKey]
        var rotation = KeyRotation(fixture.writer, fixture.cluster) { keys }
        let refusal = failure { try rotation.step(now: 0) }
        #expect(refusal.contains("does not have"))
        for next in [[key, otherKey], [otherKey, key], [otherKey]] {
            keys = next
            _ = try rotation.step(now: 0)
        }
        _ = try ArchiveReader(fixture.store, keys: [otherKey])
        #expect(failure { try fixture.read() }.contains("does not have"))
    }

    @Test func `a writer that does not fit the archive writes nothing`() throws {
        let fixture = try ArchiveFixture()
        let (cluster, store) = (fixture.cluster, fixture.store)
        try fixture.run(seconds: 1)
        store.onChange = { name in
            Issue.record("\(name) was written")
            return true
        }
        #expect(
            failure { try ArchiveFixture(cluster, store, keys: [key]) }.contains("not encrypted"))
        cluster.id = 2
        #expect(failure { try ArchiveFixture(cluster, store) }.contains("another cluster"))
        #expect(failure { try fixture.run(seconds: 1) }.contains("another cluster"))
        store.objects = [:]
        let map = try cluster.facts().map
        #expect(
            failure { try ArchiveWriter(store, of: map, keys: [], mayCreate: false) }.contains(
                "share it with all nodes"))
    }

    @Test func `a fenced writer cannot use a number that was freed`() throws {
        let old = try ArchiveFixture()
        let new = try ArchiveFixture(old.cluster, old.store, windowSeconds: 1)
        try new.run(seconds: 70)
        try #require(old.store.objects[ArchiveFolder.manifests.name(2)] == nil)
        #expect(throws: ArchiveError.superseded) { try old.writer.commit(.claim) }
        #expect(try new.checkEveryCut() > 0)
    }

    @Test func `collection spares uploads, later claims, foreign files and young garbage`() throws {
        let old = try ArchiveFixture()
        let (garbage, _) = try (
            old.writer.upload([1], to: .bases), old.writer.upload([2], to: .bases)
        )
        old.writer.release([garbage])
        old.store.objects["chunks/notes"] = [3]
        try ArchiveFixture(old.cluster, old.store).run(seconds: 2)
        let names = Set(old.store.objects.keys)
        var collector = GarbageCollector(graceMilliseconds: 10)
        for now: Int64 in [0, 9, 10] {
            try collector.collect(old.writer, now: now)
            #expect(names.subtracting(old.store.objects.keys) == (now < 10 ? [] : [garbage]))
        }
    }

    @Test func `nothing is collected from storage that was replaced`() throws {
        let (fixture, other) = try (ArchiveFixture(), ArchiveFixture())
        try other.run(seconds: 2)
        fixture.store.objects = other.store.objects
        var collector = GarbageCollector(graceMilliseconds: 0)
        try? collector.collect(fixture.writer, now: 0)
        #expect(fixture.store.objects == other.store.objects)
    }

    @Test func `a manifest whose reply was lost counts once`() throws {
        let fixture = try ArchiveFixture(keys: [key])
        fixture.store.onChange = { $0 != ArchiveFolder.manifests.name(3) }
        try fixture.run(seconds: 2)
        #expect(try fixture.checkEveryCut() == 3)
    }

    @Test func `the first promotion wins and ends the archive`() throws {
        let fixture = try ArchiveFixture()
        var (first, second) = try (fixture.read(), fixture.read())
        try fixture.run(seconds: 2)
        let (won, lost) = try (first.promote(record: [1]), second.promote(record: [2]))
        #expect(won == lost && won.record == [1] && won.cut.time == fixture.cluster.time)
        #expect(throws: ArchiveError.superseded) { try fixture.run(seconds: 1) }
        #expect(failure { try ArchiveFixture(fixture.cluster, fixture.store) }.contains("promoted"))
    }
}
