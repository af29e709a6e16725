import Bytes
import Foundation
import PeerProtocol
import Peers
import Raft
import Slots
import TestSupport
import Testing

@testable import Cluster
@_spi(Admin) @testable import Engine
@testable import Replication

/// Nodes must read and write the peer messages in Tests/Formats, or a rolling upgrade from that version fails.
///
/// All fields of a sample differ, so that a change of their order shows. The entries within messages are in `FormatTests`.
@Suite struct PeerFormatTests {
    /// By name.
    private let recorded: [String: [UInt8]]

    init() throws {
        let lines = try ["0.1", "0.2"].flatMap { version in
            let file = repositoryRoot.appending(path: "Tests/Formats/\(version)-peer-messages.txt")
            return try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
        }
        recorded = Dictionary(
            uniqueKeysWithValues: lines.filter { $0.first != "#" }.map { line in
                let words = line.split(separator: " ")
                let digits = words[1].compactMap(\.hexDigitValue)
                let bytes = stride(from: 0, to: digits.count, by: 2).map {
                    UInt8(digits[$0] * 16 + digits[$0 + 1])
                }
                return (String(words[0]), bytes)
            })
    }

    /// Checks that `write` gives the recorded bytes, and that `copy`, which decodes and encodes them, reads and keeps them all.
    private func check(
        _ name: String, _ write: (inout ByteBuffer) -> Void,
        copy: (inout ByteReader, inout ByteBuffer) throws -> Void
    ) throws {
        var written = ByteBuffer()
        var copied = ByteBuffer()
        write(&written)
        let bytes = written.copyBytes()
        let line = name + " " + bytes.map { IntegerText.hexadecimal($0) }.joined()
        #expect(recorded[name] == bytes, "this version writes: \(line)")
        let input = recorded[name] ?? bytes
        var reader = ByteReader(input.span)
        try copy(&reader, &copied)
        let unread = reader.remaining
        let output = copied.copyBytes()
        #expect(output == input && unread == 0, "\(name) is misread")
    }

    private func check<Message: Streamed>(_ name: String, _ message: Message) throws {
        try check(name, message.encode) { try Message(from: &$0).encode(into: &$1) }
    }

    private func check<Message: Whole>(_ name: String, _ message: Message) throws {
        try check(name, message.encode) { reader, copy in
            let rest = reader.remaining
            try Message(decoding: try reader.readBytes(rest)).encode(into: &copy)
        }
    }

    @Test func `frames and their kinds`() throws {
        func frame(_ kind: PeerFrameKind, _ body: Span<UInt8>, into bytes: inout ByteBuffer) {
            var writer = FrameWriter()
            writer.open(kind)
            writer.bytes.append(body)
            writer.close()
            bytes.append(writer.bytes.readable)
        }
        let kinds = (0...UInt8.max).compactMap(PeerFrameKind.init)
        let known = recorded.keys.filter { $0.hasPrefix("frame.") }
        #expect(Set(known).isSubset(of: kinds.map { "frame.\($0)" }) && !known.isEmpty)
        // A later version may add kinds.
        for kind in kinds where kind.rawValue <= PeerFrameKind.mapPiece.rawValue {
            try check("frame.\(kind)", { frame(kind, [1, 2].span, into: &$0) }) { reader, copy in
                let rest = reader.remaining
                guard let read = try PeerFrame(in: try reader.readBytes(rest)) else { return }
                frame(read.kind, read.body, into: &copy)
            }
        }
    }

