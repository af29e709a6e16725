internal import Bytes

/// A key with its value and expiry, for reading: one heap block, and more for a value that does not
/// fit into it. `OpenItem` also permits changes.
///
///     0         8          12     13      14         16         20
///     | payload | keyCount | form | flags | capacity | accessed | (heap index 4, expiry 8) | key | value
///
/// The part in parentheses exists only while the key has an expiry, so that a key without one takes
/// only 20 bytes besides its key and value. `capacity` is the space for value bytes after the key;
/// the meaning of `payload` depends on `form`. The memory is raw because a class per key would cost
/// 16 more bytes, and reference counting on every lookup (17 ns measured). A small collection takes
/// its listpack and this block, no object. Only this file and `Item+Value.swift` know the layout.
/// An item is owned by exactly one table entry, or by the code that removed it from its table.
///
/// Invariants:
/// 1. An item has no second block if `form` is `.embedded` or `.integer`, or if its pack is empty.
/// 2. `payload <= capacity` while `form` is `.embedded`.
/// 3. The heap index is always the item's index in its database's expiry index.
@safe
struct Item: Equatable {
    fileprivate let base: UnsafeMutableRawPointer

    fileprivate struct Header {
        var payload: UInt64
        var keyCount: UInt32
        var form: Form
        var flags: UInt8
        var capacity: UInt16
        var accessed: UInt32
    }

    /// The meaning of `payload`.
    enum Form: UInt8 {
        /// A string that spells an Int64; the number's bits.
        case integer
        /// A string stored after the key; its length.
        case embedded
        /// A long string; the address of its `ByteBuffer`.
        case buffer
        /// A very long string within a command's arguments; the address of its `SharedSlice`.
        case shared
        /// Small collections; the address of the pack, 0 if it is empty.
        case listPack, hashPack, intset, sortedSetPack
        /// Large collections; the address of their tree or trees.
        case listTree, hashTree, setTree, sortedSetTrees
        /// A hash with fields that expire; the address of its `TimedHash`.
        case timedHash
        /// The address of its type, behind which a `CompositeValue` follows.
        case composite
        /// A value of any of the types that tiering moves to disk; the address of its `ColdValue`.
        case cold
    }

    private static let headerBytes = 20
    private static let expiryBytes = 12
    fileprivate static let hasExpiryFlag: UInt8 = 1
    fileprivate static let rawFlag: UInt8 = 2
    private static let heatShift: UInt8 = 2
    static let heatMax: UInt8 = 3

    /// Longer strings have their own buffer, which `realloc` can grow in place.
    static let embeddedBytesMax = 1024

    /// Allocates a block that holds the integer 0.
    fileprivate init(key: Span<UInt8>, headroom: Int, hasExpiry: Bool) {
        invariant(key.count <= Int(UInt32.max), "a key of more than 4 GB")
        invariant(headroom <= Self.embeddedBytesMax, "too much space behind a key")
        let front = Self.headerBytes + (hasExpiry ? Self.expiryBytes : 0) + key.count
        // Use the space that the heap adds by rounding up for the value.
        let block = Self.block(front: front, headroom: headroom)
        let capacity = max(headroom, min(block - front, Self.embeddedBytesMax))
        let base = UnsafeMutableRawPointer.allocate(byteCount: block, alignment: 8)
        unsafe base.storeBytes(
            of: Header(
                payload: 0, keyCount: UInt32(key.count), form: .integer,
                flags: hasExpiry ? Self.hasExpiryFlag : 0, capacity: UInt16(capacity),
                accessed: 0),
            as: Header.self)
        unsafe self.base = base
        guard !key.isEmpty else { return }
        unsafe key.withUnsafeBufferPointer {
            unsafe (base + front - key.count).copyMemory(
                from: $0.baseAddress!, byteCount: key.count)
        }
    }

    fileprivate static func block(front: Int, headroom: Int) -> Int {
        (front + headroom + 7) / 16 * 16 + 8
    }

    /// Restores an item from its `address`.
    init(address: UInt) {
        unsafe base = UnsafeMutableRawPointer(bitPattern: address)!
    }

    /// The form in which tables store the item.
    var address: UInt { unsafe UInt(bitPattern: base) }

    static func == (one: Item, other: Item) -> Bool { one.address == other.address }

    fileprivate var header: UnsafeMutablePointer<Header> {
        unsafe base.assumingMemoryBound(to: Header.self)
    }

    var form: Form { unsafe header.pointee.form }
    var payload: UInt64 { unsafe header.pointee.payload }
    var capacity: Int { unsafe Int(header.pointee.capacity) }
    private var keyCount: Int { unsafe Int(header.pointee.keyCount) }
    var hasExpiry: Bool { unsafe header.pointee.flags & Self.hasExpiryFlag != 0 }

