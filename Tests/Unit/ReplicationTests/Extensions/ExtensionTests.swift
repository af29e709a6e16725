import Bytes
import Cluster
import Commands
import RESP
import Raft
import Simulator
import Slots
import Store
import Testing
import Tiering

@testable import Replication

/// A value type (`Tally`) and a part of the state (`Ledger`) of which the server knows nothing but their registration.
@Suite struct ExtensionTests {
    private static var extensions: Extensions {
        Extensions(valueTypes: [Tally.self], parts: [Ledger()])
    }
    private static let seed = SipHash(key0: 1, key1: 2)
    private static let halves = SlotRange.even(groups: 2)

    private final class Group {
        var state: ReplicatedState

        init(_ state: consuming ReplicatedState) { self.state = state }

        init(_ id: UInt32 = 1, _ slots: SlotRange = .all, isExtended: Bool = true) {
            let keyspace = Keyspace(ranges: [slots], hash: seed, limits: EncodingLimits())
            state = ReplicatedState(
                group: GroupID(id), slots: slots, sessionKey: seed,
                context: CommandContext(keyspace: keyspace))
            if isExtended { state.context.keyspace.register(extensions) }
        }

        /// Adds the group's share of the same tallies and pages. The first tally has several nodes.
        func filled() -> Group {
            for number in 0..<20 {
                let key = "tally:\(number)"
                let bytes = Array(key.utf8)
                let slot = HashSlot.of(key: bytes.span)
                guard state.slots?.contains(slot) == true else { continue }
                for name in 0..<(number == 0 ? 1000 : number) { add("name \(name)", to: key) }
                state.context.keyspace[Ledger.self].pages[slot.raw] = bytes
            }
            return self
        }

        func add(_ name: String, to key: String) {
            let (name, key) = (Array(name.utf8), Array(key.utf8))
            let handle =
                state.context.find(key.span)
                ?? state.context.keyspace.set(key.span, in: 0, to: TallyValue())
            (state.context.keyspace.composite(handle) as! TallyValue).add(name.span)
        }

        func changeEverything() {
            for key in ["tally:0", "tally:1", "new"] { add("another name", to: key) }
            run("DEL", "tally:2")
            state.context.keyspace[Ledger.self].pages[7] = [1]
        }

        @discardableResult
        func run(_ words: String..., payload: [UInt8]? = nil) -> [UInt8] {
            let packed = PackedRequest(words.map { Array($0.utf8) } + (payload.map { [$0] } ?? []))
            guard case .found(let spec) = CommandTable.resolve(packed.request) else { return [] }
            state.context.reply.bytes.removeAll()
            state.context.mode = .apply
            _ = spec.run(&state.context, packed.request)
            return state.context.reply.bytes.copyBytes()
        }

        /// - Parameter meanwhile: is called with the number of each slice, before it is written.
        func image(budget: Int = 100, meanwhile: (Int) -> Void = { _ in }) throws -> [UInt8] {
            var image = StateImage(of: &state)
            var bytes = ByteBuffer()
            for slice in 0... {
                meanwhile(slice)
                if image.proceed(&state.context.keyspace, into: &bytes, budget: budget) { break }
                try state.context.keyspace.tier?.executeCommands()
            }
            return bytes.copyBytes()
        }

        func load(_ image: [UInt8]) throws {
            state.reset()
            var loader = StateImageLoader()
            for start in stride(from: 0, to: image.count, by: 7) {
                let piece = Array(image[start...].prefix(7))
                try loader.load(piece.span, into: &state)
            }
            let isComplete = loader.isComplete
            #expect(isComplete)
        }

        var hash: UInt64 {
            state.checkInvariants(walksKeys: true)
            return state.hash()
        }

        var ledger: Ledger { state.context.keyspace[Ledger.self] }
        var memoryBytes: Int { state.context.keyspace.memoryBytes }

        func check(_ slots: SlotRange) -> UInt64 {
            let first = Int(slots.first.raw)
            return state.consistencyCheck(
                ConsistencyCheckPayload(firstSlot: first, slots: Int(slots.last.raw) + 1 - first))
        }
    }

    @Test(arguments: [0, 3, 60])
    func `a snapshot has them as they were when it began`(changedAt: Int) throws {
        let group = Group().filled()
        let (hash, whole) = (group.hash, try group.image(budget: 1 << 20))
        let sliced = try group.image { if $0 == changedAt { group.changeEverything() } }
        #expect(sliced == whole)
        #expect(group.hash != hash)
        try group.load(sliced)
        #expect(group.hash == hash)
        #expect(group.ledger.pages.count == 20)
    }

    @Test func `they change no image or digest until they are used`() throws {
        let (plain, extended) = (Group(isExtended: false), Group())
        #expect(try plain.image() == extended.image())
        #expect(plain.hash == extended.hash)
        #expect(plain.check(.all) == extended.check(.all))
        try extended.filled().load(plain.image())
        #expect(extended.hash == plain.hash)
    }

