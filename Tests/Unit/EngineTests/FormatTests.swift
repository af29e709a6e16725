import Bytes
import Cluster
import Commands
import PeerProtocol
import RESP
import Raft
import Slots
import Store
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Replication

/// The exact bytes of what logs and snapshots hold.
///
/// These bytes may never change: there are disks with them. A new form of something gets a new
/// version number, and its own bytes here beside the old ones.
@Suite struct FormatTests {
    /// Checks that the bytes are these hex digits. Returns what the digits stand for, to be decoded.
    private func golden(
        _ bytes: borrowing ByteBuffer, _ digits: String,
        at location: SourceLocation = #_sourceLocation
    ) -> [UInt8] {
        let text = digits.filter { !$0.isWhitespace }
        var expected: [UInt8] = []
        var rest = text[...]
        while let byte = UInt8(rest.prefix(2), radix: 16) {
            expected.append(byte)
            rest = rest.dropFirst(2)
        }
        let actual = bytes.copyBytes()
        let written = actual.map { IntegerText.hexadecimal($0) }.joined()
        #expect(written == text, sourceLocation: location)
        return expected
    }

    private static func words(_ text: String) -> [[UInt8]] {
        text.split(separator: " ").map { Array($0.utf8) }
    }

    private static func encoded(_ words: [[UInt8]]) -> [UInt8] {
        let packed = PackedRequest(words)
        var bytes = ByteBuffer()
        encodeArguments(of: packed.request, into: &bytes)
        return bytes.copyBytes()
    }

    // MARK: Entries

    /// A command as it is logged, with a copy of its arguments.
    private struct Command: Equatable {
        var kind = CommandKind.command
        var flags: LoggedCommand.Flags = []
        var database = 0
        var after: UInt64 = 0
        var arguments: [UInt8]
    }

    private static func payload(_ header: RunHeader, _ commands: [Command]) -> ByteBuffer {
        var payload = ByteBuffer()
        CommandPayload.appendHeader(
            time: LogTime(time: 0x0102_0304_0506, ahead: -2), seed: 0x1122_3344_5566_7788,
            to: &payload)
        header.encode(into: &payload)
        for command in commands {
            LoggedCommand.encodeHead(
                command.kind, flags: command.flags, database: command.database,
                after: command.after, argumentBytes: command.arguments.count, into: &payload)
            payload.append(command.arguments)
        }
        return payload
    }

    @Test func `steps of transactions, and what they leave in a snapshot`() throws {
        let id = TransactionID(origin: Origin(node: 2, boot: 9), number: 300)
        var step = TransactionStep(.prepare, id)
        (step.options, step.home, step.slotsEnd) = ([.first, .waits], GroupID(3), 16384)
        var bytes = ByteBuffer()
        step.encode(into: &bytes)
        _ = golden(bytes, "00 0209ac02 03 03 808001")

        bytes.removeAll()
        Operation(.write, database: 1, version: .three).encode(into: &bytes)
        bytes.append(Self.encoded(Self.words("DEL k")))
        var limits = EncodingLimits()
        for index in 0..<5 { limits.setField(index, to: index + 1) }
        var part = TransactionTable.Part(
            home: GroupID(3), isShared: false, since: LogTime(time: 6, ahead: 0), limits: limits)
        (part.keys, part.writes, part.circumstances) = (
            [7: 8], bytes.copyBytes(), [.init(time: 8, seed: 9)]
        )
        var table = TransactionTable()
        table.add(part, as: id)
        table.fence(TransactionID(origin: id.origin, number: 1))
        table.decisions[TransactionID(origin: id.origin, number: 2)] = .init(
            others: [GroupID(4)], time: 5)
        let digits = """
            00 01 020901 01 020902 0500000000000000 01 04
            01 0209ac02 03 00 0600000000000000 0000000000000000 0102030405 802064b81700
            01 0700000000000000 0800000000000000
            0a 020103 02 0344454c 016b 0800000000000000 0900000000000000
            """
        bytes.removeAll()
        table.encode(into: &bytes)
        let image = golden(bytes, digits)
        var reader = ByteReader(image.span)
        bytes.removeAll()
        try TransactionTable(decoding: &reader).encode(into: &bytes)
        _ = golden(bytes, digits)
    }

    private static func decode(_ payload: [UInt8]) throws -> (RunHeader, [Command]) {
        var reader = ByteReader(payload.span)
        try reader.expectVersion()
        let time = try LogTime(from: &reader)
        #expect(time == LogTime(time: 0x0102_0304_0506, ahead: -2))
        let seed: UInt64 = try reader.read()
        #expect(seed == 0x1122_3344_5566_7788)
        let header = try RunHeader(from: &reader)
        var commands: [Command] = []
        for _ in 0..<header.count {
            let command = try LoggedCommand(from: &reader)
            commands.append(
                Command(
                    kind: command.kind, flags: command.flags, database: Int(command.database),
                    after: command.after,
                    arguments: ByteBuffer(copying: command.arguments).copyBytes()))
        }
        let rest = reader.remaining
        #expect(rest == 0)
        return (header, commands)
    }

