import Bytes
import Cluster
import NodeCore
import PeerProtocol
import Raft
import Slots
import Snapshot

@testable import ArchiveFormat
@testable import Archiver
@testable import Replication

/// A cluster whose data is a multiset of bytes, with real entries and snapshot files. The byte `b` belongs to slot `64 * b`.
final class ModelCluster: ArchivedCluster {
    struct Group {
        var slots: SlotRange?
        var end: SnapshotID
        var log: [LogIndex: (record: [UInt8], precedingTerm: Term)] = [:]
        var values: [UInt8] = []
    }

    var id: UInt64 = 1
    var term: Term = 1
    var time: Int64 = 1_800_000_000_000
    var skipList: [CommandPosition] = []
    /// By id.
    var groups = [
        Group(end: SnapshotID(group: .system, index: 1, term: 1)),
        Group(slots: .all, end: SnapshotID(group: GroupID(1), index: 1, term: 1)),
    ]
    /// In the order of their slots.
    private(set) var live = [1]
    /// The data at the time of each cut, sorted.
    private(set) var history: [Int64: [UInt8]] = [:]

    static func slot(of value: UInt8) -> HashSlot { HashSlot(UInt16(value) * 64) }

    func log(_ kind: EntryKind, in group: Int, _ encode: (inout ByteBuffer) -> Void) {
        var payload = ByteBuffer()
        var record = ByteBuffer()
        encode(&payload)
        let last = groups[group].end
        record.appendRecord(
            index: last.index + 1, term: term, kind: kind, payload: payload.readable)
        groups[group].log[last.index + 1] = (record.copyBytes(), last.term)
        groups[group].end = SnapshotID(group: last.group, index: last.index + 1, term: term)
    }

    private func owner(of value: UInt8) -> Int {
        live.first { groups[$0].slots!.contains(Self.slot(of: value)) }!
    }

    func write(_ value: UInt8) {
        log(.commands, in: owner(of: value)) { $0.append(value) }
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
    func split(at value: UInt8) {
        let (parent, slot) = (owner(of: value), Self.slot(of: value))
        let old = groups[parent]
        guard old.slots!.first < slot else { return }
        let child = GroupID(UInt32(groups.count))
        let payload = SplitPayload(time: LogTime(time: time), group: child, slot: slot)
        for _ in 0..<2 { log(.split, in: parent) { payload.encode(into: &$0) } }
        live.insert(groups.count, at: live.firstIndex(of: parent)! + 1)
        groups.append(
            Group(
                slots: SlotRange(slot, old.slots!.last),
                end: SnapshotID(group: child, index: old.end.index + 1, term: term),
                values: old.values.filter { $0 >= value }))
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
                values: lower.values + upper.values))
    }

    func processes() -> [String] { ["\(id)"] }

    func facts() throws -> ClusterFacts {
        let map = try ClusterMap(
            clusterID: (id, id), hashSeed: SipHash(key0: 1, key1: 2), clusterVersion: 1,
            members: [
                .init(id: 1, name: "n1", host: "host", peerPort: 1, clientPort: 2, storeID: 1)
            ],
            groups: live.map {
                .init(id: UInt32($0), slots: groups[$0].slots!, placement: Placement(founders: [1]))
            })
        return ClusterFacts(
            map: map, skipList: skipList, systemIndex: groups[0].end.index, hasArchive: false)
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
        let stream = [0] + group.values
        writer.append(stream.span, to: &bytes)
        _ = writer.finish(into: &bytes)
        let file = bytes.copyBytes()
        return OfferedSnapshot(id: group.end, fileBytes: file.count) {
            Array(file[$0...].prefix(100))
        }
    }

    func requestCut() { cut() }
    func isArchived(_ groups: [GroupID], at url: String) -> Bool { false }

    func report(_ progress: ArchiveProgress) {}
}
