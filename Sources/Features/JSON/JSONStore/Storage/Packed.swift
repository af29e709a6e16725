internal import Bytes

/// The address of a value in the packed format, which takes about as many bytes as JSON text.
///
/// The first byte is a tag. Numbers are little-endian.
///
///     00nnnnnn            a string of n bytes, which follow
///     01nnnnnn            the integer n
///     80, 81, 82          null, false, true
///     83, 84              a UInt64 above Int64.max, a Double; 8 bytes follow
///     10001nnn            a signed integer of n + 1 bytes
///     101sssnn            a Double: a signed integer of n + 1 bytes, divided by 10^s
///     110000tt length:1   t is a `Shape`. The body follows: a string's bytes, an array's
///     110001tt length:4   elements, or an object's names (strings) and values in turn
///     110010tt page:8     a reference to a `Page`; only within a `StoredJSON`
///
/// Images contain this format.
@safe
struct Packed: Equatable {
    // @safe: only `ByteBuffer+Packed` writes these bytes, and `validate` checks those from images.
    // Like the store's handles, an address is valid until its owner changes.
    enum Shape: UInt8 { case string, array, object }

    enum Tag {
        static var smallInteger: UInt8 { 0x40 }
        static var null: UInt8 { 0x80 }
        static var `false`: UInt8 { 0x81 }
        static var `true`: UInt8 { 0x82 }
        static var unsigned: UInt8 { 0x83 }
        static var double: UInt8 { 0x84 }
        static var integer: UInt8 { 0x88 }
        static var decimal: UInt8 { 0xA0 }
        static var short: UInt8 { 0xC0 }
        static var long: UInt8 { 0xC4 }
        static var reference: UInt8 { 0xC8 }
    }

    static var shortHeaderBytes: Int { 2 }
    static var longHeaderBytes: Int { 5 }
    static var referenceBytes: Int { 9 }

    private let address: UnsafeRawPointer

    private init(address: UnsafeRawPointer) { unsafe self.address = address }

    /// The first of `bytes`, which must not be empty.
    init(_ bytes: Span<UInt8>) {
        unsafe address = bytes.withUnsafeBytes { $0.baseAddress! }
    }

    /// A copy of `bytes` that is never freed.
    init(constant bytes: [UInt8]) {
        let copy = UnsafeMutableRawPointer.allocate(byteCount: bytes.count, alignment: 1)
        unsafe copy.copyMemory(from: bytes, byteCount: bytes.count)
        unsafe address = UnsafeRawPointer(copy)
    }

    static func == (one: Self, other: Self) -> Bool { unsafe one.address == other.address }
    static func + (start: Self, bytes: Int) -> Self { unsafe Self(address: start.address + bytes) }
    static func - (end: Self, start: Self) -> Int { unsafe end.address - start.address }

    func load<T: FixedWidthInteger & BitwiseCopyable>(_: T.Type, at offset: Int) -> T {
        unsafe T(littleEndian: address.loadUnaligned(fromByteOffset: offset, as: T.self))
    }

    @_lifetime(immortal)
    func bytes(_ count: Int) -> Span<UInt8> {
        let start = unsafe address.assumingMemoryBound(to: UInt8.self)
        let span = unsafe Span(_unsafeStart: start, count: count)
        return unsafe _overrideLifetime(span, copying: ())
    }

    var tag: UInt8 { load(UInt8.self, at: 0) }

    @inline(__always)
    var kind: JSONKind {
        let tag = tag
        if tag < Tag.smallInteger { return .string }
        if tag < Tag.null { return .integer }
        if tag >= Tag.short {
            return shape == .string ? .string : shape == .array ? .array : .object
        }
        if tag >= Tag.decimal || tag == Tag.double { return .double }
        if tag >= Tag.integer { return .integer }
        return tag == Tag.null ? .null : tag == Tag.unsigned ? .unsigned : .boolean
    }

    /// Of a value with a length or a reference.
    var shape: Shape { tag & 3 == 0 ? .string : tag & 3 == 1 ? .array : .object }
    var isContainer: Bool { tag >= Tag.short && shape != .string }
    var isReference: Bool { tag >= Tag.reference }
    var page: Page.ID { load(Page.ID.self, at: 1) }

