internal import ArchiveFormat
public import ObjectStorage
internal import Synchronization

/// Notices calls of an `ObjectStore` that hang, as on a dead network file system. Such a call never fails by itself.
public final class StorageWatch: Sendable {
    private static let timeoutMilliseconds: Int64 = 10_000
    /// The slowest transfer that does not count as hanging: 50 KB/s.
    private static let bytesPerMillisecond = 50

    private let runtime: any ArchiveRuntime
    /// Of the calls in progress.
    private let deadlines = Mutex<[Int64]>([])

    public init(_ runtime: any ArchiveRuntime = SystemRuntime()) { self.runtime = runtime }

    /// Whether a call of a watched store is overdue.
    public var isHung: Bool { deadlines.withLock { $0.min() ?? .max } < runtime.now }

    /// Wraps a store so that its calls are watched.
    public func watching(_ store: any ObjectStore) -> any ObjectStore {
        WatchedStore(store: store, watch: self)
    }

    fileprivate func begin(bytes: Int) -> Call {
        let deadline =
            runtime.now + Self.timeoutMilliseconds + Int64(bytes / Self.bytesPerMillisecond)
        deadlines.withLock { $0.append(deadline) }
        return Call(watch: self, deadline: deadline)
    }

    fileprivate struct Call {
        let watch: StorageWatch
        let deadline: Int64

        func run<Value>(_ body: @autoclosure () throws(ObjectStoreError) -> Value)
            throws(ObjectStoreError) -> Value
        {
            defer {
                watch.deadlines.withLock {
                    if let at = $0.firstIndex(of: deadline) { $0.remove(at: at) }
                }
            }
            return try body()
        }
    }
}

private struct WatchedStore: ObjectStore {
    let store: any ObjectStore
    let watch: StorageWatch

    var url: String { store.url }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        let mayBeLarge = name.contains("/") || name == ArchiveFolder.checkpointCopy
        return try watch.begin(bytes: mayBeLarge ? ArchiveLimits.objectBytes : 0).run(
            try store.get(name))
    }

    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        try watch.begin(bytes: bytes.count).run(try store.put(name, bytes))
    }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try watch.begin(bytes: bytes.count).run(try store.create(name, bytes))
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        try watch.begin(bytes: 0).run(try store.delete(name))
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        try watch.begin(bytes: after == nil ? ArchiveLimits.objectBytes : 0).run(
            try store.list(prefix, after: after))
    }
}
