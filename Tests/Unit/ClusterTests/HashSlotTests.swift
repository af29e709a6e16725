import Cluster
import Slots
import Testing

@Suite struct HashSlotTests {
    /// From CLUSTER KEYSLOT of redis-server 7.0.
    static let slots: [(String, UInt16)] = [
        ("", 0),
        ("foo", 12182),
        ("bar", 5061),
        ("123456789", 12739),
        ("{cart:77}:items", 14451),
        ("{cart:77}:total", 14451),
        ("job{}{eu}", 7835),
        ("job{{eu}}7", 12820),
        ("job{eu}{us}", 6893),
        ("job{eu", 9105),
        ("{}job", 464),
        ("job}{eu}", 6893),
        ("eu", 6893),
        ("key:000000000001", 8924),
        ("a", 15495),
        ("{", 4092),
        ("}", 12090),
        ("{a}", 15495),
        ("héllo", 11061),
    ]

    @Test(arguments: slots) func `keys have the same slots as in Redis`(key: String, slot: UInt16) {
        #expect(HashSlot.of(key: Array(key.utf8).span).raw == slot)
    }

    @Test(arguments: [1, 2, 3, 5, 7, 16, 100, 1000, 16384])
    func `even ranges cover all slots and differ by one at most`(groups: Int) {
        let ranges = SlotRange.even(groups: groups)
        #expect(ranges.count == groups)
        #expect(ranges.first?.first == SlotRange.all.first)
        #expect(ranges.last?.last == SlotRange.all.last)
        for (one, next) in zip(ranges, ranges.dropFirst()) {
            #expect(next.first.raw == one.last.raw + 1)
        }
        let sizes = ranges.map(\.count)
        #expect(sizes.max()! - sizes.min()! <= 1)
        #expect(sizes.reduce(0, +) == HashSlot.count)
    }
}
