import Bytes
import Testing

@testable import Store

@Suite struct `A hash with fields that expire` {
    private struct Field: Equatable {
        var value: [UInt8]
        var time: Int64?
    }

    /// Compares the hash with a dictionary, in which fields vanish at their time.
    @Test(arguments: [(1, 512), (2, 20), (3, 0)])
    func `behaves as if each vanished at its time`(seed: Int, packed: Int) {
        var random = SeededGenerator(seed: UInt64(seed))
        let keyspace = TextKeyspace()
        keyspace.store.limits.hashMaxListpackEntries = packed
        let name = bytes("h")
        var model: [[UInt8]: Field] = [:]
        var (expired, most) = (0, 0)
        for step in 0..<6000 {
            let field = bytes("f\(random.below(300))")
            if random.below(20) == 0 {
                keyspace.store.logTime += Int64(random.below(100))
                let now = keyspace.store.logTime
                model = model.filter { $0.value.time ?? .max > now }
                // Usually too few, so that dead fields stay for a while.
                expired += keyspace.store.expire(upTo: now, atMost: random.int(below: 8))
            }
            guard let handle = keyspace.store.findRemovingDead(name.span, in: 0) else {
                #expect(model.isEmpty)
                let hash = HashValue(order: testOrder)
                _ = hash.set(field.span, name.span, limits: keyspace.store.limits)
                keyspace.store.set(name.span, in: 0, to: hash)
                model = [field: Field(value: name, time: nil)]
                continue
            }
            let hash = keyspace.store.hash(handle)
            let old = model[field]
            switch random.below(8) {
            case 0...2:
                let (value, keeps) = (random.text(lengthBelow: 20), random.below(2) == 0)
                let isNew = hash.set(
                    field.span, value.span, keepsTime: keeps, limits: keyspace.store.limits)
                #expect(isNew == (old == nil))
                model[field] = Field(value: value, time: keeps ? old?.time : nil)
            case 3 where model.count > 1:
                let wasThere = hash.remove(field.span)
                #expect(wasThere == (old != nil))
                model[field] = nil
            case 4 where old != nil:
                hash.setTime(of: field.span, to: nil)
                model[field]?.time = nil
            case 5... where old != nil:
                let time = keyspace.store.logTime + 1 + Int64(random.below(600))
                hash.setTime(of: field.span, to: time)
                model[field]?.time = time
            default: break
            }
            most = max(most, hash.dueRanks().count)
            expectEqual(hash.count, model.count)
            expectEqual(hash.withValue(of: field.span) { array($0) }, model[field]?.value)
            if model[field] != nil { expectEqual(hash.time(of: field.span), model[field]?.time) }
            expectEqual(hash.nextTime, model.values.compactMap(\.time).min())
            guard step % 50 == 0 else { continue }
            check(hash, model)
            keyspace.store.checkInvariants()
        }
        #expect(expired > 200 && most > 5)
    }

    private func check(_ hash: HashValue, _ model: [[UInt8]: Field]) {
        hash.checkInvariants()
        let pairs = hash.pairs
        #expect(pairs.count == 2 * model.count)
        let due = hash.dueRanks()
        for rank in 0..<model.count {
            expectEqual(
                hash.withEntry(at: rank, skipping: due) { f, _ in array(f) }, pairs[2 * rank])
            #expect(model[pairs[2 * rank]]?.value == pairs[2 * rank + 1])
        }
        var scanned: Set<[UInt8]> = []
        var cursor: UInt64 = 0
        repeat {
            cursor = hash.scan(from: cursor, wanted: 10) { field, _ in scanned.insert(array(field))
            }
        } while cursor != 0
        #expect(scanned == Set(model.keys))
    }

