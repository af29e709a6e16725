import Bytes
import Slots
import Testing

@testable import Store

@Suite struct `A keyspace that is split` {
    /// Whether the digests of the slots on each side are those of a twin that was not split.
    private func expectHalves(
        _ lower: borrowing Keyspace, _ upper: borrowing Keyspace, of whole: borrowing Keyspace,
        at boundary: Int
    ) {
        let empty = TextKeyspace().store.stateHash(slot: 0)
        for slot in 0..<HashSlot.count {
            let digest = whole.stateHash(slot: slot)
            let isUpper = slot >= boundary
            expectEqual(lower.stateHash(slot: slot), isUpper ? empty : digest)
            expectEqual(upper.stateHash(slot: slot), isUpper ? digest : empty)
        }
        for database in 0..<Keyspace.databaseCount {
            expectEqual(
                lower.keyCount(database) + upper.keyCount(database), whole.keyCount(database))
            expectEqual(
                lower.expiringCount(database) + upper.expiringCount(database),
                whole.expiringCount(database))
        }
        lower.checkInvariants()
        upper.checkInvariants()
    }

    @Test(arguments: 0..<12) func `has every key on one side, as it was`(_ seed: UInt64) {
        let one = RandomHistory(seed: seed, keys: 500)
        let other = RandomHistory(seed: seed, keys: 500)
        one.run(6000)
        other.run(6000)
        // An image in progress has kept and shared values.
        if seed % 3 == 0 {
            one.store.beginImage()
            one.run(200)
            other.run(200)
        }
        // The slot of the tag `tag` is 8338: on either side.
        let boundary = [1, 40, 65, 66, 100, 127][Int(seed) % 6] * HashSlot.perBlock
        var upper = one.store.split(at: HashSlot(UInt16(boundary)))
        expectEqual(one.store.isImaging, false)
        expectEqual(upper.logTime, other.store.logTime)
        expectHalves(one.store, upper, of: other.store, at: boundary)

        // Both sides expire what the whole would, in whatever order the sides come.
        let time = other.store.logTime + 1500
        for _ in 0..<3 {
            one.store.logTime = time
            upper.logTime = time
            other.store.logTime = time
            one.store.expire(upTo: time, atMost: .max)
            upper.expire(upTo: time, atMost: .max)
            other.store.expire(upTo: time, atMost: .max)
        }
        expectHalves(one.store, upper, of: other.store, at: boundary)
        while one.store.reclaim(budget: 100) {}
        while upper.reclaim(budget: 100) {}
        one.store.checkInvariants()
        upper.checkInvariants()
    }

    private func names(in keyspace: borrowing Keyspace, descending: Bool) -> [[UInt8]] {
        var names: [[UInt8]] = []
        keyspace.visitNames(0, from: Span(), before: Span(), descending: descending) {
            if keyspace.locate($0, in: 0) != nil { names.append($0.copied) }
            return true
        }
        return descending ? names.reversed() : names
    }

    @Test(arguments: 0..<6) func `lists all names in order while their index is divided`(
        _ seed: UInt64
    ) {
        let history = RandomHistory(seed: seed, keys: 2000)
        history.run(5000)
        var others: [Part] = []
        for round in 0..<40 {
            // The second split comes before the first one's names are sorted.
            if round == 0 || round == 3 {
                others.append(Part(history.store.split(at: HashSlot(round == 0 ? 12288 : 8192))))
                expectEqual(history.store.hasPendingCleanup, true)
            }
            history.run(20)
            history.store.reclaim(budget: 25)
            expectAllNames(in: history.store)
            for other in others {
                other.store.reclaim(budget: 10 * Int(seed))
                expectAllNames(in: other.store)
            }
        }
        while history.store.reclaim(budget: 100) {}
        expectAllNames(in: history.store)
    }

    @Test(arguments: 0..<6) func `is the same after a merge, however far its names were divided`(
        _ seed: UInt64
    ) {
        let one = RandomHistory(seed: seed, keys: 500)
        let other = RandomHistory(seed: seed, keys: 500)
        for boundary: UInt16 in [8192, 128, 12288] {
            one.run(2000)
            other.run(2000)
            var upper = one.store.split(at: HashSlot(boundary))
            upper.reclaim(budget: 200 * Int(seed))
            one.store.reclaim(budget: 300 * Int(seed % 3))
            var taken = upper.takeKeys()
            one.store.append(&taken)
            expectEqual(one.store.ranges, [.all])
            expectEqual(one.store.stateHash(), other.store.stateHash())
            expectEqual(upper.keyCount(0) + taken.keyCount(0), 0)
            expectAllNames(in: one.store)
        }
        while one.store.reclaim(budget: 100) {}
        expectAllNames(in: one.store)
    }

    private final class Part {
        var store: Keyspace
        init(_ store: consuming Keyspace) { self.store = store }
    }

    private func expectAllNames(in keyspace: borrowing Keyspace) {
        let listed = names(in: keyspace, descending: false)
        expectEqual(listed.count, keyspace.keyCount(0))
        expectEqual(
            zip(listed, listed.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) }, true)
        expectEqual(names(in: keyspace, descending: true), listed)
        keyspace.checkInvariants()
    }

    @Test func `is changed like any other afterwards, and can be split again`() {
        let history = RandomHistory(seed: 77, keys: 2000)
        history.run(5000)
        var upper = history.store.split(at: HashSlot(8192))
        expectEqual(history.store.ranges, [SlotRange(HashSlot(0), HashSlot(8191))])
        expectEqual(upper.ranges, [SlotRange(HashSlot(8192), HashSlot(16383))])
        var last = upper.split(at: HashSlot(12288))
        expectEqual(upper.ranges, [SlotRange(HashSlot(8192), HashSlot(12287))])
        let before = upper.memoryBytes
        upper.discard(&last)
        expectEqual(upper.garbageBytes > 0, true)
        expectEqual(upper.memoryBytes > before, true)
        while upper.reclaim(budget: 1000) {}
        expectEqual(upper.garbageBytes, 0)
        upper.checkInvariants()
    }
}
