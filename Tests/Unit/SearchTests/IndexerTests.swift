import Bytes
import Slots
import Store
import Testing

@testable import Search

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// A keyspace with one index of the hashes `d:*`.
private final class IndexedKeys {
    var keyspace: Keyspace
    var indexer = Indexer()

    init(_ keyspace: consuming Keyspace) { self.keyspace = keyspace }

    convenience init() throws {
        self.init(
            Keyspace(ranges: [.all], hash: SipHash(key0: 1, key1: 2), limits: EncodingLimits()))
        keyspace.register(Extensions(parts: [IndexCatalog()]))
        try create("i", "PREFIX 1 d: SCHEMA n NUMERIC t TAG SORTABLE w TEXT")
    }

    /// Adds an index.
    func create(_ name: String, _ definition: String) throws {
        var catalog = keyspace[IndexCatalog.self]
        let words = definition.split(separator: " ").map { Array($0.utf8) }
        try catalog.put(IndexDefinition(words), named: bytes(name), time: 0)
        keyspace.replace(catalog)
    }

    var segmentCount: Int { indexer.indexes[0].segments.count }

    func set(_ number: Int, to value: Int, words: String? = nil, prefix: String = "d:") {
        let hash = HashValue(order: keyspace.order)
        for (field, text) in [
            ("n", "\(value)"), ("t", "t\(value % 7)"), ("w", words ?? "walking w\(value % 5)"),
        ] {
            let (field, text) = (bytes(field), bytes(text))
            _ = hash.set(field.span, text.span, limits: keyspace.limits)
        }
        let key = bytes("\(prefix)\(number)")
        keyspace.set(key.span, in: 0, to: hash)
    }

    func delete(_ number: Int) {
        let key = bytes("d:\(number)")
        if let handle = keyspace.locate(key.span, in: 0) { keyspace.remove(handle) }
    }

    func maintain(budget: Int, mayGrow: Bool = true) {
        var building = Work(budget: budget)
        _ = indexer.maintain(keyspace, budget: budget, building: &building, mayGrow: mayGrow)
    }

    func settle(mayGrow: Bool = true) {
        repeat { maintain(budget: Work.millisecond, mayGrow: mayGrow) } while indexer.hasWork
        indexer.checkInvariants(against: keyspace)
    }

    /// The numbers of all matching keys, ascending.
    func find(_ query: String) throws -> [Int] {
        var selection = Selection(query: bytes(query))
        selection.dialect = 2
        var (range, numbers) = (keyspace.ranges[0].positions, [Int]())
        while !range.isEmpty {
            let request = SliceRequest(
                .rows, index: 1, range: range, payload: .inline(selection.encoded))
            guard
                case .reply(let reply) = try indexer.serve(
                    request, from: keyspace, clock: 0, limit: .max)
            else { throw SearchError("no reply") }
            numbers += reply.rows.map { Int(String(decoding: $0.key.dropFirst(2), as: UTF8.self))! }
            range = reply.next..<range.upperBound
        }
        return numbers.sorted()
    }
}

@Suite struct IndexerTests {
    private func expectAgreement(_ model: [Int: Int], _ groups: IndexedKeys...) throws {
        let queries: [(String, (Int) -> Bool)] = [
            ("*", { _ in true }), ("@n:[100 (300]", { (100..<300).contains($0) }),
            ("@t:{t3} -w1", { $0 % 7 == 3 && $0 % 5 != 1 }), ("\"walking w2\"", { $0 % 5 == 2 }),
            ("(walks w4)=>{$slop: 0}", { $0 % 5 == 4 }),
        ]
        for (query, isMatch) in queries {
            let found = try groups.flatMap { try $0.find(query) }.sorted()
            let agrees = found == model.filter { isMatch($0.value) }.keys.sorted()
            #expect(agrees, "\(query)")
        }
    }

    @Test func `segments split, are compacted and merge without losing a document`() throws {
        let keys = try IndexedKeys()
        keys.settle()
        var (model, random) = ([Int: Int](), SeededGenerator(seed: 1))
        for step in 0..<60_000 {
            let (number, value) = (Int(random.below(25_000)), Int(random.below(1000)))
            keys.set(number, to: value)
            model[number] = value
            if step % 100 == 0 {
                keys.maintain(budget: 1 << 30)
            }
        }
        keys.settle()
        let (segments, memory) = (keys.segmentCount, keys.indexer.heapBytes)
        #expect(segments >= 4)
        try expectAgreement(model, keys)
        for number in 300..<25_000 {
            keys.delete(number)
            model[number] = nil
        }
        // The query itself must catch up with these.
        try expectAgreement(model, keys)
        keys.settle()
        let (fewer, less) = (keys.segmentCount, keys.indexer.heapBytes)
        #expect(fewer < segments && less < memory / 10)
    }

    @Test func `small changes do not copy a large neighbor each time`() throws {
        let keys = try IndexedKeys()
        keys.set(0, to: 0, words: (0..<150_000).map { "w\($0)" }.joined(separator: " "))
        keys.settle()
        var (copies, removed) = (0, 0)
        // More versions than a segment has numbers for.
        for value in 1...9000 {
            keys.set(1, to: value)
            keys.maintain(budget: 1 << 30)
            let large = try #require(keys.indexer.indexes[0].segments.first { $0.load >= 1 })
            let now = large.documents.count - large.currentCount
            if now <= removed, large.currentCount > 1 { copies += 1 }
            removed = now
        }
        // One each time that the removed versions weigh an eighth of the large document.
        #expect(copies <= 8)
        #expect(try keys.find("*") == [0, 1])
    }

