import Bytes
import Cluster
import Commands
import RESP
import Simulator
import Slots
import Store
import Testing
import Tiering

/// A keyspace with a tier beside one without: nothing that a client or a peer can see may differ.
@Suite struct TieredKeyspaceTests {
    private final class Replica {
        let store = SimulatedStore()
        var context = CommandContext(
            keyspace: Keyspace(
                ranges: [.all], hash: SipHash(key0: 1, key1: 2), limits: EncodingLimits()))
        var image = ByteBuffer()
        let tier: ColdTier?

        init(_ limits: ColdTier.Limits?) {
            tier = limits.map { [store] in ColdTier(simulated: store, limits: $0) }
            context.keyspace.tier = tier
        }

        @discardableResult
        func run(_ words: [String]) -> [UInt8] {
            let packed = PackedRequest(words.map { Array($0.utf8) })
            guard case .found(let spec) = CommandTable.resolve(packed.request) else { return [] }
            context.reply.bytes.removeAll()
            context.mode = spec.isWrite ? .apply : .read
            _ = spec.run(&context, packed.request)
            return context.reply.bytes.copyBytes()
        }

        func sweep(visits: Int) {
            var sweep = Sweep(bytes: .max, visits: visits, isUrgent: true, storeBytes: .max)
            _ = context.keyspace.sweep(&sweep)
            #expect(throws: Never.self) { try tier?.executeCommands() }
        }

        func continueImage(budget: Int) {
            guard context.keyspace.isImaging else { return }
            _ = context.keyspace.continueImage(into: &image, budget: budget)
            #expect(throws: Never.self) { try tier?.executeCommands() }
        }
    }

    private static func command(_ random: inout SeededGenerator) -> [String] {
        func pick(_ count: Int) -> Int { Int(random.below(UInt64(count))) }
        let kind = ["s", "l", "h", "t", "z"][pick(5)]
        let (key, other) = (kind + "\(pick(6))", kind + "\(pick(6))")
        let text = String(repeating: "\(pick(10))", count: [1, 3, 50, 200, 5000][pick(5)])
        let many = (0..<[2, 10, 300][pick(3)]).map { _ in "\(pick(1000))" }
        let own: [[String]] =
            switch kind {
            case "s":
                [
                    ["SET", key, text], ["APPEND", key, text], ["SETBIT", key, "9", "1"],
                    ["INCR", key], ["GET", key], ["MGET", key, other],
                ]
            case "l":
                [
                    ["RPUSH", key, text] + many, ["LPOP", key, "40"], ["RPOPLPUSH", key, other],
                    ["LRANGE", key, "0", "-1"],
                ]
            case "h":
                [
                    ["HSET", key, "f", text], ["HSET", key] + many, ["HGETALL", key],
                    ["HPEXPIRE", key, "9000", "FIELDS", "1", "f"], ["HDEL", key, "f"],
                ]
            case "t":
                [
                    ["SADD", key] + many, ["SADD", key, text], ["SINTERSTORE", key, key, other],
                    ["SMEMBERS", key], ["SDIFF", key, other, "t0", other],
                    ["SUNION", key, other], ["SINTER", key, other, "t1"],
                ]
            default:
                [
                    ["ZADD", key] + many, ["ZADD", key, "-0", text], ["ZPOPMIN", key, "20"],
                    ["ZRANGE", key, "0", "-1", "WITHSCORES"],
                    ["ZINTER", "3", key, other, "t0", "WEIGHTS", "0.1", "1e16", "3", "WITHSCORES"],
                    ["ZDIFF", "3", key, "t1", other, "WITHSCORES"],
                ]
            }
        let common = [
            ["DEL", key], ["RENAME", key, other], ["COPY", key, other, "REPLACE"],
            ["EXPIRE", key, "100"],
            ["PERSIST", key], ["OBJECT", "ENCODING", key], ["DUMP", key], ["MOVE", key, "1"],
            ["SWAPDB", "0", "1"],
        ]
        if pick(400) == 0 { return ["FLUSHDB"] }
        return pick(3) == 0 ? common[pick(common.count)] : own[pick(own.count)]
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `replies, digests and images are equal, and nothing leaks`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var limits = ColdTier.Limits.spillingEverything
        (limits.spillsEverything, limits.readAheadBytes) = (seed == 1, 1000)
        let (plain, tiered) = (Replica(nil), Replica(limits))
        var images = 0
        for step in 0..<1500 {
            let speculates = random.below(10) == 0
            if speculates {
                for each in [plain, tiered] { each.context.keyspace.beginSpeculation() }
            }
            for _ in 0..<(speculates ? 5 : 1) {
                let command = Self.command(&random)
                let isEqual = plain.run(command) == tiered.run(command)
                try #require(isEqual, "step \(step): \(command.prefix(2))")
                if speculates { tiered.sweep(visits: Int(random.below(20))) }
            }
            if speculates {
                for each in [plain, tiered] { each.context.keyspace.endSpeculation() }
            }
            tiered.sweep(visits: Int(random.below(8)))
            tiered.continueImage(budget: 1 + Int(random.below(3000)))
            guard !tiered.context.keyspace.isImaging else { continue }
            try #require(plain.image.copyBytes() == tiered.image.copyBytes())
            try #require(plain.context.keyspace.stateHash() == tiered.context.keyspace.stateHash())
            tiered.context.keyspace.checkInvariants()
            for each in [plain, tiered] {
                each.image.removeAll()
                each.context.keyspace.beginImage()
            }
            plain.continueImage(budget: 1 << 30)
            images += 1
        }
        let tier = try #require(tiered.tier)
        #expect(images > 5 && tier.statistics.spills > 300 && tier.statistics.backgroundLoads > 20)
        tiered.context.keyspace.abandonImage()
        tiered.run(["FLUSHALL"])
        while tiered.context.keyspace.reclaim(budget: 1000) {}
        try tier.executeCommands()
        #expect(tier.valueCount == 0 && tier.cachedBytes == 0 && tiered.store.count == 0)
        #expect(tiered.context.keyspace.memoryBytes == 0)
    }

