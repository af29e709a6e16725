/// Named byte strings, which are written and read whole: the storage of an archive.
///
/// Calls block, and may come from several threads. A store stays usable after an error. A write that throws may have taken
/// effect, or may still do so later.
///
/// A name has at most 512 bytes. It consists of segments that are joined by slashes, have only letters, digits and `._-`,
/// and do not begin with a dot.
public protocol ObjectStore: Sendable {
    /// For messages. It holds no credentials.
    var url: String { get }

    /// Nil if there is no such object.
    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]?

    /// Creates or replaces an object, atomically and durably.
    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError)

    /// Like `put`, but returns false and changes nothing if the object exists.
    ///
    /// Competing writers must write different bytes: after a lost reply, the contents tell who has won.
    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool

    /// A missing object is not an error.
    func delete(_ name: String) throws(ObjectStoreError)

    /// The objects whose names begin with `prefix` and are greater than `after`, in order. Invalid names are left out.
    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo]
}

extension ObjectStore {
    public func list(_ prefix: String) throws(ObjectStoreError) -> [ObjectInfo] {
        try list(prefix, after: nil)
    }

    /// Throws unless `create` works. Some S3 servers silently ignore its condition, so that two writers would both win.
    ///
    /// - Parameter nonce: random.
    public func probeConditionalCreate(nonce: UInt64 = .random(in: 0 ... .max))
        throws(ObjectStoreError)
    {
        let name = "probes/" + String(nonce, radix: 16)
        defer { try? delete(name) }
        guard try create(name, [1]), try !create(name, [2]), try get(name) == [1] else {
            throw ObjectStoreError(
                "\(url) does not support conditional writes (If-None-Match), which an archive needs"
            )
        }
    }
}

/// An entry of a listing.
public struct ObjectInfo: Sendable, Equatable {
    public var name: String
    /// In bytes.
    public var size: Int
    /// Since 1970, by the storage's clock.
    public var modifiedMilliseconds: Int64

    public init(name: String, size: Int, modifiedMilliseconds: Int64) {
        self.name = name
        self.size = size
        self.modifiedMilliseconds = modifiedMilliseconds
    }
}

/// One line for the operator. It holds no credentials.
public struct ObjectStoreError: Error, Equatable, CustomStringConvertible {
    public var description: String

    public init(_ description: String) { self.description = description }
}
