internal import Bytes

/// A key with its value and expiry, for reading: one heap block, and more for a value that does not
/// fit into it. `OpenItem` also permits changes.
///
///     0          4        8
///     | accessed | fields | (expiry 8, heap index 4) | (length of a long key 4) | key | value area
///
/// The parts in parentheses exist only while the key has an expiry, and for keys of 63 bytes or more. So most keys take only 8 bytes
/// besides their name and value. The value area holds an embedded string, or else the 8 bytes of `payload`. The memory is raw because
/// a class per key would cost 16 more bytes, and reference counting on every lookup (17 ns measured). A small collection takes
/// its listpack and this block, no object. Only this file and `Item+Value.swift` know the layout.
/// An item is owned by exactly one table entry, or by the code that removed it from its table.
///
/// Invariants:
/// 1. An item has no second block if `form` is `.embedded` or `.integer`, or if its pack is empty.
/// 2. The value area has at least 8 bytes, and ends where the allocator's block does.
/// 3. The heap index is always the item's index in its database's expiry index.
@safe
struct Item: Equatable {
    fileprivate let base: UnsafeMutableRawPointer

    /// A range of bits in the header's second word.
    fileprivate struct Field {
        let shift: UInt32, mask: UInt32

        static var form: Field { Field(shift: 0, mask: 0xf) }
        static var hasExpiry: Field { Field(shift: 4, mask: 1) }
        static var isRaw: Field { Field(shift: 5, mask: 1) }
        static var heat: Field { Field(shift: 6, mask: 3) }
        /// The highest value means that the length is stored in front of the key.
        static var keyCount: Field { Field(shift: 8, mask: 0x3f) }
        static var embeddedCount: Field { Field(shift: 14, mask: 0x7ff) }
        /// The size of the value area, divided by 16. The rest follows from invariant 2.
        static var areaUnits: Field { Field(shift: 25, mask: 0x7f) }
    }

    /// The meaning of `payload`.
    enum Form: UInt8 {
        /// A string that spells an Int64; the number's bits.
        case integer
        /// A string stored in the value area, which has no payload.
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

    private static let headerBytes = 8
    private static let expiryBytes = 12
    private static let longKeyBytes = Int(Field.keyCount.mask)
    static let heatMax: UInt8 = 3

    /// Longer strings have their own buffer, which `realloc` can grow in place.
    static let embeddedBytesMax = 1024

    /// Allocates a block that holds the integer 0.
    fileprivate init(key: Span<UInt8>, headroom: Int, hasExpiry: Bool) {
        invariant(key.count <= Int(UInt32.max), "a key of more than 4 GB")
        invariant(headroom <= Self.embeddedBytesMax, "too much space behind a key")
        let isLong = key.count >= Self.longKeyBytes
        let keyOffset = Self.headerBytes + (hasExpiry ? Self.expiryBytes : 0) + (isLong ? 4 : 0)
        let front = keyOffset + key.count
        // Use the space that the heap adds by rounding up for the value.
        let block = HeapBlock.usable(front + max(headroom, 8))
        unsafe base = UnsafeMutableRawPointer.allocate(byteCount: block, alignment: 8)
        unsafe base.storeBytes(of: 0, as: UInt64.self)
        self[.hasExpiry] = hasExpiry ? 1 : 0
        self[.keyCount] = min(key.count, Self.longKeyBytes)
        self[.areaUnits] = (block - front) / 16
        if isLong {
            unsafe base.storeBytes(
                of: UInt32(key.count), toByteOffset: keyOffset - 4, as: UInt32.self)
        }
        unsafe base.storeBytes(of: 0, toByteOffset: front, as: UInt64.self)
        guard !key.isEmpty else { return }
        unsafe key.withUnsafeBufferPointer {
            unsafe (base + keyOffset).copyMemory(from: $0.baseAddress!, byteCount: key.count)
        }
    }

    /// Restores an item from its `address`.
    init(address: UInt) {
        unsafe base = UnsafeMutableRawPointer(bitPattern: address)!
    }

    /// The form in which tables store the item.
    var address: UInt { unsafe UInt(bitPattern: base) }

    static func == (one: Item, other: Item) -> Bool { one.address == other.address }

    fileprivate subscript(field: Field) -> Int {
        @inline(__always) get {
            unsafe Int(base.load(fromByteOffset: 4, as: UInt32.self) &>> field.shift & field.mask)
        }
        @inline(__always) nonmutating set {
            invariant(
                0...Int(field.mask) ~= newValue, "a number does not fit into an item's header")
            let word = unsafe (base + 4).assumingMemoryBound(to: UInt32.self)
            let others = unsafe word.pointee & ~(field.mask &<< field.shift)
            unsafe word.pointee = others | UInt32(truncatingIfNeeded: newValue) &<< field.shift
        }
    }

    var form: Form { unsafe unsafeBitCast(UInt8(truncatingIfNeeded: self[.form]), to: Form.self) }
    var hasExpiry: Bool { self[.hasExpiry] != 0 }

    /// See `Form`. An embedded string has none.
    var payload: UInt64 { unsafe base.loadUnaligned(fromByteOffset: valueOffset, as: UInt64.self) }

