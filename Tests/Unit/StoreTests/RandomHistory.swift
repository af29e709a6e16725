import Bytes
import Slots
import Testing

@testable import Store

/// A keyspace with values of all types that is changed at random in every possible way. Histories
/// with the same seed are equal, step by step.
final class RandomHistory {
    var store: Keyspace
    var generator: SeededGenerator
    /// There are few keys, so that changes often hit the same key.
    let keyCount: UInt64
    let largest: Int

    init(seed: UInt64, keys: UInt64 = 100, largest: Int = 130) {
        store = Keyspace(
            ranges: [.all], hash: testOrder, limits: EncodingLimits(), isOrdered: true)
        store.logTime = 1000
        generator = SeededGenerator(seed: seed)
        keyCount = keys
        self.largest = largest
    }

    func run(_ steps: Int) { for _ in 0..<steps { step() } }

    private func randomKey(_ kind: String) -> [UInt8] {
        // A third of the keys have the same hash tag, so that one slot has many keys.
        let tag = generator.below(3) == 0 ? "{tag}" : ""
        return bytes("\(tag)\(kind):\(generator.below(keyCount))")
    }

    /// Usually a key of the given type; sometimes one of another type, to be overwritten.
    private func key(_ kind: String) -> [UInt8] {
        randomKey(
            generator.below(30) == 0
                ? ["s", "l", "h", "m", "z", "x"][generator.int(below: 6)] : kind)
    }

    private func text() -> [UInt8] {
        switch generator.below(8) {
        case 0: bytes("\(Int64(bitPattern: generator.next()) >> Int64(generator.below(64)))")
        case 1 where generator.below(4) == 0:
            [UInt8](repeating: 120, count: generator.int(below: 3000))
        default: generator.text(lengthBelow: 60, alphabet: 20)
        }
    }

    private func step() {
        let database = generator.below(4) == 0 ? 3 : 0
        switch generator.below(100) {
        case 0..<30: stringStep(database)
        case 30..<45: listStep(database)
        case 45..<60: hashStep(database)
        case 60..<66: setStep(database)
        case 66..<72: streamStep(database)
        case 72..<85: sortedSetStep(database)
        case 85..<94: keyStep(database)
        case 94..<97: store.logTime += Int64(generator.below(50))
        case 97: store.expire(upTo: store.logTime, atMost: 5)
        case 98: _ = store.reclaim(budget: generator.int(below: 50))
        default:
            switch generator.below(40) {
            case 0: store.removeAll(in: database)
            case 1..<10: store.swapDatabases(0, 3)
            default: break
            }
        }
    }

    private func find(_ kind: String, _ database: Int) -> KeyHandle? {
        let key = randomKey(kind)
        return store.findRemovingDead(key.span, in: database)
    }

    private func expiry() -> ExpiryChange {
        switch generator.below(4) {
        case 0: .keep
        case 1: .set(store.logTime + Int64(generator.below(3000)))
        default: .remove
        }
    }

    private func stringStep(_ database: Int) {
        let value = text()
        if generator.below(2) == 0 {
            let key = key("s")
            let form: StringForm = generator.below(6) == 0 ? .raw : .compact
            store.set(key.span, in: database, to: value.span, as: form, expiry: expiry())
            return
        }
        guard let handle = find("s", database), store.kind(of: handle) == .string else { return }
        switch generator.below(4) {
        case 0: _ = store.append(handle, value.span)
        case 1: _ = store.overwrite(handle, at: generator.int(below: 80), with: value.span)
        case 2: store.setInteger(handle, to: Int64(generator.below(1000)))
        default: break
        }
    }

    private func listStep(_ database: Int) {
        let many = generator.below(10) == 0 ? generator.int(below: largest * 8) : 3
        guard let handle = find("l", database), store.kind(of: handle) == .list else {
            let list = ListValue()
            let key = key("l")
            store.set(key.span, in: database, to: list)
            for _ in 0..<many + 1 { list.pushLast(text().span) }
            return
        }
        let list = store.list(handle)
        switch generator.below(8) {
        case 0, 1: for _ in 0..<many { list.pushLast(text().span) }
        case 2: for _ in 0..<many { list.pushFirst(text().span) }
        case 3: for _ in 0..<many { list.popFirst { _ in } }
        case 4: for _ in 0..<many { list.popLast { _ in } }
        case 5: list.insert(text().span, at: generator.int(below: list.count + 1))
        case 6:
            let low = generator.int(below: list.count / 4 + 1)
            list.trim(to: low..<max(low, list.count - generator.int(below: list.count / 4 + 1)))
        default: _ = list.set(text().span, at: generator.int(below: list.count + 1))
        }
        store.removeIfEmpty(handle)
    }

