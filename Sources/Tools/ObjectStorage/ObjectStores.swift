/// Opens stores by URL.
public enum ObjectStores {
    /// Objects are held in memory whole.
    public static let objectBytesMax = 1 << 30
    /// A longer listing fails.
    public static let listedObjectsMax = 1 << 22

    /// Takes `file:///PATH` or an `S3Location`. It does not contact the storage yet.
    public static func open(_ url: String, readOnly: Bool = false) throws(ObjectStoreError)
        -> any ObjectStore
    {
        let store: any ObjectStore
        if url.hasPrefix("file:///"), !url.utf8.contains(0) {
            store = DirectoryStore(root: String(url.dropFirst("file://".count)))
        } else if url.hasPrefix("s3://") {
            _ = try S3Location(url)
            store = SubprocessStore(url: url)
        } else {
            throw ObjectStoreError("the URL must begin with file:/// or s3://")
        }
        return CheckedStore(store: store, isReadOnly: readOnly)
    }
}

/// Enforces the rules that all stores have in common.
private struct CheckedStore: ObjectStore {
    let store: any ObjectStore
    let isReadOnly: Bool

    var url: String { store.url }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        try check(name)
        return try store.get(name)
    }

    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        try checkWrite(name, size: bytes.count)
        try store.put(name, bytes)
    }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try checkWrite(name, size: bytes.count)
        return try store.create(name, bytes)
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        try checkWrite(name, size: 0)
        try store.delete(name)
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        // A prefix is valid if a name can begin with it.
        try check(prefix + "_")
        return try store.list(prefix, after: after)
    }

    private func check(_ name: String) throws(ObjectStoreError) {
        guard ObjectName.isValid(name) else {
            throw ObjectStoreError("invalid object name \(name.prefix(100).debugDescription)")
        }
    }

    private func checkWrite(_ name: String, size: Int) throws(ObjectStoreError) {
        try check(name)
        guard !isReadOnly else { throw ObjectStoreError("\(url) is open for reading only") }
        guard size <= ObjectStores.objectBytesMax else {
            throw ObjectStoreError("\(name) is too large for an object: \(size) bytes")
        }
    }
}
