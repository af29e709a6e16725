import Bytes
import Cluster
import Commands
import RESP
import Raft
import Slots
import Store
import Testing

@testable import Replication

@Suite struct RepartitionerTests {
    private let seed = SipHash(key0: 1, key1: 2)

    private func empty(_ group: Int, _ slots: SlotRange) -> ReplicatedState {
        let keyspace = Keyspace(ranges: [slots], hash: seed, limits: EncodingLimits())
        return ReplicatedState(
            group: GroupID(UInt32(group)), slots: slots, sessionKey: seed,
            context: CommandContext(keyspace: keyspace))
    }

    /// The image of a group that has its share of the same thousand keys, in three databases.
    private func image(
        _ group: Int, _ slots: SlotRange, time: Int64,
        then change: (inout ReplicatedState) -> Void = { _ in }
    ) -> [UInt8] {
        var state = empty(group, slots)
        state.context.keyspace.logTime = time
        state.context.scripts.add(Array("return 1".utf8), isLoaded: true)
        for number in 0..<1000 {
            let key = Array("key:\(number)".utf8)
            guard slots.contains(HashSlot.of(key: key.span)) else { continue }
            state.context.keyspace.set(
                key.span, in: number % 3, to: Int64(number),
                expiry: number % 2 == 0 ? .set(Int64(5000 + number)) : .remove)
        }
        change(&state)
        var image = StateImage(of: &state)
        var bytes = ByteBuffer()
        while !image.proceed(&state.context.keyspace, into: &bytes, budget: 1 << 20) {}
        return bytes.copyBytes()
    }

    private func sources(_ count: Int) -> [ClusterMap.Group] {
        SlotRange.even(groups: count).enumerated().map {
            ClusterMap.Group(id: UInt32($0 + 1), slots: $1, placement: Placement(founders: [1]))
        }
    }

    @Test(arguments: [1, 3, 8], [1, 2, 16])
    func `new groups are as if they had always had their slots`(from: Int, to: Int) throws {
        let division = Repartitioner(of: sources(from), seed: seed)
        for source in sources(from) {
            // The first group has the latest time.
            let bytes = image(Int(source.id), source.slots, time: 101 - Int64(source.id))
            try division.load(bytes.span)
            try division.endSource()
        }
        for group in sources(to).reversed() {
            var chunks: [[UInt8]] = []
            try division.takeImage(of: GroupID(group.id), slots: group.slots, chunkBytes: 100) {
                chunks.append($0.copyBytes())
            }
            #expect(chunks.dropLast().allSatisfy { $0.count == 100 })
            #expect(Array(chunks.joined()) == image(Int(group.id), group.slots, time: 100))
        }
    }

    @Test(arguments: [false, true])
    func `a prepared write takes effect if it is decided, and only in its own group`(
        isDecided: Bool
    ) throws {
        let id = TransactionID(origin: Origin(node: 1, boot: 1), number: 1)
        let (lower, upper) = (sources(2)[0].slots, sources(2)[1].slots)
        let prepared = image(2, upper, time: 1) { state in
            var step = TransactionStep(.prepare, id)
            (step.options, step.home, step.slotsEnd) = (.first, GroupID(1), upper.last.raw + 1)
            var bytes = ByteBuffer()
            step.encode(into: &bytes)
            Operation(.write, database: 0, version: .two).encode(into: &bytes)
            let flush = PackedRequest([Array("FLUSHALL".utf8)])
            encodeArguments(of: flush.request, into: &bytes)
            state.context.mode = .apply
            state.applyStep(bytes.readable)
        }
        let division = Repartitioner(of: sources(2), seed: seed)
        division.committed = isDecided ? [id] : []
        for bytes in [image(1, lower, time: 1), prepared] {
            try division.load(bytes.span)
            try division.endSource()
        }
        for (group, slots) in [(2, upper), (1, lower)] {
            var found: [UInt8] = []
            try division.takeImage(of: GroupID(UInt32(group)), slots: slots, chunkBytes: 100) {
                found += $0.copyBytes()
            }
            let expected = image(group, slots, time: 1) {
                if isDecided, group == 2 { $0.context.keyspace.removeAll() }
            }
            #expect(found == expected)
        }
    }

    @Test func `an image that is cut short is refused`() throws {
        let division = Repartitioner(of: sources(1), seed: seed)
        let bytes = Array(image(1, .all, time: 1).dropLast())
        try division.load(bytes.span)
        #expect(throws: SnapshotContentError.self) { try division.endSource() }
    }

    @Test func `merged sessions never admit a request again`() {
        var (left, right) = (ClientSessions(), ClientSessions())
        let removed = left.open(window: 4, group: 1, at: 1)
        let kept = left.open(window: 4, group: 1, at: 1)
        func run(
            _ table: inout ClientSessions, _ session: OnceSession, _ sequence: UInt64,
            at time: Int64
        ) {
            _ = table.admit(session, sequence, digest: 0, at: time)
            table.record(session, sequence, digest: 0, reply: [UInt8(sequence)])
        }
        let late = left.limits.idleMilliseconds + 1
        run(&left, removed, 1, at: 1)
        left.expire(at: late)
        run(&right, removed, 2, at: late)
        for sequence: UInt64 in [1, 3] { run(&left, kept, sequence, at: late) }
        for sequence: UInt64 in [3, 6] { run(&right, kept, sequence, at: late) }

        var merged = ClientSessions(merging: [left, right], lastOpened: left.lastOpened)
        merged.checkInvariants()
        let requests: [(OnceSession, UInt64)] = [
            (removed, 1), (kept, 1), (kept, 3), (kept, 6), (kept, 7),
        ]
        let admissions = requests.map { merged.admit($0, $1, digest: 0, at: late) }
        #expect(admissions == [.expired, .behind, .repeated([3]), .repeated([6]), .fresh])
        let next = merged.open(window: 4, group: 1, at: 1)
        #expect(next.number > kept.number)
    }
}