    private var keyOffset: Int { Self.headerBytes + (hasExpiry ? Self.expiryBytes : 0) }
    fileprivate var valueOffset: Int { keyOffset + keyCount }

    /// Heap bytes of this block, without other blocks of the value.
    var blockBytes: Int { HeapBlock.bytes(Self.block(front: valueOffset, headroom: capacity)) }

    /// The key's bytes; valid as long as the item.
    var key: Span<UInt8> {
        @_lifetime(borrow self)
        get { bytes(at: keyOffset, count: keyCount) }
    }

    @_lifetime(borrow self)
    private func bytes(at offset: Int, count: Int) -> Span<UInt8> {
        let raw = unsafe UnsafeRawBufferPointer(start: base + offset, count: count)
        let span = unsafe Span<UInt8>(_unsafeBytes: raw)
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    /// The bytes of a string stored after the key.
    var embeddedBytes: Span<UInt8> {
        @_lifetime(borrow self)
        get {
            invariant(form == .embedded, "no bytes behind the key")
            return bytes(at: valueOffset, count: Int(payload))
        }
    }

    /// Whether a string was changed in place: its encoding then stays `raw`, even if it is short.
    var isRaw: Bool { unsafe header.pointee.flags & Self.rawFlag != 0 }

    fileprivate var expiryField: UnsafeMutablePointer<Int64> {
        invariant(hasExpiry, "no expiry")
        return unsafe (base + Self.headerBytes + 4).assumingMemoryBound(to: Int64.self)
    }

    private var heapIndexField: UnsafeMutablePointer<UInt32> {
        invariant(hasExpiry, "no expiry")
        return unsafe (base + Self.headerBytes).assumingMemoryBound(to: UInt32.self)
    }

    /// The second of log time in which this replica last used the key; 0 if it has not. Reads set it
    /// only on the replica that executes them, so it is no part of the replicated state, and images
    /// leave it out.
    var accessed: UInt32 {
        get { unsafe header.pointee.accessed }
        nonmutating set {
            // Most keys in use are used several times a second; leave the cache line clean.
            if unsafe header.pointee.accessed != newValue {
                unsafe header.pointee.accessed = newValue
            }
        }
    }

    /// The key's counter for `Sweep`, from 0 to `heatMax`. Like `accessed`, it is no replicated state.
    var heat: UInt8 {
        get { unsafe header.pointee.flags >> Self.heatShift & Self.heatMax }
        nonmutating set {
            let others = unsafe header.pointee.flags & ~(Self.heatMax << Self.heatShift)
            unsafe header.pointee.flags = others | newValue << Self.heatShift
        }
    }

    /// When the key expires, in milliseconds since 1970. Requires `hasExpiry`.
    var expiry: Int64 { unsafe expiryField.pointee }

    /// The item's index in the expiry index, which alone sets it. Requires `hasExpiry`.
    var heapIndex: Int {
        get { unsafe Int(heapIndexField.pointee) }
        nonmutating set { unsafe heapIndexField.pointee = UInt32(newValue) }
    }
}

/// An item that may be changed.
///
/// A new item is open because it is in no table yet. An item in a table can only be opened with a
/// `ChangePermit`, which only `KeyspaceCore` creates, after the image in progress has kept what it
/// needs. So no change can bypass the image.
@safe
struct OpenItem {
    let item: Item

    /// A new item in no table, holding the integer 0. The caller sets the expiry itself.
    init(key: Span<UInt8>, headroom: Int, hasExpiry: Bool) {
        item = Item(key: key, headroom: headroom, hasExpiry: hasExpiry)
    }

    init(_ item: Item, _: ChangePermit) { self.item = item }

    /// An item that was removed from its table and that nothing else refers to.
    init(removed item: Item) { self.item = item }

    /// A part of an item that is open.
    init(part item: Item) { self.item = item }

    private var header: UnsafeMutablePointer<Item.Header> { unsafe item.header }

    var isRaw: Bool {
        get { item.isRaw }
        nonmutating set {
            unsafe header.pointee.flags =
                newValue
                ? header.pointee.flags | Item.rawFlag : header.pointee.flags & ~Item.rawFlag
        }
    }

    var expiry: Int64 {
        get { item.expiry }
        nonmutating set { unsafe item.expiryField.pointee = newValue }
    }

    /// Sets the type and payload of the value; the old value must have been freed or moved.
    func set(_ form: Item.Form, payload: UInt64) {
        unsafe header.pointee.form = form
        unsafe header.pointee.payload = payload
        isRaw = false
    }

    /// Replaces the payload of a value whose type stays the same.
    func replacePayload(_ payload: UInt64) { unsafe header.pointee.payload = payload }

