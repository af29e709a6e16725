import Bytes
import Slots
import Testing

@testable import Store

@Suite struct `A keyspace that is defragmented` {
    /// Moves seven eighths of the heap, and takes `between` after each slice. Returns the number of slices.
    @discardableResult
    private func defragment(
        _ history: RandomHistory, budget: Int, salt: UInt64, between: () -> Void = {}
    ) -> Int {
        var pass = Defragmentation(holeBytes: 64 << 20, liveBytes: 0, salt: salt)
        var slices = 1
        while !history.store.defragment(&pass, budget: budget) {
            slices += 1
            between()
        }
        while !pass.isReleased {
            slices += 1
            _ = pass.release(budget: budget)
        }
        return slices
    }

    @Test(arguments: 0..<6) func `stays equal to its twin while both are changed`(_ seed: UInt64) {
        let one = RandomHistory(seed: seed, keys: 100, largest: 300)
        let twin = RandomHistory(seed: seed, keys: 100, largest: 300)
        var changes = SeededGenerator(seed: seed)
        for round in 0..<4 {
            // What an image has kept shares nodes with the keys until it is freed.
            for history in [one, twin] {
                history.store.beginImage()
                history.run(600)
                history.store.abandonImage()
            }
            defragment(one, budget: [1, 20, 1000][Int(seed) % 3], salt: seed * 4 + UInt64(round)) {
                guard changes.below(8) == 0 else { return }
                one.run(1)
                twin.run(1)
            }
            one.store.checkInvariants()
            #expect(one.imageAtOnce() == twin.imageAtOnce())
            expectEqual(one.store.memoryBytes, twin.store.memoryBytes)
        }
        one.checkBooks()
    }

    @Test func `takes as many slices as its twin, whose blocks are elsewhere`() {
        let (one, twin) = (RandomHistory(seed: 1), RandomHistory(seed: 1))
        one.run(3000)
        twin.run(3000)
        #expect(defragment(one, budget: 5, salt: 1) == defragment(twin, budget: 5, salt: 99))
    }

    @Test func `visits a large collection in slices`() {
        let history = RandomHistory(seed: 1)
        let (key, element) = (bytes("list"), [UInt8](repeating: 1, count: 1000))
        let list = ListValue()
        history.store.set(key.span, in: 0, to: list)
        for _ in 0..<10_000 { list.pushLast(element.span) }
        // Each of its 1250 leaves counts for eight steps or more, once to move and once to release.
        #expect(defragment(history, budget: 100, salt: 1) >= 180)
        history.checkBooks()
    }
}