    private func hashStep(_ database: Int) {
        let many = generator.below(10) == 0 ? generator.int(below: largest * 4) : 4
        guard let handle = find("h", database), store.kind(of: handle) == .hash else {
            let hash = HashValue(order: testOrder)
            for _ in 0..<many + 1 { set(hash) }
            if generator.below(4) == 0 { for _ in 0..<many { setTime(hash) } }
            let key = key("h")
            store.set(key.span, in: database, to: hash)
            return
        }
        let hash = store.hash(handle)
        switch generator.below(6) {
        case 0, 1:
            for _ in 0..<many { _ = hash.remove(field().span) }
            store.removeIfEmpty(handle)
        case 2: for _ in 0..<many { setTime(hash) }
        default: for _ in 0..<many { set(hash) }
        }
    }

    private func setTime(_ hash: HashValue) {
        let field = field()
        guard hash.contains(field.span) else { return }
        let time = store.logTime + Int64(generator.below(3000))
        hash.setTime(of: field.span, to: generator.below(4) == 0 ? nil : time)
    }

    private func field() -> [UInt8] { bytes("field \(generator.below(UInt64(largest) * 4))") }

    private func set(_ hash: HashValue) {
        _ = hash.set(field().span, generator.text(lengthBelow: 66).span, limits: store.limits)
    }

    private func setStep(_ database: Int) {
        let many = generator.below(10) == 0 ? generator.int(below: largest * 4) : 4
        guard let handle = find("m", database), store.kind(of: handle) == .set else {
            let set = SetValue(order: testOrder)
            let texts = generator.below(2) == 0
            for _ in 0..<many + 1 { insert(set, texts) }
            let key = key("m")
            store.set(key.span, in: database, to: set)
            return
        }
        let set = store.set(handle)
        switch generator.below(4) {
        case 0: for _ in 0..<many { _ = set.remove(bytes("\(generator.below(2000))").span) }
        case 1: set.remove(at: generator.int(below: set.count))
        default: for _ in 0..<many { insert(set, generator.below(100) == 0) }
        }
        store.removeIfEmpty(handle)
    }

    private func insert(_ set: SetValue, _ isText: Bool) {
        let member = isText ? field() : bytes("\(generator.below(2000))")
        _ = set.insert(member.span, limits: store.limits)
    }

    private func sortedSetStep(_ database: Int) {
        let many = generator.below(10) == 0 ? generator.int(below: largest * 2) : 4
        guard let handle = find("z", database), store.kind(of: handle) == .sortedSet else {
            let set = SortedSetValue(order: testOrder)
            for _ in 0..<many + 1 { insert(set) }
            let key = key("z")
            store.set(key.span, in: database, to: set)
            return
        }
        let set = store.sortedSet(handle)
        switch generator.below(4) {
        case 0: for _ in 0..<many { _ = set.remove(field().span) }
        case 1: set.remove(at: generator.int(below: set.count))
        default: for _ in 0..<many { insert(set) }
        }
        store.removeIfEmpty(handle)
    }

    private func insert(_ set: SortedSetValue) {
        let scores = [0, -0.0, 1, 1, 2.5, -3, .infinity, Double(generator.below(500))]
        let score = scores[generator.int(below: scores.count)]
        _ = set.set(field().span, score: score, limits: store.limits)
    }

