public import Bytes

/// The file operations that `SnapshotExecutor` needs, on the server's data directory or the
/// simulator's disk.
///
/// Names are plain names in the directory. Changes are durable only after `sync` (for a file's
/// bytes) or `syncNames` (for created, renamed and removed names).
public protocol SnapshotFiles: ~Copyable {
    /// All names, in no particular order.
    func names() throws(SnapshotFileError) -> [String]
    /// Creates an empty file, replacing any of that name, and opens it for appending.
    ///
    /// - Parameter isReadSoon: whether its bytes should stay in the cache.
    mutating func create(_ name: String, isReadSoon: Bool) throws(SnapshotFileError)
        -> SnapshotFileHandle
    /// Opens a file for reading. It stays readable if its name is reused or removed.
    mutating func open(_ name: String) throws(SnapshotFileError) -> SnapshotFileHandle
    /// Closes a handle of either kind. Bytes that were written but not synced may be lost in a
    /// crash.
    mutating func close(_ file: SnapshotFileHandle)
    /// Bytes in the file.
    func size(_ file: SnapshotFileHandle) throws(SnapshotFileError) -> Int
    /// Appends bytes. After an error, any part of them may have been written.
    mutating func append(_ bytes: borrowing ByteBuffer, to file: SnapshotFileHandle)
        throws(SnapshotFileError)
    /// Appends `count` bytes of the file from `offset` on to `bytes`, or fewer at the end of the
    /// file.
    mutating func read(
        _ file: SnapshotFileHandle, at offset: Int, count: Int, into bytes: inout ByteBuffer
    ) throws(SnapshotFileError)
    /// Makes everything appended to the file durable. An error is final for this file.
    mutating func sync(_ file: SnapshotFileHandle) throws(SnapshotFileError)
    /// Renames a file, replacing any that has the new name.
    mutating func rename(_ name: String, to other: String) throws(SnapshotFileError)
    /// Removes a name; does nothing if it does not exist.
    mutating func remove(_ name: String) throws(SnapshotFileError)
    /// Makes the current state of all names durable.
    mutating func syncNames() throws(SnapshotFileError)
}

/// An open file, identified by a number of the host's.
public struct SnapshotFileHandle: Hashable, Sendable {
    public let raw: Int32
    public init(_ raw: Int32) { self.raw = raw }
}

/// The operating system refused a call on a file.
public struct SnapshotFileError: Error, Equatable, Sendable, CustomStringConvertible {
    /// For the operator: which operation failed on which file, and why.
    public let description: String
    public init(_ description: String) { self.description = description }
}

/// Why a file cannot be read as a snapshot.
enum SnapshotReadError: Error {
    case file(SnapshotFileError)
    case damage(SnapshotDamage)

    /// In one line, with the name of the file.
    func text(_ id: SnapshotID) -> String {
        switch self {
        case .file(let error): "\(id.fileName) cannot be read: \(error)"
        case .damage(let damage): damage.text(id)
        }
    }
}

extension SnapshotDamage {
    /// In one line, with the name of the file.
    func text(_ id: SnapshotID) -> String { "\(id.fileName) is damaged \(self)" }
}
