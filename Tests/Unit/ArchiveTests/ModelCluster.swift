import Bytes
import Cluster
import NodeCore
import PeerProtocol
import RESP
import Raft
import Slots
import Snapshot

@testable import ArchiveFormat
@testable import Archiver
@testable import Replication

/// A cluster whose data is a multiset of bytes, with real entries, states and snapshot files. The byte `b` is a counter in
/// the slots from `64 * b` on. For one thread.
final class ModelCluster: ArchivedCluster, @unchecked Sendable {
    struct Group {
        var slots: SlotRange?
        var end: SnapshotID
        var log: [LogIndex: (record: [UInt8], precedingTerm: Term)] = [:]
        var values: [UInt8] = []
        var state: OfflineState
    }

    private static let seed = SipHash(key0: 1, key1: 2)
    /// The key of each byte.
    private static let keys: [[UInt8]] = {
        var keys = [[UInt8]](repeating: [], count: 256)
        for number in 0..<8192 {
            let key = Array("\(number)".utf8)
            keys[Int(HashSlot.of(key: key.span).raw) / 64] = key
        }
        return keys
    }()

    var id: UInt64 = 1
    var term: Term = 1
    var time: Int64 = 1_800_000_000_000
    var skipList: [CommandPosition] = []
    var process = "1"
    var fingerprints: [String: [String]?] = [:]
    var backupRequest: Int64 = 0
    var progress = ArchiveProgress()
    /// By id.
    var groups: [Group] = [nil, SlotRange.all].enumerated().map { number, slots in
        let state = OfflineState(of: GroupID(UInt32(number)), slots: slots, seed: seed)
        state.state.applied = 1
        return Group(
            slots: slots, end: SnapshotID(group: state.group, index: 1, term: 1), state: state)
    }
    private var commandCount: UInt64 = 0
    /// In the order of their slots.
    private(set) var live = [1]
    /// The data at the time of each cut, sorted.
    private(set) var history: [Int64: [UInt8]] = [:]

    static func slot(of value: UInt8) -> HashSlot { HashSlot(UInt16(value) * 64) }

    /// Returns the group that the entry splits off.
    @discardableResult
    func log(_ kind: EntryKind, in group: Int, _ encode: (inout ByteBuffer) -> Void)
        -> OfflineState?
    {
        var payload = ByteBuffer()
        var record = ByteBuffer()
        encode(&payload)
        let last = groups[group].end
        record.appendRecord(
            index: last.index + 1, term: term, kind: kind, payload: payload.readable)
        groups[group].log[last.index + 1] = (record.copyBytes(), last.term)
        groups[group].end = SnapshotID(group: last.group, index: last.index + 1, term: term)
        // A test may have taken the last entry away.
        groups[group].state.state.applied = last.index
        var entries = EntryRecords(record.readable)
        guard let entry = try! entries.next() else { return nil }
        return try! groups[group].state.apply(entry)
    }

    private func owner(of value: UInt8) -> Int {
        live.first { groups[$0].slots!.contains(Self.slot(of: value)) }!
    }

    func write(_ value: UInt8) {
        commandCount += 1
        let command = PackedRequest([Array("INCR".utf8), Self.keys[Int(value)]])
        var arguments = ByteBuffer()
        encodeArguments(of: command.request, into: &arguments)
        log(.commands, in: owner(of: value)) { bytes in
            CommandPayload.appendHeader(time: LogTime(time: time), seed: 0, to: &bytes)
            RunHeader(
                origin: Origin(node: 1, boot: commandCount), replied: NumberSet(), first: 1,
                count: 1
            ).encode(into: &bytes)
            LoggedCommand.encodeHead(
                .command, flags: [], database: 0, argumentBytes: arguments.count, into: &bytes)
            bytes.append(arguments.readable)
        }
        groups[owner(of: value)].values.append(value)
    }

    func cut(_ labels: [Cut.Label] = []) {
        time += 1000
        let positions = ([0] + live.sorted()).map { groups[$0].end }.map {
            Cut.Position(group: $0.group, index: $0.index, term: $0.term)
        }
        log(.cut, in: 0) { Cut(time: time, positions: positions, labels: labels).encode(into: &$0) }
        history[time] = live.flatMap { groups[$0].values }.sorted()
    }