    @Test func `a document with too many words is a failure`() throws {
        let keys = try IndexedKeys()
        keys.set(1, to: 1, words: String(repeating: #"a\-b "#, count: 199_000))
        keys.set(2, to: 2, words: String(repeating: #"\- "#, count: 201_000))
        keys.settle()
        #expect(try keys.find("*") == [1])
        #expect(keys.indexer.indexes[0].lastFailure?.key == bytes("d:2"))
    }

    @Test func `a split and a merge hand over segments and pending keys`() throws {
        let lower = try IndexedKeys()
        var model: [Int: Int] = [:]
        for number in 0..<20_000 {
            if number == 19_000 { lower.settle() }
            lower.set(number, to: number % 1000)
            model[number] = number % 1000
        }
        let catalog = lower.keyspace[IndexCatalog.self]
        let upper = IndexedKeys(lower.keyspace.split(at: HashSlot(4096)))
        upper.keyspace.replace(catalog)
        upper.indexer = lower.indexer.split(at: HashSlot(4096), for: upper.keyspace)
        let needsScan = upper.indexer.indexes[0].segments.contains { $0.unscanned != nil }
        #expect(!needsScan)
        try expectAgreement(model, lower, upper)
        lower.keyspace.append(&upper.keyspace)
        lower.indexer = Indexer.joining([lower.indexer, upper.indexer], for: lower.keyspace)
        try expectAgreement(model, lower)
        lower.settle()
    }

    @Test func `a split needs no memory`() throws {
        let lower = try IndexedKeys()
        let model = Dictionary(uniqueKeysWithValues: (0..<2000).map { ($0, $0 % 1000) })
        for (number, value) in model.sorted(by: <) { lower.set(number, to: value) }
        lower.settle()
        let (catalog, before) = (lower.keyspace[IndexCatalog.self], lower.indexer.heapBytes)
        let upper = IndexedKeys(lower.keyspace.split(at: HashSlot(4096)))
        upper.keyspace.replace(catalog)
        upper.indexer = lower.indexer.split(at: HashSlot(4096), for: upper.keyspace)
        let after = lower.indexer.heapBytes + upper.indexer.heapBytes
        #expect(after < before * 5 / 4)
        for half in [lower, upper] { half.settle(mayGrow: false) }
        try expectAgreement(model, lower, upper)
    }

    private static let longText = (0..<200).map { "w\($0)" }.joined(separator: " ")

    @Test func `indexing and building keep up with steady writes`() throws {
        let keys = try IndexedKeys()
        for number in 0..<2000 { keys.set(number, to: 0, words: Self.longText) }
        keys.settle()
        try keys.create("new", "PREFIX 1 d: SCHEMA n NUMERIC")
        // About eight times what the usual budget allows.
        for write in 0..<4000 {
            keys.set(write % 2000, to: write + 1, words: Self.longText)
            if write % 40 == 39 { keys.maintain(budget: Work.millisecond) }
        }
        // A compaction may use up the last turn.
        for index in keys.indexer.indexes {
            let (isBuilding, pending) = (index.isBuilding, index.pending.count)
            #expect(!isBuilding && pending <= 40)
        }
    }

    @Test func `one burst of writes is indexed in short slices`() throws {
        let keys = try IndexedKeys()
        keys.settle()
        for number in 0..<300 { keys.set(number, to: 0, words: Self.longText) }
        for _ in 0..<10 { keys.maintain(budget: Work.millisecond) }
        let left = keys.indexer.indexes[0].pending.count
        #expect(left > 200)
    }

    @Test func `a burst that overwhelms other indexes does not discard this one`() throws {
        let keys = try IndexedKeys()
        for number in 0..<100 { try keys.create("h\(number)", "PREFIX 1 h: SCHEMA n NUMERIC") }
        keys.settle()
        for number in 0..<2600 { keys.set(number, to: 0, prefix: "h:") }
        keys.set(1, to: 1)
        keys.indexer.follow(keys.keyspace)
        let states = keys.indexer.indexes.prefix(2).map(\.isBuilding)
        #expect(states == [false, true])
    }

    @Test func `a costly build does not hold up a cheap one`() throws {
        let keys = try IndexedKeys()
        for number in 0..<2000 { keys.set(number, to: 0, words: Self.longText) }
        try keys.create("cheap", "PREFIX 1 other: SCHEMA n NUMERIC")
        for _ in 0..<20 { keys.maintain(budget: Work.millisecond) }
        let states = keys.indexer.indexes.map(\.isReady)
        #expect(states == [false, true])
    }

    @Test func `a rolled-back change is not indexed, and swapped databases are`() throws {
        let keys = try IndexedKeys()
        keys.set(1, to: 1)
        keys.settle()
        keys.keyspace.beginSpeculation()
        keys.set(2, to: 2)
        keys.delete(1)
        keys.keyspace.endSpeculation()
        try expectAgreement([1: 1], keys)
        keys.keyspace.swapDatabases(0, 3)
        try expectAgreement([:], keys)
        keys.keyspace.swapDatabases(3, 0)
        try expectAgreement([1: 1], keys)
    }

    @Test func `without memory a query fails instead of missing a document`() throws {
        let keys = try IndexedKeys()
        keys.settle()
        keys.set(1, to: 1)
        keys.settle(mayGrow: false)
        #expect(throws: SearchError(reply: "OOM A node has no memory for this index")) {
            try keys.find("*")
        }
        keys.settle()
        try expectAgreement([1: 1], keys)
    }
}