    @Test func `commands of each kind`() throws {
        let queued = [Self.encoded(Self.words("INCR a")), Self.encoded(Self.words("PING"))]
        let exec = Self.words("EXEC") + queued
        let commands = [
            Command(arguments: Self.encoded(Self.words("SET a 1"))),
            Command(kind: .transaction, flags: .resp3, arguments: Self.encoded(exec)),
            Command(kind: .once, arguments: Self.encoded(Self.words("SKEIN.ONCE s 1 INCR a"))),
            Command(
                kind: .onceTransaction, after: 1,
                arguments: Self.encoded(Self.words("SKEIN.ONCE s 2") + exec)),
            Command(
                kind: .sessionOpening, arguments: Self.encoded(Self.words("SKEIN.SESSION OPEN"))),
        ]
        let header = RunHeader(
            origin: Origin(node: 3, boot: 300), replied: NumberSet(), first: 1, count: 5)
        let bytes = golden(
            Self.payload(header, commands),
            """
            030605040302010000feffffffffffffff887766554433221103ac02010001050000000000090303
            53455401610131010100000016030445584543080204494e4352016106010450494e470200000000
            17050a534b45494e2e4f4e43450173013104494e43520161030000000125060a534b45494e2e4f4e
            4345017301320445584543080204494e4352016106010450494e47040000000014020d534b45494e
            2e53455353494f4e044f50454e
            """)
        let decoded = try Self.decode(bytes)
        #expect(decoded.0 == header && decoded.1 == commands)
        for command in commands {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments.span)
            let request = decoder.request(over: command.arguments.span)
            let version = command.kind.version(for: request)
            #expect(version == 1)
            for kind in commands.map(\.kind) where kind != command.kind {
                let other = kind.version(for: request)
                #expect(other == nil, "\(command.kind) taken for \(kind)")
            }
        }
    }

    @Test func `a run with answered ranges, and all flags`() throws {
        var reference = ByteBuffer()
        LargeReference(command: 7, length: 1 << 20).encode(into: &reference)
        let large = reference.copyBytes()
        let commands = [
            Command(
                flags: [.abandoned], database: 15, after: 200,
                arguments: Self.encoded(Self.words("DEL a"))),
            Command(flags: [.large, .resp3], arguments: large),
            Command(flags: [.large, .growthRefused], arguments: [2] + large),
        ]
        var replied = NumberSet()
        for range in [0..<300, 301..<302, 400..<1000] as [Range<UInt64>] { replied.insert(range) }
        let header = RunHeader(
            origin: Origin(node: 65535, boot: 1), replied: replied, first: 1000, count: 3)
        let bytes = golden(
            Self.payload(header, commands),
            """
            030605040302010000feffffffffffffff8877665544332211ffff0301ac0202010162d804e80703
            00040f00c80107020344454c016100030000000407808040000a000000050207808040
            """)
        let decoded = try Self.decode(bytes)
        #expect(decoded.0 == header && decoded.1 == commands)
    }

    private static let time = LogTime(time: 5, ahead: -1)

    private static func written(_ body: (inout ByteBuffer) -> Void) -> ByteBuffer {
        var buffer = ByteBuffer()
        body(&buffer)
        return buffer
    }

    @Test func `the time`() throws {
        let bytes = golden(
            Self.written { TimePayload(time: Self.time).encode(into: &$0) },
            "030500000000000000ffffffffffffffff")
        let decoded = try TimePayload(decoding: bytes.span)
        #expect(decoded.time == Self.time)
    }

    @Test func `an expiry`() throws {
        let bytes = golden(
            Self.written { ExpirePayload(time: Self.time, atMost: 200).encode(into: &$0) },
            "030500000000000000ffffffffffffffffc801")
        let decoded = try ExpirePayload(decoding: bytes.span)
        #expect(decoded.time == Self.time && decoded.atMost == 200)
    }

    @Test func `a fragment of a large command`() throws {
        let origin = Origin(node: 2, boot: 9)
        let buffer = Self.written {
            FragmentPayload.encode(
                time: Self.time, origin: origin, command: 3, offset: 300, piece: [1, 2, 3].span,
                into: &$0)
        }
        let bytes = golden(buffer, "030500000000000000ffffffffffffffff020903ac02010203")
        let decoded = try FragmentPayload(decoding: bytes.span)
        let (from, command, offset) = (decoded.origin, decoded.command, decoded.offset)
        #expect(from == origin && command == 3 && offset == 300)
        let piece = ByteBuffer(copying: decoded.bytes).copyBytes()
        #expect(piece == [1, 2, 3])
    }

    @Test func `a consistency check`() throws {
        let bytes = golden(
            Self.written { ConsistencyCheckPayload(firstSlot: 1000, slots: 7).encode(into: &$0) },
            "03e80707")
        let decoded = try ConsistencyCheckPayload(decoding: bytes.span)
        #expect(decoded.firstSlot == 1000 && decoded.slots == 7)
    }

    @Test func `a configuration`() throws {
        let defaults = LoggedSettings(once: ClientSessions.Limits(), encodings: EncodingLimits())
        var changed = defaults
        changed.once.bytes = 1 << 20
        changed.encodings.zsetMaxListpackValue = 10
        let configuration = changed
        let bytes = golden(
            Self.written { configuration.encode(over: defaults, into: &$0) }, "030201808040070a")
        let decoded = try LoggedSettings(decoding: bytes.span, over: defaults)
        #expect(decoded == configuration)
    }

    @Test func `the members of a group`() throws {
        let members = GroupMembers(voters: [NodeID(1), NodeID(2)], learners: [NodeID(300)])
        let bytes = golden(
            Self.written { members.encode(into: &$0) }, "01000000000000000000020100020000012c01")
        let decoded = try GroupMembers(decoding: bytes.span)
        #expect(decoded == members)
    }

    private static func map() throws -> ClusterMap {
        try ClusterMap(
            clusterID: (high: 1, low: 2), hashSeed: SipHash(key0: 3, key1: 4), clusterVersion: 6,
            members: [
                ClusterMap.Member(
                    id: 1, name: "n1", host: "10.0.0.1", peerPort: 17000, clientPort: 7000,
                    storeID: 5)
            ], groups: [ClusterMap.Group(id: 1, slots: .all, placement: Placement(founders: [1]))])
    }

    @Test func `a genesis`() throws {
        let map = try Self.map()
        let bytes = golden(
            Self.written { map.encode(into: &$0) },
            """
            07010000000000000002000000000000000300000000000000040000000000000006000000010100
            026e310831302e302e302e316842581b050000000000000001010000000000ff3f
            000000000000000001000101000000000000000000000300000001010000ff3f00000000
            01000000000001010100000000
            """)
        let decoded = try ClusterMap(decoding: bytes.span)
        #expect(decoded == map)
    }

    private static let newcomer = NodeChange.JoiningNode(
        name: "n2", host: "h", peerPort: 1, clientPort: 2, storeID: 3)

    @Test(
        arguments: [
            (.add(newcomer, replacing: 1), "01010300000000000000026e320168010002000100"),
            (.leave(2), "01020200"),
            (.remove(2), "01030200"),
            (.raise(version: 2), "010402000000"),
            (.split(group: 1, at: HashSlot(8192)), "010a010000000020"),
            (.split(group: 1, at: HashSlot(8192), isAutomatic: true), "010d010000000020"),
            (.arrange(copysets: [[2, 1]]), "010e010202000100"),
            (.resumeMerging, "010f"),
        ] as [(NodeChange, String)])
    func `changes of the nodes`(change: NodeChange, digits: String) throws {
        let bytes = golden(Self.written { change.encode(into: &$0) }, digits)
        let decoded = try NodeChange(decoding: bytes.span)
        #expect(decoded == change)
    }

    // MARK: Snapshots

    @Test func `a deduplication table`() throws {
        var table = DeduplicationTable()
        var replied = NumberSet()
        for range in [0..<5, 8..<10] as [Range<UInt64>] { replied.insert(range) }
        for (origin, numbers) in [
            (Origin(node: 1, boot: 300), [12, 6, 5]), (Origin(node: 3, boot: 1), [15]),
        ] as [(Origin, [UInt64])] {
            table.confirm(replied, by: origin)
            for number in numbers {
                let reply = ByteBuffer([43, UInt8(number)])
                table.record(number, origin: origin, reply: reply, from: 0, isKept: number != 6)
            }
        }
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        let bytes = golden(
            buffer, "0201ac02070201020201020c022b0c05022b050301050203020501010f022b0f")
        var reader = ByteReader(bytes.span)
        let decoded = try DeduplicationTable(decoding: &reader)
        var (one, other) = (StateHash(), StateHash())
        table.feed(into: &one)
        decoded.feed(into: &other)
        #expect(one == other)
    }

    @Test func `client sessions`() throws {
        var table = ClientSessions()
        let sessions = (1...3).map { table.open(window: 64, group: $0, at: 1000) }
        for (at, session) in sessions.enumerated() {
            #expect(table.admit(session, 5, digest: 9, at: Int64(2000 + at)) == .fresh)
            table.record(session, 5, digest: 9, reply: at == 1 ? nil : [43, 79, 75])
        }
        // The first session goes.
        table.apply(ClientSessions.Limits(bytes: 600, idleMilliseconds: 60_000))
        var buffer = ByteBuffer()
        table.encode(into: &buffer)
        let bytes = golden(
            buffer,
            """
            d804e0d403c2843db83f1b73275ee0e80101c0843d0202c1843d40d1070000000000000001050900
            0000000000000003c2843d40d2070000000000000001050900000000000000042b4f4b
            """)
        var reader = ByteReader(bytes.span)
        let decoded = try ClientSessions(decoding: &reader)
        var (one, other) = (StateHash(), StateHash())
        table.feed(into: &one)
        decoded.feed(into: &other)
        #expect(one == other)
    }

    @Test func `a whole state`() throws {
        let group = LoneGroup()
        group.state.map = [1, 2, 3]
        for words in [
            "SET string value", "SET number 12 PX 5000", "RPUSH list a b", "HSET hash field 1",
            "SADD set x", "SADD numbers 1 2", "ZADD sorted 1.5 one", "APPEND string more",
        ] {
            group.send(words.split(separator: " ").map(String.init), from: 1)
        }
        while let run = group.takeRun() { _ = group.apply(run) }
        var fragment = ByteBuffer()
        FragmentPayload.encode(
            time: LogTime(time: 2), origin: LoneGroup.origin, command: 1, offset: 0,
            piece: Array("*3\r\n$3".utf8).span, into: &fragment)
        group.state.apply(
            kind: EntryKind.fragment.rawValue, version: EntryRecord.formatVersion,
            index: group.state.applied + 1, payload: fragment.readable, &group.delivery)
        let image = """
            6200000003010301020301020909000801052b4f4b0d0a02052b4f4b0d0a03043a320d0a04043a31
            0d0a05043a310d0a06043a320d0a07043a310d0a08043a390d0a0102090106551a42800200000000
            0000008080801080dddb0100000000000000000000002a330d0a2433534b45494e494d4703000200
            00000000000000000000000000008004408004800140 802064b81700
            0704046861736801056669656c6401314206
            737472696e670976616c75656d6f72650806736f7274656401000000000000f83f036f6e65070373
            657401017806076e756d626572730201000000000000000200000000000000818913000000000000
            066e756d6265720c0000000000000003046c69737402016101620007e8b95b88
            """
        try checkImage(of: group, image)

        // Scripts raise the version, and end the head.
        group.state.context.scripts.add(Array("return 1".utf8), isLoaded: true)
        let withScripts = image.replacing("6200000003", with: "6e00000004")
            .replacing("002a330d0a", with: "00010108" + "72657475726e2031" + "00" + "2a330d0a")
        try checkImage(of: group, withScripts)
    }

    private func checkImage(of group: LoneGroup, _ digits: String) throws {
        var buffer = ByteBuffer()
        var image = StateImage(of: &group.state)
        while !image.proceed(&group.state.context.keyspace, into: &buffer, budget: 1000) {}
        let bytes = golden(buffer, digits)
        let other = LoneGroup()
        var loader = StateImageLoader()
        try loader.load(bytes.span, into: &other.state)
        let isComplete = loader.isComplete
        #expect(isComplete)
        let hashes = (group.state.hash(), other.state.hash())
        #expect(hashes.0 == hashes.1)
    }

    // MARK: The node's own records

    @Test(
        arguments: [
            (
                .identity(name: "n1", storeID: .init(7), floatBits: 63),
                "01010700000000000000026e313f"
            ),
            (
                .boot(9, syncMode: 2, machine: 300, mayLackEntries: true, processes: [5, 6]),
                "01020900000000000000022c01000000000000010205000000000000000600000000000000"
            ),
            (.stopped(9, processes: [5]), "01050900000000000000010500000000000000"),
            (.promised(4000), "0110a00f0000"),
            (.bootstrap([.init(node: 1, storeID: .init(2))]), "01030101000200000000000000"),
            (.bound([1, 2, 3]), "0104010203"),
            (.distrusted([0, 300]), "010602000000002c010000"),
            (.lineage([Lineage(high: 1, low: 2)]), "01070101000000000000000200000000000000"),
            (.members(group: 1, [1, 2]), "0108010000000102"),
            (.expelled(.rolledBack), "010902"),
            (
                .seen([SeenStart(node: 2, boot: 3, process: 4)]),
                "010a01020003000000000000000400000000000000"
            ),
        ] as [(NodeRecord, String)])
    func `records of a node`(record: NodeRecord, digits: String) throws {
        let bytes = golden(record.encode(), digits)
        let decoded = try NodeRecord(decoding: bytes.span)
        #expect(decoded == record)
    }
}