    private func streamStep(_ database: Int) {
        let many = generator.below(5) == 0 ? generator.int(below: largest * 3) : 4
        guard let handle = find("x", database), store.kind(of: handle) == .stream else {
            let stream = StreamValue()
            for _ in 0..<many + 1 { append(to: stream) }
            let key = key("x")
            store.set(key.span, in: database, to: stream)
            return
        }
        let stream = store.stream(handle)
        let group = bytes("group \(generator.below(3))")
        switch generator.below(12) {
        case 0:
            _ = stream.trim(
                .length(generator.int(below: stream.count + 1)),
                wholeBlocks: generator.below(2) == 0, limit: 0)
        case 1:
            let id = randomID(stream)
            _ = stream.trim(.from(id), wholeBlocks: generator.below(2) == 0, limit: 300)
        case 2, 3: _ = stream.remove((0..<many).map { _ in randomID(stream) })
        case 4 where generator.below(4) == 0: stream.removeGroup(group.span)
        case 4..<8: groupStep(stream, group)
        default: for _ in 0..<many + 1 { append(to: stream) }
        }
    }

    private func groupStep(_ stream: StreamValue, _ name: [UInt8]) {
        guard let group = stream.group(name.span) else {
            return stream.addGroup(name.span, lastID: .zero, entriesRead: 0)
        }
        let consumer = bytes("consumer \(generator.below(3))")
        let reader = stream.see(consumer.span, of: group, at: store.logTime)
        switch generator.below(5) {
        case 0: stream.removeConsumer(consumer.span, of: group)
        case 1: for _ in 0..<20 { _ = stream.removePending(randomID(stream), in: group) }
        default:
            for _ in 0..<20 {
                stream.setPending(
                    PendingEntry(
                        randomID(stream), time: store.logTime, deliveries: 1, consumer: reader),
                    in: group)
            }
        }
    }

    private func randomID(_ stream: StreamValue) -> StreamID {
        StreamID(generator.below(stream.head.lastID.milliseconds + 2), generator.below(3))
    }

    private func append(to stream: StreamValue) {
        var draft = StreamDraft()
        for number in 0..<1 + generator.int(below: 2) {
            draft.append(bytes("field \(number)").span, text().span)
        }
        let last = stream.head.lastID
        let id = StreamID(last.milliseconds + generator.below(2), 0)
        stream.append(id > last ? id : StreamID(last.milliseconds, last.sequence + 1), draft)
    }

    private func keyStep(_ database: Int) {
        let kinds = ["s", "l", "h", "m", "z", "x"]
        guard let handle = find(kinds[generator.int(below: 6)], database) else { return }
        let other = generator.below(2) == 0 ? 0 : 3
        switch generator.below(9) {
        case 0, 1: store.remove(handle)
        case 6 where other != database: store.move(handle, to: other)
        case 7, 8:
            let name = randomKey(kinds[generator.int(below: 6)])
            guard name != array(store.key(of: handle)) || other != database else { return }
            store.copy(handle, to: name.span, in: other)
        case 2:
            let name = randomKey(kinds[generator.int(below: 6)])
            guard name != array(store.key(of: handle)) else { return }
            store.rename(handle, to: name.span)
        case 3: store.setExpiry(handle, nil)
        default: store.setExpiry(handle, store.logTime + Int64(generator.below(3000)))
        }
    }

    // Images.

    /// A complete image, taken without changes in between.
    func imageAtOnce() -> [UInt8] {
        var bytes = ByteBuffer()
        store.beginImage()
        while !store.continueImage(into: &bytes, budget: .max / 2) {}
        return bytes.copyBytes()
    }

    /// Checks all structures and the memory accounting, after freeing everything.
    func checkBooks() {
        store.checkInvariants()
        while store.reclaim(budget: 1000) {}
        store.checkInvariants()
        expectEqual(store.imageHeldBytes, 0)
        expectEqual(store.core.state.dropQueue.bytes, 0)
        store.removeAll()
        let before = store.memoryBytes
        while store.reclaim(budget: 1000) {}
        expectEqual(store.memoryBytes, 0)
        #expect(before >= 0)
    }
}

/// A keyspace loaded from an image that arrives in pieces; nil if the image is incomplete.
func load(_ image: [UInt8], pieces: () -> Int) throws(ImageError) -> RandomHistory? {
    let history = RandomHistory(seed: 0)
    history.store = Keyspace(
        ranges: [.all], hash: testOrder, limits: EncodingLimits(), isOrdered: true)
    var loader = KeyspaceLoader()
    var offset = 0
    while offset < image.count {
        let end = min(offset + max(pieces(), 1), image.count)
        try loader.load(image.span.extracting(offset..<end), into: &history.store)
        offset = end
    }
    return loader.isComplete ? history : nil
}
