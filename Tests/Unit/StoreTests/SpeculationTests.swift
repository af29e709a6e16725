import Bytes
import Slots
import Testing

@testable import Store

@Suite struct `A speculative execution` {
    @Test(arguments: [2, 9, 10, 12, 13, 14, 15, 25])
    func `leaves nothing behind`(seed: UInt64) {
        let plain = RandomHistory(seed: seed)
        let tried = RandomHistory(seed: seed)
        var pace = SeededGenerator(seed: seed + 1000)
        for _ in 0..<30 {
            let steps = pace.int(below: 200)
            plain.run(steps)
            tried.run(steps)
            let hash = tried.store.stateHash()
            let (time, expired) = (tried.store.logTime, tried.store.expired)
            attempt(pace.int(below: 200), on: tried)
            expectEqual(tried.store.stateHash(), hash)
            expectEqual(tried.store.logTime, time)
            expectEqual(tried.store.expired, expired)
            tried.store.checkInvariants()
        }
        plain.run(500)
        tried.run(500)
        expectEqual(tried.store.nextExpiry, plain.store.nextExpiry)
        expectSame(tried.imageAtOnce(), plain.imageAtOnce())
        tried.checkBooks()
    }

    @Test(arguments: 0..<8)
    func `does not show in an image that is being made`(seed: UInt64) {
        let plain = RandomHistory(seed: seed)
        let tried = RandomHistory(seed: seed)
        plain.run(1500)
        tried.run(1500)
        let expected = plain.imageAtOnce()
        var pace = SeededGenerator(seed: seed + 1000)
        var image = ByteBuffer()
        tried.store.beginImage()
        while !tried.store.continueImage(into: &image, budget: 1 + pace.int(below: 9000)) {
            attempt(pace.int(below: 100), on: tried)
            let steps = pace.int(below: 30)
            plain.run(steps)
            tried.run(steps)
        }
        expectSame(image.copyBytes(), expected)
        tried.store.checkInvariants()
        expectSame(tried.imageAtOnce(), plain.imageAtOnce())
        tried.checkBooks()
    }

    @Test(arguments: [false, true])
    func `takes back flushed and swapped databases`(isImaging: Bool) {
        let history = RandomHistory(seed: 5)
        history.run(3000)
        let before = history.store.memoryBytes
        let hash = history.store.stateHash()
        if isImaging { history.store.beginImage() }
        for _ in 0..<3 {
            history.store.beginSpeculation()
            history.run(100)
            history.store.swapDatabases(0, 3)
            history.store.swapDatabases(3, 7)
            history.store.removeAll(in: 7)
            history.run(100)
            history.store.removeAll()
            history.run(100)
            history.store.removeAll()
            history.store.swapDatabases(1, 0)
            history.run(100)
            history.store.endSpeculation()
            expectEqual(history.store.stateHash(), hash)
            history.store.checkInvariants()
        }
        history.store.abandonImage()
        while history.store.reclaim(budget: 1000) {}
        // Tables and small values may have been rebuilt, and nothing else.
        #expect(abs(history.store.memoryBytes - before) < before / 4)
        history.checkBooks()
    }

    /// The address of a long string's bytes.
    private func address(of key: String, in keys: TextKeyspace) -> UInt {
        keys.store.withBytes(of: keys.handle(key)!) { bytes in
            bytes.withUnsafeBufferPointer { UInt(bitPattern: $0.baseAddress) }
        }
    }

    @Test func `changes a long string in place, and so does the write behind it`() {
        let keys = TextKeyspace()
        let original = String(repeating: "a", count: 1 << 20)
        keys.set("k", original)
        let place = address(of: "k", in: keys)
        for _ in 0..<3 {
            keys.store.beginSpeculation()
            _ = keys.overwrite("k", at: 5, with: "xyz")
            keys.rename("k", to: "other")
            _ = keys.overwrite("other", at: 6, with: "--")
            #expect(address(of: "other", in: keys) == place)
            #expect(keys["other"]?.hasPrefix("aaaaax--a") == true)
            keys.store.endSpeculation()
            #expect(keys["k"] == original)
            _ = keys.overwrite("k", at: 0, with: "a")
            #expect(address(of: "k", in: keys) == place)
        }
    }

    @Test(arguments: [false, true])
    func `restores long strings that were edited, extended, renamed and removed`(isImaging: Bool) {
        let keys = TextKeyspace()
        var random = SeededGenerator(seed: 7)
        let names = ["a", "b", "c"]
        func change() {
            let name = names[random.int(below: 3)]
            guard let handle = keys.handle(name) else {
                return keys.set(
                    name, String(repeating: name, count: 2000 + random.int(below: 200_000)))
            }
            let offset = random.int(below: keys.store.string(handle).count + 3000)
            switch random.int(below: 10) {
            case 0: keys.remove(name)
            case 1: if keys.handle("c") == nil { keys.rename(name, to: "c") }
            case 2, 3: _ = keys.append(name, "tail \(offset)")
            case 4, 5:
                keys.store.edit(handle, atLeast: offset + 1, writing: [offset..<offset + 1]) {
                    $0[offset] ^= 1
                }
            default: _ = keys.overwrite(name, at: offset, with: "patch \(offset)")
            }
        }
        for _ in 0..<300 {
            for _ in 0..<3 { change() }
            if isImaging { keys.store.beginImage() }
            let hash = keys.store.stateHash()
            keys.store.beginSpeculation()
            for _ in 0..<8 { change() }
            keys.store.endSpeculation()
            expectEqual(keys.store.stateHash(), hash)
            if isImaging { keys.store.abandonImage() }
            while keys.store.reclaim(budget: 1000) {}
            keys.store.checkInvariants()
        }
    }

    @Test func `an image at its limit keeps no more, and copies no long string`() {
        let keys = TextKeyspace()
        for key in ["a", "b"] { keys.set(key, String(repeating: key, count: 1 << 20)) }
        let place = address(of: "b", in: keys)
        keys.store.beginImage()
        keys.store.limitImage(toBytes: 3 << 19)
        _ = keys.overwrite("a", at: 0, with: "x")
        #expect(keys.store.isImageOverLimit == false)
        _ = keys.overwrite("b", at: 0, with: "x")
        #expect(keys.store.isImageOverLimit == true && address(of: "b", in: keys) == place)
        keys.store.abandonImage()
        #expect(keys.store.isImageOverLimit == false)
        keys.store.checkInvariants()
    }

    /// Changes that the history will make again, because its generator goes back, too.
    private func attempt(_ steps: Int, on history: RandomHistory) {
        let generator = history.generator
        history.store.beginSpeculation()
        history.run(steps)
        history.store.endSpeculation()
        history.generator = generator
    }
}
