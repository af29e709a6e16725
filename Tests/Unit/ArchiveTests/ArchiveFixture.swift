import Bytes
import Cluster
import ObjectStorage
import Raft
import Replication
import Snapshot
import Testing

@testable import ArchiveFormat
@testable import Archiver

/// For one thread.
final class MemoryStore: ObjectStore, @unchecked Sendable {
    let url = "memory"
    var objects: [String: [UInt8]] = [:]
    /// Called after each change. If it returns false, the reply is lost.
    var onChange: (String) -> Bool = { _ in true }

    private func set(_ name: String, _ bytes: [UInt8]?) throws(ObjectStoreError) {
        objects[name] = bytes
        guard onChange(name) else { throw ObjectStoreError("no reply") }
    }

    func get(_ name: String) -> [UInt8]? { objects[name] }
    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) { try set(name, bytes) }
    func delete(_ name: String) throws(ObjectStoreError) { try set(name, nil) }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        guard objects[name] == nil else { return false }
        try set(name, bytes)
        return true
    }

    func list(_ prefix: String, after: String?) -> [ObjectInfo] {
        objects.keys.filter { $0.hasPrefix(prefix) && $0 > after ?? "" }.sorted().map {
            ObjectInfo(name: $0, size: objects[$0]!.count, modifiedMilliseconds: 0)
        }
    }
}

/// An archiver's tasks, stepped by the test.
final class ArchiveFixture {
    let cluster: ModelCluster
    let store: MemoryStore
    let writer: ArchiveWriter
    private let keys: [[UInt8]]
    private var tasks: [any ArchiverTask]
    private var now: Int64 = 0

    init(
        _ cluster: ModelCluster = ModelCluster(), _ store: MemoryStore = MemoryStore(),
        keys: [[UInt8]] = [], baseSeconds: Int64 = 10, windowSeconds: Int64 = 1000
    ) throws {
        self.cluster = cluster
        self.store = store
        self.keys = keys
        writer = try ArchiveWriter(store, of: cluster.facts().map, keys: keys, mayCreate: true)
        tasks = [
            LogCopier(writer, cluster),
            BaseCopier(writer, cluster, intervalMilliseconds: baseSeconds * 1000),
            Pruner(
                writer,
                Retention(
                    windowMilliseconds: windowSeconds * 1000, backupsMin: 2,
                    baseMilliseconds: baseSeconds * 1000)),
        ]
    }

    func step(_ count: Int = 20) throws {
        for _ in 0..<count {
            now += 400
            for at in tasks.indices { _ = try tasks[at].step(now: now) }
        }
    }

    /// Archives so many seconds with a write in each.
    func run(seconds: Int) throws {
        try step()
        for value in 0..<seconds {
            cluster.write(UInt8(truncatingIfNeeded: value))
            cluster.cut()
            try step(3)
        }
        try step()
    }

    func read() throws -> ArchiveReader { try ArchiveReader(store, keys: keys) }

    /// Restores each cut that the archive offers, and returns their number.
    @discardableResult
    func checkEveryCut() throws -> Int {
        let archive = try read()
        let ranges = archive.catalog.timelines.compactMap(\.times)
        let offered = cluster.history.filter { cut in ranges.contains { $0.contains(cut.key) } }
        for (time, values) in offered {
            let point = try archive.point(at: time)
            #expect(point.cut.time == time)
            #expect(try archive.values(at: point) == values)
        }
        return offered.count
    }
}

extension ArchiveReader {
    /// Follows the plan for a `ModelCluster`'s cut.
    func values(at point: RestorePoint) throws -> [UInt8] {
        let plan = try #require(point.timeline.plan(for: point.cut))
        let runs = try plan.chunks.flatMap { try chunk($0).runs }
        var states: [GroupID: [UInt8]] = [:]
        var inherited: [GroupID: [UInt8]] = [:]
        for step in plan.steps {
            var values = try step.base.map(contents(of:)) ?? inherited[step.group.id] ?? []
            var applied = step.after
            for run in runs where run.group == step.group.id {
                let records = run.records
                var entries = EntryRecords(records.span)
                while let entry = try entries.next() {
                    guard entry.index == applied + 1, applied < step.through else { continue }
                    applied += 1
                    if entry.kind == .commands { values.append(entry.payload[0]) }
                    if entry.kind == .split {
                        let split = try SplitPayload(decoding: entry.payload)
                        let at = values.partition { ModelCluster.slot(of: $0) >= split.slot }
                        inherited[split.group, default: []] += values[at...]
                        values.removeSubrange(at...)
                    } else if entry.kind == .retire {
                        let child = try RetirePayload(decoding: entry.payload).child
                        inherited[child, default: []] += values
                    }
                }
            }
            #expect(applied == step.through)
            states[step.group.id] = values
        }
        return point.cut.positions.flatMap { states[$0.group] ?? [] }.sorted()
    }

    private func contents(of base: ArchivedBase) throws -> [UInt8] {
        let bytes = try base.parts.flatMap { try part($0) }
        var file = SnapshotFileReader(of: base.id)
        var stream = ByteBuffer()
        file.feed(bytes.span)
        _ = try file.next(into: &stream)
        return Array(stream.copyBytes().dropFirst())
    }
}

/// The text of the error that `body` throws; empty if it throws none.
func failure<Value>(of body: () throws -> Value) -> String {
    do { _ = try body() } catch { return "\(error)" }
    return ""
}