    private func coldReplica(keys: Int) -> Replica {
        let replica = Replica(ColdTier.Limits())
        for key in 0..<keys {
            replica.run(["SET", "\(key)", String(repeating: "v", count: 10_000)])
        }
        replica.sweep(visits: .max)
        return replica
    }

    @Test func `commands about keys load nothing, and an unchanged value is written once`() throws {
        let replica = coldReplica(keys: 5)
        let tier = try #require(replica.tier)
        for line in [
            "TYPE 0", "STRLEN 0", "EXPIRE 0 100", "RENAME 0 a", "MOVE 1 1", "SET 2 x", "DEL 3",
        ] {
            replica.run(line.split(separator: " ").map(String.init))
        }
        _ = replica.context.keyspace.stateHash()
        #expect(tier.statistics.blockingLoads == 0)
        replica.run(["GET", "4"])
        #expect(tier.cachedBytes > 10_000)
        replica.sweep(visits: .max)
        #expect(tier.cachedBytes == 0 && tier.statistics.spills == 5)
    }

    @Test func `reads do not change the size by which groups are divided`() throws {
        let replica = coldReplica(keys: 5)
        func size() -> Int {
            SlotRange.all.blocks.reduce(0) { $0 + replica.context.keyspace.bytes(inBlock: $1) }
        }
        let before = size()
        replica.run(["MGET", "0", "1", "2"])
        #expect(try #require(replica.tier).cachedBytes > 30_000)
        #expect(size() == before)
    }

    @Test func `without spare memory, commands leave their values cold`() throws {
        let replica = coldReplica(keys: 100)
        let before = replica.context.keyspace.memoryBytes
        replica.tier?.pressure.warmingAllowance = 0
        replica.run(["MGET"] + (0..<100).map { "\($0)" })
        for key in 0..<100 { replica.run(["APPEND", "\(key)", "x"]) }
        #expect(replica.context.keyspace.memoryBytes == before)
        #expect(replica.run(["STRLEN", "7"]) == Array(":10001\r\n".utf8))
    }

