import Bytes
import Testing

@testable import Store

private func keyBytes(_ item: Item) -> [UInt8] { array(item.key) }

/// The hashes that a test has chosen for its keys.
private struct ChosenOrder: KeyOrder {
    var hashes: [[UInt8]: UInt64] = [:]

    func hash(_ key: Span<UInt8>) -> UInt64 { hashes[array(key)]! }
}

/// A table, and a sorted array with the same contents.
private struct TableModel: ~Copyable {
    var table = Table()
    var order = ChosenOrder()
    var expected: [(hash: UInt64, key: [UInt8])] = []
    /// The heap bytes according to the table.
    var bytes = 0

    func place(_ hash: UInt64, _ key: [UInt8]) -> (index: Int, found: Bool) {
        var low = 0
        var high = expected.count
        while low < high {
            let middle = (low + high) / 2
            let entry = expected[middle]
            if (entry.hash, 0) < (hash, 0) || (entry.hash == hash && entry.key.precedes(key)) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return (low, low < expected.count && expected[low] == (hash, key))
    }

    mutating func toggle(_ hash: UInt64, _ key: [UInt8]) {
        let (index, found) = place(hash, key)
        if found {
            expected.remove(at: index)
            let item = table.remove(key.span, hash: hash, &bytes)
            expectEqual(item.map(keyBytes), key)
            if let item { OpenItem(removed: item).destroy() }
        } else {
            expected.insert((hash, key), at: index)
            let open = OpenItem(key: key.span, headroom: 0, hasExpiry: false)
            order.hashes[key] = hash
            table.insert(open.item, hash: hash, order, &bytes)
        }
    }

    func check(_ generator: inout SeededGenerator) {
        checkStructure()
        expectEqual(table.count, expected.count)
        var keys: [[UInt8]] = []
        table.visit { item in
            keys.append(keyBytes(item))
            return true
        }
        expectEqual(keys, expected.map(\.key))
        for _ in 0..<20 where !expected.isEmpty {
            let rank = generator.int(below: expected.count)
            let (hash, item) = (expected[rank].hash, table.item(atRank: rank))
            expectEqual(keyBytes(item), expected[rank].key)
            let key = expected[rank].key
            let found = table.find(key.span, hash: hash)?.item
            expectEqual(found, item)
            // Also start in the middle.
            var first: [UInt8]?
            table.visit(from: hash, order) { item in
                first = keyBytes(item)
                return false
            }
            let lowest = expected.first { $0.hash == expected[rank].hash }
            expectEqual(first, lowest?.key)
            // Continue after this key, and after one that is missing right behind it.
            let next = expected.dropFirst(rank + 1).first?.key
            for after in [key, key + [0]] {
                expectEqual(table.next(after: hash, after.span, order).map(keyBytes), next)
            }
        }
    }

    func checkStructure() {
        var counted = 0
        table.checkInvariants(&counted)
        expectEqual(counted, bytes)
    }

    mutating func clear() {
        var position = Int.max
        var items = 0
        draining: while true {
            switch table.drain(position: &position, &bytes) {
            case .item(let item):
                OpenItem(removed: item).destroy()
                items += 1
            case .structure: continue
            case .nothing: break draining
            }
        }
        expectEqual(items, expected.count)
        expectEqual(table.count, 0)
        checkStructure()
    }
}

@Suite struct `A table` {
    /// The distribution of hashes: uniform, with many equal ones, with long common prefixes, and
    /// with the deepest segments at one end.
    enum Spread: CaseIterable {
        case even, colliding, clustered, low

        func hash(_ generator: inout SeededGenerator) -> UInt64 {
            switch self {
            case .even: generator.next()
            case .colliding: generator.below(40) << 58 | generator.below(3)
            case .clustered: 0xabcd_ef01_0000_0000 | generator.below(1 << 20)
            case .low: generator.next() >> generator.below(40)
            }
        }
    }

