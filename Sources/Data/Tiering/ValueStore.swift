public import Bytes

/// Names a value in a node's `ValueStore`. Ids count up from 1 and are never reused within a process, so the bytes
/// behind an id never change.
public typealias ValueID = UInt64

/// A storage engine for cold values: a map from ids to byte strings of up to a few megabytes.
///
/// The store is only a cache of what the WAL and the snapshots hold. It starts empty in every process, need not survive a
/// crash, and should never sync. Callers add checksums, so it need not detect damage either.
///
/// All methods block, and are called from several threads at once. `get` must see every `put` that has returned.
public protocol ValueStore: AnyObject, Sendable {
    /// Stores all values of a batch. After an error some of them may be stored, and the same batch may be put again.
    func put(_ batch: ValueBatch) throws(ValueStoreError)

    /// Appends a value to `bytes`. Returns false if the store has no such id.
    func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool

    /// Removes values. Unknown ids are ignored.
    func delete(_ ids: [ValueID]) throws(ValueStoreError)

    /// Returns the space of deleted values to the file system. Called after mass deletions and on a full disk; it may
    /// take long.
    func reclaimSpace() throws(ValueStoreError)

    /// What the engine knows of its own stalls and background errors. Called about once a second.
    var condition: StoreCondition { get }
}

extension ValueStore {
    /// For engines without background work.
    public var condition: StoreCondition { StoreCondition() }
}

/// A storage engine's report about itself.
public struct StoreCondition: Equatable, Sendable {
    /// How long it has delayed or stopped writes on purpose, since it was opened.
    public var stallMicroseconds = 0
    /// Why it does so now; nil if it does not.
    public var stallCause: String?
    /// Failures of its background work, since it was opened.
    public var backgroundErrors = 0

    public init() {}
}

public enum ValueStoreError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The disk has no space. The operation is retried.
    case full
    /// The store cannot be trusted any more, for the reason given. The node stops, and its next start builds a new one.
    case failed(String)

    public var description: String {
        switch self {
        case .full: "the disk is full"
        case .failed(let reason): reason
        }
    }
}

/// Values with consecutive ids. They are immutable once a store has seen them.
public final class ValueBatch: @unchecked Sendable {
    public let firstID: ValueID
    /// The node has no memory to keep it any longer, so a store may use disk space that it otherwise leaves free.
    public internal(set) var isUrgent = false
    var bytes = ByteBuffer()
    private var ends: [Int] = []

    public init(firstID: ValueID) { self.firstID = firstID }

    public var ids: Range<ValueID> { firstID..<firstID + ValueID(ends.count) }
    public var byteCount: Int { bytes.count }

    /// Adds the bytes that `body` appends as the value with the next id.
    public func add(_ body: (inout ByteBuffer) -> Void) {
        body(&bytes)
        ends.append(bytes.count)
    }

    /// Lends the value of one of `ids`.
    public func withValue<Result, Failure>(
        _ id: ValueID, _ body: (Span<UInt8>) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let index = Int(id - firstID)
        return try Self.lend((index == 0 ? 0 : ends[index - 1])..<ends[index], of: bytes, body)
    }

    private static func lend<Result, Failure>(
        _ range: Range<Int>, of bytes: borrowing ByteBuffer,
        _ body: (Span<UInt8>) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try body(bytes.readable.extracting(range))
    }
}