    /// Logs the split twice, as two leaders may.
    func split(at wanted: UInt8) {
        let value = wanted - wanted % UInt8(HashSlot.perBlock / 64)
        let (parent, slot) = (owner(of: value), Self.slot(of: value))
        let old = groups[parent]
        guard old.slots!.first < slot else { return }
        let child = GroupID(UInt32(groups.count))
        let payload = SplitPayload(time: LogTime(time: time), group: child, slot: slot)
        let children = (0..<2).compactMap { _ in
            log(.split, in: parent) { payload.encode(into: &$0) }
        }
        live.insert(groups.count, at: live.firstIndex(of: parent)! + 1)
        groups.append(
            Group(
                slots: SlotRange(slot, old.slots!.last),
                end: SnapshotID(group: child, index: old.end.index + 1, term: term),
                values: old.values.filter { $0 >= value }, state: children[0]))
        groups[parent].slots = SlotRange(old.slots!.first, HashSlot(slot.raw - 1))
        groups[parent].values.removeAll { $0 >= value }
    }

    func merge(at value: UInt8) {
        let at = live.firstIndex(of: owner(of: value))!
        guard at > 0 else { return }
        let child = GroupID(UInt32(groups.count))
        let payload = RetirePayload(time: LogTime(time: time), child: child, term: term)
        for parent in live[at - 1...at] { log(.retire, in: parent) { payload.encode(into: &$0) } }
        let (lower, upper) = (groups[live[at - 1]], groups[live[at]])
        log(.noop, in: live[at]) { _ in }
        live.replaceSubrange(at - 1...at, with: [groups.count])
        groups.append(
            Group(
                slots: SlotRange(lower.slots!.first, upper.slots!.last),
                end: SnapshotID(
                    group: child, index: max(lower.end.index, upper.end.index), term: term),
                values: lower.values + upper.values, state: lower.state.joining(upper.state)!))
    }

    func processes() -> [String] { [process] }
    func keyFingerprints() -> [String: [String]?] { fingerprints }

    func facts() throws -> ClusterFacts {
        let map = try ClusterMap(
            clusterID: (id, id), hashSeed: Self.seed, clusterVersion: Hello.versions.upperBound,
            members: [
                .init(id: 1, name: "n1", host: "host", peerPort: 1, clientPort: 2, storeID: 1)
            ],
            groups: live.map {
                .init(
                    id: UInt32($0), slots: groups[$0].slots!, placement: Placement(founders: [1]),
                    slotsAtBirth: groups[$0].state.state.slotsAtBirth)
            })
        return ClusterFacts(
            map: map, skipList: skipList, systemIndex: groups[0].end.index,
            hasArchive: !progress.positions.isEmpty, date: time, backupRequest: backupRequest)
    }

    /// Three at a time, so that the archiver falls behind.
    func entries(_ request: ChunkBuilder.Request) -> (records: [UInt8], precedingTerm: Term)? {
        let group = groups[Int(request.group.raw)]
        guard request.first <= group.end.index else { return ([], group.end.term) }
        guard let first = group.log[request.first] else { return nil }
        let last = min(request.last, request.first + 2, group.end.index)
        return ((request.first...last).flatMap { group.log[$0]!.record }, first.precedingTerm)
    }

    func snapshot(of id: GroupID, atLeast index: LogIndex) -> OfferedSnapshot? {
        guard id == .system || live.contains(Int(id.raw)) else { return nil }
        let group = groups[Int(id.raw)]
        var bytes = ByteBuffer()
        let header = SnapshotHeader(id: group.end, clusterHigh: self.id, clusterLow: self.id)
        var writer = SnapshotFileWriter(header, into: &bytes)
        try! group.state.writeImage(chunkBytes: SnapshotLimits.chunkBytes) {
            writer.append($0.span, to: &bytes)
        }
        _ = writer.finish(into: &bytes)
        let file = bytes.copyBytes()
        return OfferedSnapshot(id: group.end, fileBytes: file.count) {
            Array(file[$0...].prefix(100))
        }
    }

    func requestCut() { cut() }
    func isArchived(_ groups: [GroupID], at url: String) -> Bool {
        live.allSatisfy { progress.position(of: UInt32($0)) >= self.groups[$0].end.index }
    }

    func report(_ progress: ArchiveProgress) {
        if !progress.positions.isEmpty { self.progress = progress }
    }
}