    @Test func `a program without them refuses their images`() throws {
        let (withValue, withPart) = (Group(), Group())
        withValue.add("name", to: "key")
        withPart.state.context.keyspace[Ledger.self].pages[1] = [1]
        for image in [try withValue.image(), try withPart.image()] {
            #expect(throws: SnapshotContentError.self) { try Group(isExtended: false).load(image) }
        }
    }

    @Test func `a split divides them`() throws {
        let lower = Group().filled()
        var payload = ByteBuffer()
        SplitPayload(
            time: LogTime(time: 0, ahead: 0), group: GroupID(2), slot: Self.halves[1].first
        )
        .encode(into: &payload)
        var delivery = Delivery()
        try lower.state.applySplit(payload.readable, &delivery)
        let child = delivery.splitChild
        let upper = Group(try #require(child).take())
        #expect(upper.hash == Group(2, Self.halves[1]).filled().hash)
        let expected = Group(1, Self.halves[0]).filled()
        #expect(lower.ledger.pages == expected.ledger.pages)
        #expect(lower.check(.all) == expected.check(.all))
    }

    @Test func `a restore divides them among other groups`() throws {
        let sources = SlotRange.even(groups: 3).enumerated().map {
            ClusterMap.Group(id: UInt32($0 + 1), slots: $1, placement: Placement(founders: [1]))
        }
        let division = Repartitioner(of: sources, seed: Self.seed)
        division.state.context.keyspace.register(Self.extensions)
        for source in sources {
            let image = try Group(source.id, source.slots).filled().image()
            try division.load(image.span)
            try division.endSource()
        }
        for slots in Self.halves.reversed() {
            var image: [UInt8] = []
            try division.takeImage(of: GroupID(1), slots: slots, chunkBytes: 100) {
                image += $0.copyBytes()
            }
            #expect(try image == Group(1, slots).filled().image())
        }
    }

    @Test func `a rollback undoes their changes`() {
        let group = Group().filled()
        let hash = group.hash
        group.state.context.keyspace.beginSpeculation()
        group.changeEverything()
        #expect(group.ledger.pages[7] == [1])
        group.state.context.keyspace.endSpeculation()
        #expect(group.hash == hash)
    }

    @Test func `values move to the cold tier and back unnoticed`() throws {
        let (tiered, plain) = (Group(), Group().filled())
        let tier = ColdTier(simulated: SimulatedStore())
        tiered.state.context.keyspace.tier = tier
        _ = tiered.filled()
        for _ in 0..<2 {
            var sweep = Sweep(bytes: .max, visits: .max, isUrgent: true, storeBytes: .max)
            while !tiered.state.context.keyspace.sweep(&sweep) { try tier.executeCommands() }
            try tier.executeCommands()
            #expect(tier.valueCount >= 20)
            #expect(tiered.hash == plain.hash)
            #expect(tiered.check(.all) == plain.check(.all))
            #expect(try tiered.image() == plain.image())
            #expect(tiered.run("TYPE", "tally:0") == Array("+tally\r\n".utf8))
            for group in [tiered, plain] { group.changeEverything() }
        }
    }

    @Test func `the consistency check finds a difference in its slice`() {
        let (right, wrongValue, wrongPart) = (Group().filled(), Group().filled(), Group().filled())
        #expect(right.check(.all) == wrongValue.check(.all))
        wrongValue.add("name 0", to: "tally:1")
        #expect(right.check(.all) != wrongValue.check(.all))
        wrongPart.state.context.keyspace[Ledger.self].pages[16_000] = [1]
        #expect(right.check(Self.halves[0]) == wrongPart.check(Self.halves[0]))
        #expect(right.check(Self.halves[1]) != wrongPart.check(Self.halves[1]))
    }

    @Test func `their memory is counted, and returned`() {
        let group = Group()
        let empty = group.memoryBytes
        group.state.context.keyspace[Ledger.self].pages[0] = Array(repeating: 1, count: 500)
        let inBlock = group.state.context.keyspace.bytes(inBlock: 0)
        #expect(group.memoryBytes == empty + 500)
        #expect(inBlock == 500)
        #expect(group.filled().memoryBytes > empty + 10_000)
        group.state.reset()
        while group.state.context.keyspace.reclaim(budget: 3) {}
        #expect(group.memoryBytes == empty)
    }

    @Test func `the commands for all types copy, dump and restore the value`() {
        let group = Group().filled()
        let dump = group.run("DUMP", "tally:0")
        let payload = Array(dump.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2))
        #expect(group.run("RESTORE", "restored", "0", payload: payload) == Array("+OK\r\n".utf8))
        group.run("COPY", "tally:0", "copy")
        group.add("another name", to: "tally:0")
        #expect(group.run("DUMP", "tally:0") != dump)
        for key in ["restored", "copy"] { #expect(group.run("DUMP", key) == dump) }
        #expect(group.run("GET", "copy").starts(with: "-WRONGTYPE".utf8))
    }
}