    @Test(arguments: Spread.allCases)
    func `holds what a sorted array holds, under any history`(_ spread: Spread) {
        var generator = SeededGenerator(seed: 11)
        var model = TableModel()
        // Keys are drawn from a pool, so that removals are as frequent as insertions.
        let pool = (0..<6000).map { number in
            (spread.hash(&generator), Array("key:\(number % 4000)".utf8))
        }
        var isPresent = Set<[UInt8]>()
        for round in 0..<8 {
            // Grow in even rounds and shrink in odd ones, to cause splits, merges and smaller
            // directories.
            let share: UInt64 = round % 2 == 0 ? 90 : 8
            for (hash, key) in pool {
                let wanted = generator.below(100) < share
                let tagged = key + withUnsafeBytes(of: hash) { Array($0) }
                guard isPresent.contains(tagged) != wanted else { continue }
                if wanted { isPresent.insert(tagged) } else { isPresent.remove(tagged) }
                model.toggle(hash, tagged)
            }
            model.check(&generator)
        }
        for (hash, key) in model.expected { model.toggle(hash, key) }
        model.check(&generator)
        expectEqual(model.table.count, 0)
    }

    @Test func `is drained in slices`() {
        var generator = SeededGenerator(seed: 3)
        var model = TableModel()
        for number in 0..<5000 {
            model.toggle(generator.next(), Array("\(number)".utf8))
        }
        model.clear()
    }

    @Test func `finds only what is there`() {
        var model = TableModel()
        model.toggle(5, bytes("b"))
        model.toggle(5, bytes("d"))
        for key in ["a", "c", "e", "", "bb"] {
            let isFound = model.table.find(bytes(key).span, hash: 5) != nil
            #expect(!isFound)
        }
        let isFound = model.table.find(bytes("b").span, hash: 5 << 32) != nil
        #expect(!isFound)
        model.clear()
    }
}

@Suite struct `An item` {
    @Test(arguments: [0, 1, 62, 63, 64, 300, 70_000], [false, true])
    func `keeps its key and value, whatever their lengths`(keyCount: Int, hasExpiry: Bool) {
        let key = (0..<keyCount).map { UInt8(truncatingIfNeeded: $0) }
        for count in Array(0...40) + [255, 256, Item.embeddedBytesMax - 1, Item.embeddedBytesMax] {
            let value = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ 1) }
            var open = OpenItem(key: key.span, headroom: count, hasExpiry: hasExpiry)
            #expect(max(8, count)..<max(8, count) + 16 ~= open.item.capacity)
            if hasExpiry { (open.expiry, open.item.heapIndex) = (-1, Int(UInt32.max)) }
            (open.item.accessed, open.item.heat) = (.max, Item.heatMax)
            open.setInteger(.min)
            expectEqual(open.item.integer, .min)
            open.setEmbedded(value.span)
            if hasExpiry { expectEqual(open.expiry, -1) }
            open = open.rebuilt(headroom: 0, hasExpiry: !hasExpiry)
            let item = open.item
            expectEqual(keyBytes(item), key)
            expectEqual(array(item.embeddedBytes), value)
            #expect(item.accessed == .max && item.heat == Item.heatMax && !item.isRaw)
            open.destroy()
        }
    }

    @Test func `a key of 16 bytes with a value of 64 takes less than 110 bytes`() {
        var table = Table()
        var bytes = 0
        let order = SipHash(key0: 1, key1: 2)
        for number in 100_000..<101_000 {
            let key = Array("key:000000\(number)".utf8)
            let item = OpenItem(key: key.span, headroom: 64, hasExpiry: false).item
            table.insert(item, hash: order.hash(key.span), order, &bytes)
            bytes += item.heapBytes
        }
        #expect(bytes < 110 * 1000)
        var position = Int.max
        while !table.isUnused {
            guard case .item(let item) = table.drain(position: &position, &bytes) else { continue }
            OpenItem(removed: item).destroy()
        }
    }
}