    /// Stores a string after the key; it must fit into `capacity`.
    func setEmbedded(_ value: Span<UInt8>) {
        let count = value.count
        invariant(count <= item.capacity, "a string too long to be embedded")
        clearValue()
        set(.embedded, payload: UInt64(count))
        guard count > 0 else { return }
        let target = unsafe item.base + item.valueOffset
        unsafe value.withUnsafeBufferPointer {
            unsafe target.copyMemory(from: $0.baseAddress!, byteCount: count)
        }
    }

    /// Appends to an embedded string, as far as `capacity` allows.
    func appendEmbedded(_ more: Span<UInt8>) {
        let count = Int(item.payload)
        invariant(
            item.form == .embedded && count + more.count <= item.capacity, "no space to append")
        guard !more.isEmpty else { return }
        let target = unsafe item.base + item.valueOffset + count
        unsafe more.withUnsafeBufferPointer {
            unsafe target.copyMemory(from: $0.baseAddress!, byteCount: more.count)
        }
        replacePayload(UInt64(count + more.count))
    }

    /// Appends zeros to an unshared string until it is `count` bytes long.
    func extendWithZeros(to count: Int) {
        let present = item.stringBytes.count
        guard count > present else { return }
        guard item.form == .embedded else {
            return appendBoxed {
                $0.reserveTightly(count - present)
                $0.append(repeating: 0, count: count - present)
            }
        }
        invariant(count <= item.capacity, "no space for zeros")
        let target = unsafe item.base + item.valueOffset + present
        unsafe target.initializeMemory(as: UInt8.self, repeating: 0, count: count - present)
        replacePayload(UInt64(count))
    }

    /// Lends the bytes of an unshared string for changes.
    func edit<R>(_ body: (inout MutableSpan<UInt8>) -> R) -> R {
        invariant(
            item.form == .embedded || item.form == .buffer || item.editableBytes != nil,
            "a change of a string that is not its own")
        // Safe because embedded strings and buffers have a single owner, and a speculative execution undoes its changes.
        return unsafe item.stringBytes.withUnsafeBufferPointer { bytes in
            var span = unsafe MutableSpan(
                _unsafeElements: UnsafeMutableBufferPointer(mutating: bytes))
            return body(&span)
        }
    }

    /// Overwrites part of an unshared string.
    func patch(at offset: Int, _ bytes: Span<UInt8>) {
        guard !bytes.isEmpty else { return }
        edit { target in
            invariant(
                offset >= 0 && offset + bytes.count <= target.count,
                "a patch outside of the string")
            unsafe target.withUnsafeMutableBytes { target in
                unsafe bytes.withUnsafeBytes { source in
                    unsafe (target.baseAddress! + offset)
                        .copyMemory(from: source.baseAddress!, byteCount: source.count)
                }
            }
        }
    }

    /// Moves the key and value to a new block with space for `headroom` value bytes, with or without an
    /// expiry field, which the caller sets. The old block is freed.
    func rebuilt(headroom: Int, hasExpiry: Bool) -> OpenItem {
        let kept = item.form == .embedded ? max(headroom, Int(item.payload)) : headroom
        let successor = OpenItem(key: item.key, headroom: kept, hasExpiry: hasExpiry)
        successor.takeValue(of: self)
        successor.item.accessed = item.accessed
        successor.item.heat = item.heat
        unsafe item.base.deallocate()
        return successor
    }

    /// Lets a pass move the item's own block. The caller updates what refers to it.
    func moved(_ pass: inout Defragmentation) -> OpenItem {
        let bytes = Item.block(front: item.valueOffset, headroom: item.capacity)
        let block = unsafe pass.move(item.base, bytes: bytes)
        return OpenItem(part: Item(address: UInt(bitPattern: block)))
    }

    /// Frees the item and its value.
    func destroy() {
        clearValue()
        unsafe item.base.deallocate()
    }
}

/// The types that TYPE returns. Each `CompositeValue` adds one.
public struct ValueKind: Equatable, Sendable {
    /// Images and digests contain this number.
    public let rawValue: UInt8

    /// The numbers for which `ImageTag` has space.
    static let composites: ClosedRange<UInt8> = 5...23

    public var isComposite: Bool { rawValue >= Self.composites.lowerBound }

    @inlinable public init(_ rawValue: UInt8) { self.rawValue = rawValue }
    @inlinable public static func == (one: Self, other: Self) -> Bool {
        one.rawValue == other.rawValue
    }

    @inlinable public static var string: Self { Self(0) }
    @inlinable public static var list: Self { Self(1) }
    @inlinable public static var hash: Self { Self(2) }
    @inlinable public static var set: Self { Self(3) }
    @inlinable public static var sortedSet: Self { Self(4) }
    @inlinable public static var stream: Self { Self(5) }
}