    /// Sets fields "0" ..< "count" of a hash, which expire at the given times.
    private func fill(_ keyspace: TextKeyspace, _ key: String, _ times: [Int64?]) {
        let hash = HashValue(order: testOrder)
        for (number, time) in times.enumerated() {
            let field = bytes("\(number)")
            _ = hash.set(field.span, field.span, limits: keyspace.store.limits)
            hash.setTime(of: field.span, to: time)
        }
        let key = bytes(key)
        keyspace.store.set(key.span, in: 0, to: hash)
    }

    @Test func `takes no more memory than another one once no field expires`() {
        let (timed, plain) = (TextKeyspace(), TextKeyspace())
        fill(timed, "h", [2000, nil, 3000])
        fill(plain, "h", [nil, nil, nil])
        #expect(timed.encoding("h") == "listpackex")
        expectEqual(timed.store.nextExpiry, 2000)
        let hash = timed.store.hash(timed.handle("h")!)
        let (one, other) = (bytes("0"), bytes("2"))
        hash.setTime(of: one.span, to: nil)
        expectEqual(timed.store.nextExpiry, 3000)
        _ = hash.set(other.span, other.span, limits: timed.store.limits)
        #expect(timed.encoding("h") == "listpack")
        expectEqual(timed.store.nextExpiry, nil)
        expectEqual(timed.store.stateHash(), plain.store.stateHash())
        expectEqual(
            timed.store.bytes(of: timed.handle("h")!), plain.store.bytes(of: plain.handle("h")!))
    }

    @Test func `goes with its last field`() {
        let keyspace = TextKeyspace()
        fill(keyspace, "h", [1500, 1500, 2500])
        fill(keyspace, "other", [1500, nil])
        keyspace.store.logTime = 2499
        expectEqual(keyspace.store.isDead(keyspace.handle("h")!), false)
        keyspace.store.logTime = 2500
        expectEqual(keyspace.store.isDead(keyspace.handle("h")!), true)
        expectEqual(keyspace.store.isDead(keyspace.handle("other")!), false)
        var events: [String] = []
        func expire(_ count: Int) -> Int {
            keyspace.store.expire(upTo: 2500, atMost: count) { part, database, key in
                events.append("\(part) \(database) \(String(decoding: array(key), as: UTF8.self))")
            }
        }
        expectEqual(expire(1), 1)
        expectEqual(expire(9), 3)
        #expect(events == ["fields 0 h", "fields 0 h", "emptyHash 0 h", "fields 0 other"])
        expectEqual(keyspace.keys(), ["other"])
        keyspace.store.checkInvariants()
    }

    @Test func `keeps its times under another name, in another database, and as a copy`() {
        let keyspace = TextKeyspace()
        fill(keyspace, "h", [2000, nil])
        keyspace.rename("h", to: "a longer name")
        keyspace.store.move(keyspace.handle("a longer name")!, to: 4)
        let copy = bytes("copy")
        keyspace.store.copy(keyspace.handle("a longer name", in: 4)!, to: copy.span, in: 0)
        keyspace.store.swapDatabases(4, 5)
        keyspace.store.checkInvariants()
        keyspace.store.logTime = 2000
        for (name, database) in [("a longer name", 5), ("copy", 0)] {
            let hash = keyspace.store.hash(keyspace.handle(name, in: database)!)
            expectEqual(hash.count, 1)
        }
        expectEqual(keyspace.store.expire(upTo: 2000, atMost: 9), 2)
        keyspace.store.checkInvariants()
    }

    @Test func `is refused in an image if a time has no field`() throws {
        let keyspace = TextKeyspace()
        fill(keyspace, "h", [2000, nil])
        var image = ByteBuffer()
        keyspace.store.beginImage()
        while !keyspace.store.continueImage(into: &image, budget: 1 << 20) {}
        var bytes = image.copyBytes()
        // The last byte but the end of the image is the name of the field "0".
        let place = bytes.count - 7
        #expect(bytes[place] == UInt8(ascii: "0"))
        _ = try load(bytes) { 5 }
        bytes[place] = UInt8(ascii: "7")
        #expect(throws: ImageError.damaged(field: "time of a field")) { _ = try load(bytes) { 5 } }
    }
}
