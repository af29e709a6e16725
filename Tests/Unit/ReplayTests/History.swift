import Bytes
import Cluster
import Commands
import PeerProtocol
import RDB
import RESP
import Raft
import Replay
import Slots
import Snapshot
import Store

@testable import ArchiveFormat
@testable import Replication

/// An archive in memory, written entry by entry. It begins with an empty group 1, which has all slots.
///
/// Of the keys in the tests, `b` and `c` are in the lower half of the slots, and `a` is in the upper one.
final class History: ReplaySource {
    private static let time = LogTime(time: 1_000_000)

    var timeline: Timeline
    var files: [SnapshotID: [UInt8]] = [:]
    var chunks: [String: Chunk] = [:]
    private var open = Chunk()

    init() throws {
        let map = try ClusterMap(
            clusterID: (1, 1), hashSeed: SipHash(key0: 1, key1: 2),
            clusterVersion: Hello.versions.upperBound,
            members: [.init(id: 1, name: "n1", host: "h", peerPort: 1, clientPort: 2, storeID: 1)],
            groups: [.init(id: 1, slots: .all, placement: Placement(founders: [1]))])
        let start = SnapshotID(group: GroupID(1), index: 1, term: 1)
        timeline = Timeline(
            id: 1, reason: "", map: map, skipList: [],
            groups: [ArchivedGroup(after: start, slots: .all)])
        try store(OfflineState(of: start.group, slots: .all, seed: map.hashSeed), as: start)
    }

    func read(_ base: ArchivedBase, _ body: ([UInt8]) throws -> Void) throws {
        for byte in files[base.id]! { try body([byte]) }
    }

    func read(_ summaries: [ChunkSummary], _ body: (Chunk) throws -> Void) throws {
        for summary in summaries {
            guard let chunk = chunks[summary.name] else { throw ArchiveError.storage("no reply") }
            try body(chunk)
        }
    }

    /// The ends of the groups that have slots.
    var cut: [SnapshotID] { timeline.groups.filter { $0.successor == nil }.map(\.end) }

    func endChunk() {
        guard !open.runs.isEmpty else { return }
        let name = "\(chunks.count)"
        timeline.chunks.append(open.summary(name: name))
        chunks[name] = open
        open = Chunk()
    }

    func replay(_ positions: [SnapshotID]? = nil) throws -> ClusterReplay {
        endChunk()
        let replay = ClusterReplay(timeline)
        try replay.load(positions ?? cut, from: self)
        return replay
    }

    func takeBase(_ group: Int) throws {
        let end = timeline.groups[group - 1].end
        try store(try replay([end]).groups[0], as: end)
    }

    private func store(_ state: OfflineState, as id: SnapshotID) throws {
        var file = ByteBuffer()
        var writer = SnapshotFileWriter(
            SnapshotHeader(id: id, clusterHigh: 1, clusterLow: 1), into: &file)
        try state.writeImage(chunkBytes: SnapshotLimits.chunkBytes) {
            writer.append($0.span, to: &file)
        }
        _ = writer.finish(into: &file)
        files[id] = file.copyBytes()
        try timeline.add(ArchivedBase(id: id, fileBytes: file.count, parts: []))
    }

    // MARK: Entries

    @discardableResult
    private func log(_ kind: EntryKind, in group: Int, _ encode: (inout ByteBuffer) -> Void)
        -> SnapshotID
    {
        timeline.groups[group - 1].end.index += 1
        let end = timeline.groups[group - 1].end
        var payload = ByteBuffer()
        encode(&payload)
        var record = ByteBuffer()
        record.appendRecord(index: end.index, term: end.term, kind: kind, payload: payload.readable)
        open.append(
            Chunk.Run(
                group: end.group, first: end.index, last: end.index, lastTerm: end.term,
                records: record.copyBytes()))
        return end
    }

    private func send(_ kind: CommandKind, _ words: [[UInt8]], to group: Int) {
        let arguments = Self.encode(words)
        let number = timeline.groups[group - 1].end.index
        log(.commands, in: group) { bytes in
            CommandPayload.appendHeader(time: Self.time, seed: number, to: &bytes)
            RunHeader(
                origin: Origin(node: 1, boot: 1), replied: NumberSet(), first: number, count: 1
            )
            .encode(into: &bytes)
            LoggedCommand.encodeHead(
                kind, flags: [], database: 0, argumentBytes: arguments.count, into: &bytes)
            bytes.append(arguments)
        }
    }

    private static func words(_ line: String) -> [[UInt8]] {
        line.split(separator: " ").map { Array($0.utf8) }
    }

    private static func encode(_ words: [[UInt8]]) -> [UInt8] {
        let packed = PackedRequest(words)
        var bytes = ByteBuffer()
        encodeArguments(of: packed.request, into: &bytes)
        return bytes.copyBytes()
    }

    func run(_ line: String, in group: Int) { send(.command, Self.words(line), to: group) }

    /// A step of the one transaction between its home, group 1, and group 2.
    func step(_ action: TransactionStep.Action, _ write: String? = nil, in group: Int) {
        var step = TransactionStep(
            action, TransactionID(origin: Origin(node: 1, boot: 1), number: 1))
        (step.options, step.home, step.others) = (.first, GroupID(1), [GroupID(2)])
        var bytes = ByteBuffer()
        step.encode(into: &bytes)
        if let write {
            Operation(.write, database: 0, version: .two).encode(into: &bytes)
            bytes.append(Self.encode(Self.words(write)))
        }
        send(.step, [bytes.copyBytes()], to: group)
    }

    /// Gives the upper half of all slots to a new group.
    func split(_ group: Int) {
        let (child, slot) = (GroupID(UInt32(timeline.groups.count + 1)), HashSlot(8192))
        let entry = log(.split, in: group) {
            SplitPayload(time: Self.time, group: child, slot: slot).encode(into: &$0)
        }
        timeline.groups.apply(Handover(entry: entry, child: child, slot: slot))
    }

    func retire(_ group: Int) {
        let child = GroupID(UInt32(timeline.groups.count + 1))
        let entry = log(.retire, in: group) {
            RetirePayload(time: Self.time, child: child, term: 1).encode(into: &$0)
        }
        timeline.groups.apply(Handover(entry: entry, child: child, slot: nil))
    }
}

extension ClusterReplay {
    /// The keys of database 0.
    var keys: [DumpedKey] {
        var keys: [DumpedKey] = []
        func add(_ keyspace: borrowing Keyspace) {
            keyspace.visitKeys(0) {
                keys.append(DumpedKey($0, in: keyspace))
                return true
            }
        }
        for group in dataGroups { group.withContext { add($0.keyspace) } }
        return keys
    }

    /// Its strings, as in `a=1 b=2`.
    func strings() throws -> String {
        var pairs: [String] = []
        for key in keys {
            let payload = key.payload
            let value = try DumpedValue(payload: payload.span).string ?? []
            pairs.append(String(decoding: key.name + Array("=".utf8) + value, as: UTF8.self))
        }
        return pairs.sorted().joined(separator: " ")
    }
}
