import Bytes
import Testing

@testable import Store

@Suite struct `An index of names` {
    /// A sorted array with the same names.
    private struct Model: ~Copyable {
        var index = NameIndex()
        var names: [[UInt8]] = []

        func place(_ name: [UInt8]) -> (at: Int, found: Bool) {
            var (low, high) = (0, names.count)
            while low < high {
                let middle = (low + high) / 2
                if names[middle].precedes(name) { low = middle + 1 } else { high = middle }
            }
            return (low, low < names.count && names[low] == name)
        }

        mutating func toggle(_ name: [UInt8]) {
            let (at, found) = place(name)
            expectEqual(index.contains(name.span), found)
            if found {
                index.remove(name.span)
                names.remove(at: at)
            } else {
                index.insert(name.span)
                names.insert(name, at: at)
            }
        }

        /// Compares the names from `start` on and those before it, up to `count` each.
        func compare(at start: [UInt8], count: Int) {
            let (at, _) = place(start)
            var after: [[UInt8]] = []
            index.visit(from: start.span) {
                after.append(array($0))
                return after.count < count
            }
            expectEqual(after, Array(names[at...].prefix(count)))
            var before: [[UInt8]] = []
            index.visitBackwards(before: start.span) {
                before.append(array($0))
                return before.count < count
            }
            expectEqual(before, Array(names[..<at].reversed().prefix(count)))
        }
    }

    /// Names as applications make them, and names that are hard to compress.
    private static func name(_ kind: Int, _ random: inout SeededGenerator) -> [UInt8] {
        switch kind {
        case 0: return random.text(lengthBelow: 12)
        case 1: return bytes("user:\(random.below(3)):\(random.below(4000))")
        case 2:
            // Lengths around 128 take another byte, and long names a node of their own.
            let length = [1, 126, 127, 128, 300, 5000][random.int(below: 6)]
            return [UInt8](repeating: 97, count: length) + random.text(lengthBelow: 4)
        default: return (0..<random.int(below: 5)).map { _ in UInt8(random.below(256)) }
        }
    }

    @Test(arguments: 0..<4, 1...3)
    func `behaves as a sorted array`(kind: Int, seed: Int) {
        var random = SeededGenerator(seed: UInt64(seed))
        var model = Model()
        for phase in 0..<4 {
            for step in 0..<3000 {
                if phase % 2 == 1, random.below(10) > 0, !model.names.isEmpty {
                    model.toggle(model.names[random.int(below: model.names.count)])
                } else {
                    model.toggle(Self.name(kind, &random))
                }
                guard step % 100 == 0 else { continue }
                model.index.checkInvariants()
                model.compare(at: Self.name(kind, &random), count: random.int(below: 400) + 1)
            }
        }
        model.compare(at: [], count: .max)
        var all: [[UInt8]] = []
        model.index.visitBackwards(before: nil) {
            all.append(array($0))
            return true
        }
        expectEqual(all, model.names.reversed())
        while let name = model.names.last { model.toggle(name) }
        model.index.checkInvariants()
        expectEqual(model.index.bytes, 0)
    }

    @Test(arguments: 0..<4) func `takes names in batches`(kind: Int) {
        var random = SeededGenerator(seed: 1)
        var model = Model()
        var seen: Set<[UInt8]> = []
        for _ in 0..<600 {
            let items = (0..<random.int(below: NameIndex.batchMax + 1))
                .map { _ in Self.name(kind, &random) }.filter { seen.insert($0).inserted }
                .map { OpenItem(key: $0.span, headroom: 0, hasExpiry: false) }
            model.index.insert(namesOf: items.map(\.item))
            for item in items { item.destroy() }
        }
        model.names = seen.sorted { $0.lexicographicallyPrecedes($1) }
        model.index.checkInvariants()
        model.compare(at: [], count: .max)
    }

    @Test(arguments: [1, -1, 7919])
    func `takes a few bytes for each key`(step: Int) {
        // Ascending, descending and scattered numbers.
        let count = 20_000
        var index = NameIndex()
        for number in 0..<count {
            let number = ((number * step) % count + count) % count
            index.insert(bytes("user:\(100_000 + number):name").span)
        }
        index.checkInvariants()
        #expect(index.bytes < count * 14, "\(index.bytes / count) bytes per key")
    }

    @Test func `is freed node by node`() {
        var index = NameIndex()
        for number in 0..<20_000 { index.insert(bytes("\(number)").span) }
        var steps = 0
        while index.freeNode() { steps += 1 }
        #expect(steps > 100)
        expectEqual(index.bytes, 0)
    }
}