    @Test func `the handshake and membership`() throws {
        var hello = Hello(
            name: "n1", node: 1, storeID: StoreID(2), boot: 3, membership: .bound, cluster0: 4,
            cluster1: 5, clientHost: "host", clientPort: 6, syncMode: 1, mayLackEntries: true,
            knownGaps: [Gap(node: 7, boot: 8)], admitted: [Admitted(node: 9, storeID: StoreID(10))],
            logSpace: 2, process: 11, floatBits: 63, earlierProcesses: [12, 13],
            redirects: RedirectAddress(port: 14, ip: "ip", hostname: "name", busPort: 15),
            versions: 6...7)
        (hello.region, hello.zone, hello.machine, hello.events) = ("r", "z", "m", [75, 65])
        (hello.maxMemory, hello.hotBytes, hello.processBytes) = (300, 301, 302)
        (hello.tlsPort, hello.redirects.tlsPort, hello.settingsVersion) = (16, 17, 18)
        hello.skipList = [CommandPosition(group: 19, index: 20, ordinal: 21)]
        hello.refusesForDisk = true
        try check("hello", hello)
        try check("removal", RemovalNotice(reason: .rolledBack, cluster0: 1, cluster1: 2))
        try check("request.transfer", OperatorRequest.transfer(to: 300))
        try check("request.split", OperatorRequest.split(at: HashSlot(300)))
        try check("request.suggestSplit", OperatorRequest.suggestSplit(group: 1, at: HashSlot(2)))
        let newcomer = NodeChange.JoiningNode(
            name: "n", host: "h", peerPort: 1, clientPort: 2, storeID: 3, machine: "m", region: "r")
        let changes: [NodeChange] = [
            .add(newcomer, replacing: 4), .leave(1), .remove(1), .raise(version: 7),
            .place(group: 1, target: [2, 3]),
            .settled(group: 1, voters: [2, 3], since: 4, term: 5),
            .placeReaders(group: 1, readers: [2, 3]), .readerReady(group: 1, node: 2),
            .replicate(factor: 5), .describe(1, zone: "z", machine: "m", region: "r"),
            .away(2, true), .split(group: 1, at: HashSlot(256)),
            .arrange(copysets: [[1, 2], [3]]),
            .resumeMerging, .drain(2, true),
            .configure(.init(base: 1, token: 2, values: ["maxmemory-samples": [55]])),
            .planMerge(group: 1, with: 2), .cancelMerge(group: 1), .merge(lower: 1, upper: 2),
            .mergeSaved(group: 1, node: 2), .endMerge(group: 1),
            .splitTenants(at: HashSlot(300)),
        ]
        for (number, change) in changes.enumerated() {
            try check("request.changeNodes.\(number)", OperatorRequest.changeNodes(change))
        }
        for (number, replaced) in [nil, 5..<300].enumerated() {
            let edit = ClusterSettings.UsersEdit(offset: 3, piece: [4], replaced: replaced)
            let change = ClusterSettings.Change(base: 1, token: 2, values: [:], usersEdit: edit)
            try check(
                "request.editUsers.\(number)", OperatorRequest.changeNodes(.configure(change)))
        }
        var load = LoadReport(
            group: 1, term: 2, lastSlot: HashSlot(1023),
            blocks: [GroupLoad(bytes: 300, rate: 3), GroupLoad(bytes: 4, rate: 5)], scripts: 6)
        load.protected = [load.blockNumbers.lowerBound]
        load.notice = .init(.splitApart, keys: "a b")
        try check("load", load)
    }

    @Test func `consensus and liveness`() throws {
        let bodies: [RaftMessage.Body] = [
            .preVote(lastIndex: 1, lastTerm: 2), .preVoteReply(requested: 2, granted: true),
            .vote(lastIndex: 1, lastTerm: 2, transfer: true), .voteReply(granted: true),
            .append(
                .init(previousIndex: 3, previousTerm: 2, commit: 1, readRound: 4, wantsReply: true)),
            .appendReply(
                .init(
                    rejected: true, index: 6, hintIndex: 5, hintTerm: 4, readRound: 3, commit: 2,
                    followEpoch: 1, needsSnapshot: true)),
            .appendReply(
                .init(
                    rejected: false, index: 4, readRound: 3, commit: 2, followEpoch: 1,
                    lacksEntries: true)),
            .timeoutNow, .steppedDown(led: 2), .logIsWhole(boot: 2), .probe,
            .probeReply(asked: 2, leads: true), .notMember(index: 1, indexTerm: 2),
        ]
        for (number, body) in bodies.enumerated() {
            try check("raft.\(number)", RaftMessage(term: 300, body: body).encode) {
                try RaftMessage.decode(&$0).encode(into: &$1)
            }
        }
        var ping = LivenessPing(
            sender: NodeID(1), boot: 2, sendTime: Instant(nanoseconds: 3), sequence: 4)
        (ping.priority, ping.isWarmingUp) = (5, true)
        var pong = LivenessPong(
            sender: NodeID(1), boot: 2, pingBoot: 3, pingTime: Instant(nanoseconds: 4),
            pingSequence: 5, followEpoch: 6, promisedAt: Instant(nanoseconds: 7),
            promise: .milliseconds(8))
        (pong.wall, pong.clusterTime) = (9, 10)
        for (name, message) in [("ping", LivenessMessage.ping(ping)), ("pong", .pong(pong))] {
            try check(name, message.encode) { reader, copy in
                let rest = reader.remaining
                try LivenessMessage.decode(try reader.readBytes(rest)).encode(into: &copy)
            }
        }
        pong.isStalled = true
        try check("pong.stalled", LivenessMessage.pong(pong).encode) { reader, copy in
            let rest = reader.remaining
            try LivenessMessage.decode(try reader.readBytes(rest)).encode(into: &copy)
        }
        try check("readIndex", ReadIndexFrame(term: 300, stream: 2, number: 3, wantsTime: true))
        try check("readIndexReply", ReadIndexReplyFrame(number: 300, index: 2, clock: 3))
        try check("heldEntries", HeldEntriesFrame(byAll: 2, byLeader: 300))
        try check("checkDigest", CheckDigestFrame(group: 1, index: 300, digest: 3))
        try check("diverged", DivergedFrame(index: 300))
        try check("excessMemory", ExcessReport(bytes: 300, asOf: 2, at: 3))
        try check(
            "cut",
            CutMessage(
                kind: .logged, attempt: 1, positions: [.init(group: GroupID(2), index: 3, term: 4)],
                labels: [.init(id: 5, time: 6, text: "label")], changes: 7, pause: .milliseconds(8),
                mark: [9]))
    }