    @Test func `so does a speculative execution, and large collections leave no garbage`() throws {
        let replica = Replica(ColdTier.Limits())
        let members = (0..<2000).map { "member \($0)" }
        for key in 0..<50 { replica.run(["SADD", "\(key)"] + members) }
        replica.sweep(visits: .max)
        while replica.context.keyspace.reclaim(budget: 1000) {}
        let (before, hash) = (
            replica.context.keyspace.memoryBytes, replica.context.keyspace.stateHash()
        )
        replica.tier?.pressure.warmingAllowance = 0
        replica.context.keyspace.beginSpeculation()
        for key in 0..<50 { replica.run(["SADD", "\(key)", "new"]) }
        let growth = replica.context.keyspace.memoryBytes - before
        replica.context.keyspace.endSpeculation()
        let isRestored = replica.context.keyspace.stateHash() == hash
        #expect(growth < 100_000 && isRestored && replica.tier?.valueCount == 50)
    }

    @Test(arguments: [
        "SUNION", "SINTER", "SDIFF t", "SINTERCARD 40", "SUNIONSTORE x", "ZUNION 40",
        "ZINTERSTORE x 40", "ZDIFF 41 t", "BITOP OR x", "PFCOUNT", "PFMERGE x",
    ])
    func `a command that combines many cold values holds two at a time`(command: String) throws {
        let (plain, tiered) = (Replica(nil), Replica(ColdTier.Limits()))
        let keys = (0..<40).map { "\($0)" }
        for each in [plain, tiered] {
            each.run(["SADD", "t", "member 0", "member 600", "in no other"])
            for (start, key) in keys.enumerated() {
                let members = (start..<start + 1000).map { "member \($0)" }
                each.run(
                    [command.first == "S" || command.first == "Z" ? "SADD" : "PFADD", key] + members
                )
            }
        }
        tiered.sweep(visits: .max)
        let tier = try #require(tiered.tier)
        tier.pressure.warmingAllowance = 0
        var (peak, loads) = (0, 0)
        tiered.store.onGet = { (peak, loads) = (max(peak, tier.cachedBytes), loads + 1) }
        let words = command.split(separator: " ").map(String.init) + keys
        let isEqual = plain.run(words) == tiered.run(words)
        let valueBytes = plain.context.keyspace.memoryBytes / keys.count
        #expect(isEqual && plain.run(["DUMP", "x"]) == tiered.run(["DUMP", "x"]))
        #expect(loads >= keys.count && peak < 2 * valueBytes)
    }

    @Test(arguments: [
        ["APPEND", "0", "x"], ["SETBIT", "0", "1", "1"], ["SETRANGE", "0", "1", "x"],
    ])
    func `a short string that was cold can be changed while an image shares it`(command: [String]) {
        let (plain, tiered) = (Replica(nil), Replica(ColdTier.Limits()))
        for each in [plain, tiered] {
            each.run(["SET", "0", String(repeating: "v", count: 130)])
            each.sweep(visits: .max)
            each.run(command)
            each.context.keyspace.beginImage()
            each.run(command)
            each.context.keyspace.abandonImage()
        }
        #expect(tiered.tier?.statistics.spills == 1)
        #expect(plain.run(["GET", "0"]) == tiered.run(["GET", "0"]))
    }

    @Test func `a scan does not displace keys that are used often`() throws {
        let replica = coldReplica(keys: 100)
        let tier = try #require(replica.tier)
        for _ in 0..<3 { replica.run(["GET", "0"]) }
        for key in 1..<100 { replica.run(["GET", "\(key)"]) }
        var sweep = Sweep(bytes: .max, visits: .max, isUrgent: false, storeBytes: .max)
        _ = replica.context.keyspace.sweep(&sweep)
        let loads = tier.statistics.blockingLoads
        replica.run(["GET", "0"])
        #expect(tier.statistics.blockingLoads == loads && tier.cachedBytes < 20_000)
    }
}
