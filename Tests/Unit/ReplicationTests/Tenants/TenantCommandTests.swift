import Bytes
import RESP
import Testing

@testable import Tenants

@Suite struct TenantCommandTests {
    let group = TenantGroup()

    @Test func `a shared list follows an array, and its copies stay as they were`() {
        var random = SeededGenerator(seed: 1)
        var (list, model) = (SharedList<Int>(), [Int]())
        var copies: [(SharedList<Int>, [Int])] = []
        for step in 0..<16_000 {
            if model.isEmpty || random.below(10) < (step < 7000 ? 8 : 1) {
                let number = Int(random.below(1 << 20))
                list.insert(number, at: list.partitionPoint { $0 > number })
                model.insert(number, at: model.partitionPoint { $0 > number })
            } else {
                let rank = Int(random.below(UInt64(model.count)))
                list.remove(at: rank)
                model.remove(at: rank)
            }
            if step % 500 == 0 { copies.append((list, model)) }
        }
        for (list, model) in copies { #expect(list.elements(0..<list.count) == model) }
    }

    @Test func `nested comparisons see the old state, and reads the new one`() {
        let reply = group("WRITE t 0 2 0 PUT a 1 0 _ TXN 1 1 0 a _ VERSION = 0 RANGE a _ 0 0 _")
        #expect(reply == "[1 [[2 nil] [1 [[2 1 [[a 1 2 2 1 0]] nil]]]]]")
        #expect(group("READ t 1 0 0 missing _ VALUE != x") == "[0 []]")
    }

    @Test(arguments: [
        ("RANGE a _ 9 0 _", TenantError.futureRevision), ("PUT b 1 7 _", .leaseNotFound),
        ("PUT b _ 0 v", .keyNotFound), ("PUT _ 1 0 _", .emptyKey), ("PUT b", .syntax),
        ("TXN 0 9223372036854775807 0", .tooManyOperations),
        (String(repeating: "TXN 0 1 0 ", count: 200), .tooManyOperations),
    ])
    func `an error changes nothing`(operation: String, error: TenantError) {
        #expect(group.error("WRITE t 0 2 0 PUT a 1 0 _ \(operation)") == error)
        #expect(group.table.isUnused)
        group.put("a")
        let hash = group.hash
        #expect(group.error("WRITE t 0 2 0 PUT a 1 0 _ \(operation)") == error)
        #expect(group.hash == hash)
    }

    @Test func `a subcommand does no more than its flags say`() {
        #expect(group.error("READ t 0 1 0 TXN 0 0 1 DEL a _ _") == .syntax)
        #expect(group.error("DELETE t 0 1 0 TXN 0 0 1 PUT a 1 0 _") == .syntax)
    }

    @Test func `a transaction's work is bounded`() {
        for number in 0..<100 { group.put("k\(number)") }
        let reads = String(repeating: " RANGE k l 0 0 k", count: 3000)
        #expect(group.error("WRITE t 0 3001 0 PUT a 1 0 _" + reads) == .tooMuchWork)
    }

    @Test func `a read that its own transaction makes historical is charged as such`() {
        for number in 0..<100 { group.put("k\(number)") }
        group("DELETE t 0 1 0 DEL k l _")
        let reads = String(repeating: " RANGE k l \(group.tenant.revision) 0 n", count: 3000)
        #expect(group.error("WRITE t 0 3000 0" + reads) == nil)
        #expect(group.error("WRITE t 0 3001 0 PUT a 1 0 _" + reads) == .tooMuchWork)
    }

    @Test func `a read is charged for the puts before it`() {
        let rest =
            String(repeating: "v", count: 100_000) + " 0 _"
            + String(repeating: " RANGE a _ 0 0 _", count: 3000)
        #expect(group.error("WRITE t 0 3001 0 PUT b " + rest) == nil)
        #expect(group.error("WRITE t 0 3001 0 PUT a " + rest) == .tooMuchWork)
    }

    @Test func `every revision reads the same until it is compacted`() {
        var random = SeededGenerator(seed: 2)
        var seen: [Int64: [ParsedReply]] = [:]
        func page(at revision: Int64) -> [ParsedReply] {
            let result = group.reply("READ t 0 1 0 RANGE k2 k8 \(revision) 3 _").elements[2]
            return Array(result.elements[1].elements[0].elements.dropFirst())
        }
        for step in 1...400 {
            group.put("k\(random.below(10))", "\(step)")
            group("DELETE t 0 1 0 DEL k\(random.below(15)) _ _")
            seen[group.tenant.revision] = page(at: 0)
            guard step % 40 == 0 else { continue }
            let compacted = group.tenant.revision - 20
            let events = group.reply("EVENTS t \(compacted) 0 _").elements.last
            group("COMPACT t \(compacted)")
            if step % 80 == 0 { group.wait() }
            #expect(group.reply("EVENTS t \(compacted) 0 _").elements.last == events)
            #expect(group.error("READ t 0 1 0 RANGE k _ \(compacted - 1) 0 _") == .compacted)
            #expect(seen.allSatisfy { $0 < compacted || page(at: $0) == $1 })
        }
        group.put("last")
        group("COMPACT t \(group.tenant.revision)")
        group.wait()
        #expect(group.tenant.versionCount == group.tenant.keyCount)
    }

    @Test func `slices continue inside a range and inside a revision`() {
        let value = String(repeating: "x", count: 600_000)
        for key in ["a", "b", "c"] { group.put(key, value) }
        #expect(group("READ t 0 1 0 RANGE a z 0 0 _").hasSuffix(" 3 3 1 0]] c]]]"))
        group("DELETE t 0 1 0 DEL a z _")
        #expect(group("EVENTS t 5 0 p").hasPrefix("5 2 0 [[[a _ 0 5 0 0] [a x"))
        #expect(group("EVENTS t 5 2 _") == "6 0 0 [[[c _ 0 5 0 0] nil]]")
    }

    @Test func `a full page does not search all later keys for the next one`() {
        group.put("a")
        for number in 10_000..<15_000 { group.put("k\(number)") }
        #expect(group("READ t 0 1 0 RANGE a z 2 1 _") == "[1 [[5002 1 [[a v 2 2 1 0]] k14096]]]")
    }

    @Test func `the quota raises an alarm that only stops growth`() {
        group("CONFIGURE t QUOTA 1000")
        group("GRANT t 1 10")
        for _ in 0..<3 { group.put("a") }
        #expect(group.error("WRITE t 0 1 0 PUT a 1 0 _") == .noSpace)
        for line in ["DELETE t 0 1 0 DEL a _ _", "RENEW t 1", "COMPACT t 5"] {
            #expect(!group.reply(line).isError)
        }
        group.wait()
        #expect(group.error("GRANT t 2 10") == .noSpace)
        #expect(group("ALARM t OFF") == "1")
        #expect(group("GRANT t 2 1") == "2 2")
    }

    @Test func `a lease with a foreign key is out of reach`() {
        group("GRANT t 1 10")
        for key in ["a", "x"] { group.put(key, lease: 1) }
        for line in ["REVOKE t # 1", "TTL t # 1 k", "WRITE t # 0 1 0 PUT a 1 1 _"] {
            #expect(group.error(line.replacing("#", with: "WITHIN 1 a b")) == .denied)
            #expect(group.error(line.replacing("#", with: "WITHIN 2 a b a b")) == .syntax)
        }
        #expect(group("RENEW t WITHIN 1 a b 1 2") == "[-1 0]")
        #expect(group("TTL t WITHIN 2 a b x _ 1 k") == "10 10 [a x]")
    }

    @Test func `an old importer cannot touch the tenant`() {
        group("IMPORT t 1 BEGIN")
        group("IMPORT t 1 LOAD stale v 5 5 1 0")
        group("IMPORT t 2 BEGIN")
        #expect(group.error("IMPORT t 1 END 5") == .noImport)
        for step in [
            "LOAD b v 7 9 2 4 c v 3 3 1 0", "LOAD c _ 0 10 0 0", "LOAD c v 3 3 1 0", "LEASE 4 60",
        ] {
            group("IMPORT t 2 \(step)")
        }
        group.wait(100_000)
        #expect(group.error("READ t 0 0 0") == .importing)
        group("IMPORT t 2 END 20")
        group.wait(59_999)
        #expect(group("READ t 0 1 0 RANGE a z 0 0 _") == "[1 [[20 1 [[b v 7 9 2 4]] nil]]]")
        #expect(group.tenant.versionCount == 1)
        #expect(group.error("IMPORT t 1 BEGIN") == .notEmpty)
        #expect(group.error("IMPORT t 2 BEGIN") == .noImport)
        #expect(group.error("IMPORT t 2 LOAD b _ 0 30 0 0") == .noImport)
        group.wait(1)
        #expect(group.tenant.keyCount == 0)
    }

    @Test func `a deletion acts on the present, in steps, and ends every watch`() {
        for number in 0..<1200 { group.put("k\(number)") }
        #expect(group.error("DROP t 1200") == .changed)
        group("DROP t 1201")
        #expect(group.error("GRANT t 1 5") == .dropping)
        #expect(group.wait() == 3)
        #expect(group.table.byteCount == 0)
        group.put("new")
        #expect(group("EVENTS t 1202 0 _") == "1202 0 1203 []")
    }
}
