import Bytes
import Testing

@testable import Store

@Suite struct TreeDifferenceTests {
    @Test(arguments: [0, 5, 20_000]) func `the differences turn a frozen copy into the tree`(
        size: Int
    ) {
        var random = SeededGenerator(seed: UInt64(size))
        var tree = RankedTree()
        var (model, copy): ([[UInt64]: [UInt8]], [[UInt64]: [UInt8]]) = ([:], [:])
        for (round, edits) in [size, 0, 1, 3, 50, 2 * size, 7].enumerated() {
            let old = tree.frozenCopy()
            for _ in 0..<edits {
                let (prefix, key) = (
                    random.next() % UInt64(size / 2 + 2), [UInt8(random.next() % 3)]
                )
                let value = [UInt8](repeating: UInt8(random.next() % 4), count: 40)
                let removes = round > 0 && random.next() % 3 > 0
                _ =
                    removes
                    ? tree.remove(prefix, key.span) : tree.insert(prefix, key.span, value.span)
                model[[prefix, UInt64(key[0])]] = removes ? nil : value
            }
            var count = 0
            tree.forEachDifference(from: old) { prefix, key, value, isRemoved in
                copy[[prefix, UInt64(key[0])]] = isRemoved ? nil : value.copied
                count += 1
            }
            #expect(copy == model && count <= edits)
        }
    }
}