    /// Includes the tag.
    @inline(__always)
    var byteCount: Int {
        let tag = tag
        if tag < Tag.smallInteger { return 1 + Int(tag) }
        if tag <= Tag.true { return 1 }
        if tag < Tag.integer || tag >= Tag.reference { return 9 }
        if tag < Tag.short { return 2 + Int(tag & (tag < Tag.decimal ? 7 : 3)) }
        if tag < Tag.long { return Self.shortHeaderBytes + Int(load(UInt8.self, at: 1)) }
        return Self.longHeaderBytes + Int(load(UInt32.self, at: 1))
    }

    /// The address behind the value.
    @inline(__always)
    var next: Packed { self + byteCount }

    var whole: Span<UInt8> {
        @_lifetime(immortal) get { bytes(byteCount) }
    }

    /// Of a string or container that is not a reference.
    @inline(__always)
    var body: Run {
        let header =
            tag < Tag.short ? 1 : tag < Tag.long ? Self.shortHeaderBytes : Self.longHeaderBytes
        return Run(start: self + header, end: next)
    }

    var integer: Int64 {
        tag < Tag.null ? Int64(tag - Tag.smallInteger) : signed(bytes: Int(tag & 7) + 1)
    }

    var double: Double {
        if tag == Tag.double { return Double(bitPattern: load(UInt64.self, at: 1)) }
        var divisor = 1.0
        for _ in 0..<(tag >> 2) & 7 { divisor *= 10 }
        return Double(signed(bytes: Int(tag & 3) + 1)) / divisor
    }

    private func signed(bytes count: Int) -> Int64 {
        var number = Int64(load(Int8.self, at: count))
        for back in 1..<count { number = number << 8 | Int64(load(UInt8.self, at: count - back)) }
        return number
    }

    /// The value of a child of a container that is not a reference.
    func child(at position: Int) -> Packed {
        var rest = body
        rest.skip(shape == .array ? position : 2 * position + 1)
        invariant(!rest.isEmpty, "no child at this position")
        return rest.start
    }
}

/// Adjacent bytes; as a sequence, the packed values in them.
struct Run: Sequence, IteratorProtocol {
    var start: Packed
    let end: Packed

    var isEmpty: Bool { start == end }
    var byteCount: Int { end - start }

    var bytes: Span<UInt8> {
        @_lifetime(immortal) get { start.bytes(byteCount) }
    }

    @inline(__always)
    mutating func next() -> Packed? { isEmpty ? nil : take() }

    /// Removes the first value, which must exist.
    @inline(__always)
    mutating func take() -> Packed {
        let first = start
        start = first.next
        return first
    }

    /// Removes at most `count` values, and returns how many there were.
    @discardableResult
    mutating func skip(_ count: Int) -> Int {
        var (skipped, at) = (0, start)
        while skipped < count, at != end { (skipped, at) = (skipped + 1, at.next) }
        start = at
        return skipped
    }
}

extension Run {
    /// `bytes` must not be empty.
    init(_ bytes: Span<UInt8>) { self.init(start: Packed(bytes), end: Packed(bytes) + bytes.count) }

    /// Removes the first value of bytes that may be damaged. Nil unless it is well formed.
    mutating func validate(depth: Int = 0) -> Packed? {
        typealias Tag = Packed.Tag
        guard !isEmpty else { return nil }
        let headerBytes: Int
        switch start.tag {
        case ...Tag.double, Tag.integer..<Tag.integer + 8, Tag.decimal..<Tag.short,
            Tag.reference..<Tag.reference + 3:
            headerBytes = 1
        case Tag.short..<Tag.short + 3: headerBytes = Packed.shortHeaderBytes
        case Tag.long..<Tag.long + 3: headerBytes = Packed.longHeaderBytes
        default: return nil
        }
        guard headerBytes <= byteCount, start.byteCount <= byteCount else { return nil }
        let value = take()
        if value.tag == Tag.double, !value.double.isFinite { return nil }
        if value.tag == Tag.unsigned, value.load(Int64.self, at: 1) >= 0 { return nil }
        guard value.isContainer, !value.isReference else { return value }
        guard depth < JSONLimits.depthMax else { return nil }
        var rest = value.body
        while !rest.isEmpty {
            if value.shape == .object, rest.validate(depth: depth + 1)?.kind != .string {
                return nil
            }
            guard rest.validate(depth: depth + 1) != nil else { return nil }
        }
        return value
    }
}
