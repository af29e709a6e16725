public import Bytes

/// A value type that consists of a small *head* and a fixed number of trees. Streams are one; strings and the four
/// collections, which are on the hot path, have forms of their own in `Item`.
///
/// The head is copied and written at once, so it holds a few kilobytes at most. Whatever grows belongs in the trees.
/// The store shares their nodes with images and speculative executions, and writes, loads, hashes and frees them in
/// slices. Everything but memory addresses must be equal on all replicas.
public protocol CompositeValue: ~Copyable, SendableMetatype {
    static var kind: ValueKind { get }
    /// The name for TYPE and OBJECT ENCODING.
    static var name: StaticString { get }
    /// The type through which commands use a value.
    static var handle: any CompositeHandle.Type { get }
    /// Whether tiering may move values to disk.
    static var isSpillable: Bool { get }

    static var treeCount: Int { get }
    mutating func withTree<R>(_ index: Int, _ body: (inout RankedTree) -> R) -> R
    /// Whether an entry from an image is well formed.
    static func isValid(key: Span<UInt8>, value: Span<UInt8>, inTree index: Int) -> Bool

    /// A value with the same head and empty trees.
    func copyHead() -> Self
    func encodeHead(into bytes: inout ByteBuffer)
    /// Reads the head of a value whose trees are still empty.
    init(head reader: inout ByteReader) throws(DecodeError)
    func feedHead(into hash: inout StateHash)

    /// The bytes that the head owns outside of this struct. O(1).
    var headBytes: Int { get }
    /// Passes the buffer that holds those bytes, if there is one, so that defragmentation can move it.
    mutating func withHeadBuffer(_ body: (inout ByteBuffer) -> Void)
    /// The part of `headBytes` that is not allocated, but set aside for the trees to grow into. O(1); 0 by default.
    var reservedBytes: Int { get }
    /// Makes `reservedBytes` 0, for a value that will not change again.
    mutating func releaseReservation()
    /// The size in elements, which bounds the work of commands and consistency checks. O(1).
    var elementCount: Int { get }
    func checkInvariants()
}

extension CompositeValue where Self: ~Copyable {
    public mutating func withHeadBuffer(_ body: (inout ByteBuffer) -> Void) {}
    public var reservedBytes: Int { 0 }
    public mutating func releaseReservation() {}
}

public typealias CompositeType = any (CompositeValue & ~Copyable).Type

/// Refers to the composite value of a key, or to one without a key. Valid until the key is removed or gets another value.
public protocol CompositeHandle: CollectionHandle {
    init(_ place: CollectionPlace)
}

extension CompositeHandle {
    public var type: CompositeType { place.item.compositeType }
}

extension CollectionPlace {
    /// A value without a key.
    public init(_ value: consuming some CompositeValue & ~Copyable) {
        self.init(own: OpenItem(composite: value))
    }

    public func read<T: CompositeValue & ~Copyable, R>(as _: T.Type, _ body: (borrowing T) -> R)
        -> R
    {
        unsafe body(T.value(of: item).pointee)
    }

    /// For views that outlast a call of `read`. Valid until the value changes, at most for the current command.
    public func address<T: CompositeValue & ~Copyable>(as _: T.Type) -> UnsafePointer<T> {
        unsafe UnsafePointer(T.value(of: item))
    }

    /// Changes the value in place. An export that follows the key sends all of it again.
    public func change<T: CompositeValue & ~Copyable, R>(as _: T.Type, _ body: (inout T) -> R) -> R
    {
        closeEditLogs()
        return edit(as: T.self, body)
    }

    /// Changes the value in place. The caller must then describe the change with `record`.
    public func edit<T: CompositeValue & ~Copyable, R>(as _: T.Type, _ body: (inout T) -> R) -> R {
        change { unsafe body(&T.value(of: $0.item).pointee) }
    }

    /// Passes an edit of this many bytes to the exports that follow the key, if any.
    public func record(bytes: Int, _ edit: () -> ValueEdit) {
        if hasEditLog { record(size: bytes, edit) }
    }
}