    /// The offset and the length of the key.
    @inline(__always)
    private var keyPlace: (offset: Int, count: Int) {
        let (offset, count) = (
            Self.headerBytes &+ self[.hasExpiry] &* Self.expiryBytes, self[.keyCount]
        )
        guard count == Self.longKeyBytes else { return (offset, count) }
        return unsafe (offset &+ 4, Int(base.load(fromByteOffset: offset, as: UInt32.self)))
    }

    fileprivate var valueOffset: Int {
        let (offset, count) = keyPlace
        return offset &+ count
    }

    /// The bytes that were requested for this block.
    fileprivate var requestedBytes: Int {
        let front = valueOffset
        return front &+ (8 &- front) & 15 &+ self[.areaUnits] &* 16
    }

    /// The longest string that can be embedded without moving the item.
    var capacity: Int { min(requestedBytes - valueOffset, Self.embeddedBytesMax) }

    /// Heap bytes of this block, without other blocks of the value.
    var blockBytes: Int { HeapBlock.bytes(requestedBytes) }

    /// The key's bytes; valid as long as the item.
    var key: Span<UInt8> {
        @_lifetime(borrow self)
        get {
            let (offset, count) = keyPlace
            return bytes(at: offset, count: count)
        }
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
            return bytes(at: valueOffset, count: self[.embeddedCount])
        }
    }

    /// Whether a string was changed in place: its encoding then stays `raw`, even if it is short.
    var isRaw: Bool { self[.isRaw] != 0 }

    fileprivate var expiryField: UnsafeMutablePointer<Int64> {
        invariant(hasExpiry, "no expiry")
        return unsafe (base + Self.headerBytes).assumingMemoryBound(to: Int64.self)
    }

    private var heapIndexField: UnsafeMutablePointer<UInt32> {
        invariant(hasExpiry, "no expiry")
        return unsafe (base + Self.headerBytes + 8).assumingMemoryBound(to: UInt32.self)
    }

    /// The second of log time in which this replica last used the key; 0 if it has not. Reads set it
    /// only on the replica that executes them, so it is no part of the replicated state, and images
    /// leave it out.
    var accessed: UInt32 {
        get { unsafe base.load(as: UInt32.self) }
        nonmutating set {
            // Most keys in use are used several times a second; leave the cache line clean.
            if accessed != newValue { unsafe base.storeBytes(of: newValue, as: UInt32.self) }
        }
    }

    /// The key's counter for `Sweep`, from 0 to `heatMax`. Like `accessed`, it is no replicated state.
    var heat: UInt8 {
        get { UInt8(self[.heat]) }
        nonmutating set { self[.heat] = Int(newValue) }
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

    var isRaw: Bool {
        get { item.isRaw }
        nonmutating set { item[.isRaw] = newValue ? 1 : 0 }
    }

    var expiry: Int64 {
        get { item.expiry }
        nonmutating set { unsafe item.expiryField.pointee = newValue }
    }

    /// Sets the type and payload of the value; the old value must have been freed or moved.
    func set(_ form: Item.Form, payload: UInt64) {
        item[.form] = Int(form.rawValue)
        replacePayload(payload)
        isRaw = false
    }

    /// Replaces the payload of a value whose type stays the same.
    func replacePayload(_ payload: UInt64) {
        invariant(item.form != .embedded, "an embedded string has no payload")
        unsafe item.base.storeBytes(of: payload, toByteOffset: item.valueOffset, as: UInt64.self)
    }

    /// Stores a string after the key; it must fit into `capacity`.
    func setEmbedded(_ value: Span<UInt8>) {
        let count = value.count
        invariant(count <= item.capacity, "a string too long to be embedded")
        // `value` may be a part of the old string, which a payload would overwrite.
        if item.form != .embedded { clearValue() }
        item[.form] = Int(Item.Form.embedded.rawValue)
        item[.embeddedCount] = count
        isRaw = false
        guard count > 0 else { return }
        let target = unsafe item.base + item.valueOffset
        unsafe value.withUnsafeBufferPointer {
            unsafe target.copyMemory(from: $0.baseAddress!, byteCount: count)
        }
    }

    /// Appends to an embedded string, as far as `capacity` allows.
    func appendEmbedded(_ more: Span<UInt8>) {
        let count = item[.embeddedCount]
        invariant(
            item.form == .embedded && count + more.count <= item.capacity, "no space to append")
        guard !more.isEmpty else { return }
        let target = unsafe item.base + item.valueOffset + count
        unsafe more.withUnsafeBufferPointer {
            unsafe target.copyMemory(from: $0.baseAddress!, byteCount: more.count)
        }
        item[.embeddedCount] = count + more.count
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
        item[.embeddedCount] = count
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
        let kept = item.form == .embedded ? max(headroom, item[.embeddedCount]) : headroom
        let successor = OpenItem(key: item.key, headroom: kept, hasExpiry: hasExpiry)
        successor.takeValue(of: self)
        successor.item.accessed = item.accessed
        successor.item.heat = item.heat
        unsafe item.base.deallocate()
        return successor
    }

    /// Lets a pass move the item's own block. The caller updates what refers to it.
    func moved(_ pass: inout Defragmentation) -> OpenItem {
        let block = unsafe pass.move(item.base, bytes: item.requestedBytes)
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
