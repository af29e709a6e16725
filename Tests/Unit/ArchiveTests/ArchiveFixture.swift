import Bytes
import Cluster
import Commands
import ObjectStorage
import Raft
import Replay
import Replication
import Slots
import Snapshot
import Store
import Testing

@testable import ArchiveFormat
@testable import Archiver

/// For one thread.
final class MemoryStore: ObjectStore, @unchecked Sendable {
    let url = "memory"
    var objects: [String: [UInt8]] = [:]
    var unreadable: Set<String> = []
    /// Called after each change. If it returns false, the reply is lost.
    var onChange: (String) -> Bool = { _ in true }

    private func set(_ name: String, _ bytes: [UInt8]?) throws(ObjectStoreError) {
        objects[name] = bytes
        guard onChange(name) else { throw ObjectStoreError("no reply") }
    }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        guard !unreadable.contains(where: name.hasPrefix) else {
            throw ObjectStoreError("bad sector")
        }
        return objects[name]
    }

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
    var tasks: [any ArchiverTask]
    private var now: Int64 = 0

    init(
        _ cluster: ModelCluster = ModelCluster(), _ store: MemoryStore = MemoryStore(),
        keys: [[UInt8]] = [], baseSeconds: Int64 = 10, windowSeconds: Int64 = 1000,
        verifySeconds: Int64 = 0
    ) throws {
        self.cluster = cluster
        self.store = store
        self.keys = keys
        writer = try ArchiveWriter(store, of: cluster.facts().map, keys: keys, mayCreate: true)
        tasks = [
            LogCopier(writer, cluster),
            BaseCopier(writer, cluster, intervalMilliseconds: baseSeconds * 1000),
            Pruner(
                writer, cluster,
                .init(
                    baseSeconds: baseSeconds, windowSeconds: windowSeconds,
                    verifySeconds: verifySeconds)),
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

extension Archiver.Schedule {
    init(baseSeconds: Int64, windowSeconds: Int64, verifySeconds: Int64) {
        self.init(
            baseMilliseconds: baseSeconds * 1000, verifyMilliseconds: verifySeconds * 1000,
            retention: Retention(
                windowMilliseconds: windowSeconds * 1000, backupsMin: 2,
                baseMilliseconds: baseSeconds * 1000))
    }
}

/// Reads on the caller's thread.
struct SerialSource: ReplaySource {
    let archive: ArchiveReader

    func read(_ base: ArchivedBase, _ body: ([UInt8]) throws -> Void) throws {
        for name in base.parts { try body(archive.part(name)) }
    }

    func read(_ chunks: [ChunkSummary], _ body: (Chunk) throws -> Void) throws {
        for summary in chunks { try body(archive.chunk(summary)) }
    }
}

extension ArchiveReader {
    /// Restores a `ModelCluster`'s cut.
    func values(at point: RestorePoint) throws -> [UInt8] {
        let replay = ClusterReplay(point.timeline)
        try replay.load(point.cut.positions, from: SerialSource(archive: self))
        var values: [UInt8] = []
        func add(_ keyspace: borrowing Keyspace) {
            keyspace.visitKeys(0) { handle in
                let value = UInt8(HashSlot.of(key: keyspace.key(of: handle)).raw / 64)
                values += repeatElement(
                    value, count: keyspace.withBytes(of: handle) { Int($0.text)! })
                return true
            }
        }
        for group in replay.dataGroups { group.withContext { add($0.keyspace) } }
        return values.sorted()
    }

    /// What `skein archive verify` finds by replay.
    func replayProblems(newestOnly: Bool) throws -> [String] {
        var check = ReplayCheck(reading: SerialSource(archive: self))
        for timeline in catalog.timelines.filter({ $0.newest != nil }).suffix(newestOnly ? 1 : .max)
        {
            try check.check(timeline, newestOnly: newestOnly)
        }
        return check.problems
    }
}

/// The text of the error that `body` throws; empty if it throws none.
func failure<Value>(of body: () throws -> Value) -> String {
    do { _ = try body() } catch { return "\(error)" }
    return ""
}
