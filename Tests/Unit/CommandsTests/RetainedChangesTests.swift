import Bytes
import Cluster
import Slots
import Testing

@testable import Commands

@Suite struct RetainedChangesTests {
    private var changes = RetainedChanges()

    private mutating func retain(_ prefix: String, bytes: Int = 1 << 20, now: Int64 = 0) -> UInt64 {
        let prefix = Array(prefix.utf8)
        changes.retain(prefix.span, in: 0, milliseconds: 1000, bytes: bytes, now: now)
        return changes.revision
    }

    private mutating func set(_ key: String, now: Int64 = 0) {
        let key = Array(key.utf8)
        guard changes.covers(key.span, in: 0) else { return }
        changes.add("set", key.span, in: 0, value: [1], now: now)
    }

    /// Nil for a gap.
    private func keys(_ prefix: String, after start: UInt64) -> [String]? {
        let prefix = Array(prefix.utf8)
        guard changes.completeUntil(prefix.span, in: 0, after: start) != nil else { return nil }
        var (keys, position): ([String], UInt64) = ([], start)
        while position < changes.revision {
            position = changes.read(prefix.span, in: 0, slots: 0...16383, after: position) {
                keys.append($0.key.text)
                return true
            }
        }
        return keys
    }

    @Test mutating func `an interest that has lapsed leaves a gap, although another begins`() {
        let start = retain("a")
        set("a1")
        set("b1")
        #expect(keys("a", after: start) == ["a1"])
        #expect(keys("b", after: start) == nil)
        let seen = changes.revision
        changes.expire(now: 1251)
        set("a2")
        let again = retain("a", now: 1251)
        #expect(keys("a", after: seen) == nil)
        #expect(keys("a", after: again) == [])
        #expect(keys("a", after: again + 1) == nil)
    }

    @Test mutating func `a renewal keeps a position that has rested on a wider interest`() {
        let start = retain("a")
        _ = retain("ab", now: 900)
        set("ab1", now: 1000)
        changes.expire(now: 1500)
        #expect(keys("ab", after: start) == ["ab1"])
        #expect(keys("a", after: start) == nil)
    }

    @Test mutating func `records are dropped by size and by age`() {
        let start = retain("", bytes: 500_000)
        let names = (0..<20_000).map { "k\($0)" }
        for name in names { set(name) }
        #expect(keys("", after: start) == names)
        let middle = changes.revision
        for name in names { set(name, now: 900) }
        #expect(keys("", after: start) == nil)
        #expect(keys("", after: middle) == names)
        _ = retain("", bytes: 500_000, now: 2000)
        changes.expire(now: 2200)
        #expect(keys("", after: middle) == nil)
        #expect(keys("", after: changes.revision) == [])
    }

    @Test mutating func `any number of prefixes can be watched`() {
        let starts = (100..<300).map { retain("p\($0):") }
        for number in 100..<300 { set("p\(number):k") }
        for (number, start) in zip(100..., starts) {
            #expect(keys("p\(number):", after: start) == ["p\(number):k"])
        }
    }

    // `b` is in the lower half of the slots, and `a` in the upper one.
    private let halves = SlotRange.even(groups: 2)

    /// Makes `changes` the child of two groups that have recorded so many changes.
    private mutating func merge(lower: Int, upper: Int?, bytes: Int = 1 << 20) {
        _ = retain("", bytes: bytes)
        for _ in 0..<lower { set("b") }
        let first = exchange(&changes, with: RetainedChanges())
        if upper != nil { _ = retain("", bytes: bytes) }
        for _ in 0..<(upper ?? 0) { set("a") }
        changes = .joining((halves[0], first), (halves[1], changes))
    }

    /// The number of changes in one half; nil for a gap.
    private func count(in half: Int, after start: UInt64) -> Int? {
        let slots = halves[half]
        guard changes.historyCompleteUntil(Span(), in: 0, slots: slots, after: start) != nil else {
            return nil
        }
        var (count, position) = (0, start)
        while position < changes.revision {
            position = changes.readHistory(Span(), in: 0, slots: slots, after: position) { _ in
                count += 1
                return true
            }
        }
        return count
    }

    @Test mutating func `a position means the revisions of its own parent`() {
        merge(lower: 10, upper: 3)
        let birth = changes.revision
        set("a")
        #expect(count(in: 0, after: 3) == 8)
        #expect(count(in: 1, after: 3) == 2)
        #expect(count(in: 1, after: 8) == nil)
        #expect(changes.border(in: .all, after: 3) == 8192)
        #expect(changes.border(in: .all, after: birth) == nil)
    }

    @Test mutating func `a parent that recorded nothing leaves a gap in its slots alone`() {
        merge(lower: 2, upper: nil)
        #expect(count(in: 0, after: 1) == 2)
        #expect(count(in: 1, after: 1) == nil)
    }

    @Test mutating func `inherited records are dropped by size and by age`() {
        merge(lower: 6000, upper: 6000, bytes: 100_000)
        #expect(changes.byteCount <= 100_000)
        #expect((0...1).map { count(in: $0, after: 1) } == [nil, nil])
        #expect((0...1).map { count(in: $0, after: 5001) } == [1000, 1000])
        _ = retain("", now: 1000)
        changes.expire(now: 1300)
        #expect(changes.byteCount == 0)
        #expect(count(in: 0, after: 5001) == nil)
    }

    @Test mutating func `a snapshot has all of it`() throws {
        let start = retain("a")
        set("a1")
        var bytes = ByteBuffer()
        changes.encode(into: &bytes)
        var reader = ByteReader(bytes.readable)
        changes = try RetainedChanges(decoding: &reader)
        set("a2")
        #expect(keys("a", after: start) == ["a1", "a2"])
    }
}