    @Test func `commands, replies and messages`() throws {
        try check("forward", ForwardHeader(group: 1, term: 300, stream: 3, position: 4))
        try check("forwardRefused", ForwardRefusedFrame(term: 300, stream: 2))
        try check(
            "readDemand", ReadDemand(bound: .milliseconds(300), writesEnded: .init(nanoseconds: 2)))
        for kind in [WaiterUpdate.accepts, .isRevoked] {
            try check("waiter.\(kind)", { kind.encode(300, into: &$0) }) {
                let update: WaiterUpdate = try $0.readCase("update")
                update.encode(try $0.readVarint(), into: &$1)
            }
        }
        try check("command.client") {
            LoggedCommand.encodeHead(
                .command, flags: [.scripted, .readOnlyScripts, .init(trackingClient: 300)],
                database: 1, after: 2, argumentBytes: 0, into: &$0)
        } copy: {
            let read = try LoggedCommand(from: &$0)
            LoggedCommand.encodeHead(
                read.kind, flags: read.flags, database: Int(read.database), after: read.after,
                argumentBytes: read.arguments.count, into: &$1)
        }
        let header = FragmentHeader(command: 2, offset: 300)
        try check("fragmentApplied", header)
        try check("fragment", { FragmentFrame.encode(term: 1, header, piece: [3].span, into: &$0) })
        {
            let read = try FragmentFrame(from: &$0)
            FragmentFrame.encode(term: read.term, read.header, piece: read.piece, into: &$1)
        }
        for status in (0...ReplyStatus.offered.rawValue).compactMap(ReplyStatus.init) {
            try check("reply.\(status)") {
                ReplyRecord.encode(
                    sequence: 300, status: status, offset: 9, bytes: [43].span, into: &$0)
            } copy: {
                let read = try ReplyRecord(from: &$0)
                ReplyRecord.encode(
                    sequence: read.sequence, status: read.status, offset: read.offset,
                    bytes: read.bytes, into: &$1)
            }
        }
        for kind in [.message, .subscribers, .mark, .seen, .taken] as [PublishedRecord.Kind] {
            try check("published.\(kind)") {
                PublishedRecord.encode(
                    kind, topic: 2, number: 300, name: [3].span, text: [4, 5].span, into: &$0)
            } copy: { reader, copy in
                let rest = reader.remaining
                guard let read = try PublishedRecord(in: try reader.readBytes(rest)) else { return }
                PublishedRecord.encode(
                    read.kind, topic: read.topic, number: read.number, name: read.name,
                    text: read.text, into: &copy)
            }
        }
    }

    @Test func `snapshot transfers`() throws {
        let header = SnapshotFrameHeader(group: 1, leaderTerm: 3, index: 300, term: 2)
        try check("snapshotPiece") {
            SnapshotPieceFrame.encode(header, fileBytes: 6, offset: 4, piece: [5].span, into: &$0)
        } copy: {
            let read = try SnapshotPieceFrame(from: &$0)
            SnapshotPieceFrame.encode(
                read.header, fileBytes: read.fileBytes, offset: read.offset, piece: read.bytes,
                into: &$1)
        }
        for status in [.wants, .installed, .failed, .rewinds] as [SnapshotProgressFrame.Status] {
            try check("progress.\(status)", SnapshotProgressFrame(header, status, offset: 4))
        }
        for permit in [.ask, .grant, .done] as [SnapshotPermit] {
            try check("permit.\(permit)", permit)
        }
        let steps: [DelegationFrame.Step] = [
            .request(floor: 3, ceiling: 4), .renew, .preparing(bytes: 3), .sending(bytes: 3),
            .throttled, .installed(3), .declined,
        ]
        for (number, step) in steps.enumerated() {
            try check("delegation.\(number)", DelegationFrame(term: 300, receiver: NodeID(2), step))
        }
    }
}

/// A message that other bytes may follow.
private protocol Streamed {
    func encode(into bytes: inout ByteBuffer)
    init(from reader: inout ByteReader) throws(DecodeError)
}

/// A message that fills its frame.
private protocol Whole {
    func encode(into bytes: inout ByteBuffer)
    init(decoding body: Span<UInt8>) throws(DecodeError)
}

extension Hello: Whole {}
extension RemovalNotice: Whole {}
extension CutMessage: Whole {}
extension OperatorRequest: Streamed {}
extension LoadReport: Streamed {}
extension ReadIndexFrame: Streamed {}
extension ReadIndexReplyFrame: Streamed {}
extension HeldEntriesFrame: Streamed {}
extension CheckDigestFrame: Streamed {}
extension DivergedFrame: Streamed {}
extension ExcessReport: Streamed {}
extension ForwardHeader: Streamed {}
extension ForwardRefusedFrame: Streamed {}
extension ReadDemand: Streamed {}
extension FragmentHeader: Streamed {}
extension SnapshotProgressFrame: Streamed {}
extension SnapshotPermit: Streamed {}
extension DelegationFrame: Streamed {}
