#if canImport(Glibc)
internal import Glibc
#else
internal import Darwin
#endif

/// A growable byte buffer: appends at the end, reads and consumes from the front.
///
/// Layout: `consumed | readable ... | free`. When everything is consumed, the buffer starts again
/// at its beginning. Memory comes from `realloc`, so that a buffer of many megabytes grows by
/// remapping pages instead of copying bytes.
///
/// Invariant: `0 <= head <= tail <= capacity`.
@safe
public struct ByteBuffer: ~Copyable, @unchecked Sendable {
    // Sendable because it is noncopyable and the only owner of its memory.
    @usableFromInline var base: UnsafeMutableRawPointer?
    @usableFromInline var head: Int
    @usableFromInline var tail: Int
    @usableFromInline var allocated: Int

    /// Bytes allocated.
    public var capacity: Int { allocated }

    /// An empty buffer; allocates only when `minimumCapacity` is positive.
    public init(minimumCapacity: Int = 0) {
        unsafe base = nil
        head = 0
        tail = 0
        allocated = 0
        if minimumCapacity > 0 { grow(toFit: minimumCapacity) }
    }

    /// A buffer holding a copy of `bytes`.
    public init(copying bytes: Span<UInt8>) {
        self.init(minimumCapacity: bytes.count)
        append(bytes)
    }

    /// A buffer holding a copy of `bytes`.
    public init(_ bytes: [UInt8]) {
        self.init(copying: bytes.span)
    }

    deinit { unsafe free(base) }

    /// The number of unread bytes.
    @inlinable
    public var count: Int { tail - head }

    @inlinable
    public var isEmpty: Bool { head == tail }

    /// The unread bytes, borrowed.
    @inlinable
    public var readable: Span<UInt8> {
        @_lifetime(borrow self)
        get {
            let raw = unsafe UnsafeRawBufferPointer(
                start: base.map { unsafe $0 + head }, count: count)
            let span = unsafe Span<UInt8>(_unsafeBytes: raw)
            return unsafe _overrideLifetime(span, borrowing: self)
        }
    }

    /// The unread bytes without a lifetime: valid until the next mutation or until the buffer is
    /// freed.
    @unsafe
    public var unsafeReadable: UnsafeBufferPointer<UInt8> {
        let start = unsafe base.map { unsafe ($0 + head).assumingMemoryBound(to: UInt8.self) }
        return unsafe UnsafeBufferPointer(start: start, count: count)
    }

    /// The unread bytes, for changes in place.
    @inlinable
    public var mutableReadable: MutableSpan<UInt8> {
        @_lifetime(&self)
        mutating get {
            let raw = unsafe UnsafeMutableRawBufferPointer(
                start: base.map { unsafe $0 + head }, count: count)
            let span = unsafe MutableSpan<UInt8>(_unsafeBytes: raw)
            return unsafe _overrideLifetime(span, mutating: &self)
        }
    }

    @inline(never)
    @usableFromInline
    mutating func grow(toFit extra: Int, isTight: Bool = false) {
        invariant(extra >= 0, "negative reservation")
        if head > 0, allocated - count >= extra, count <= head {
            // There is space at the front and little to move, so move instead of growing.
            if count > 0 { unsafe memcpy(base!, base! + head, count) }
            tail = count
            head = 0
            return
        }
        if head > 0, head >= allocated / 2, count > 0 {
            unsafe memmove(base!, base! + head, count)
            tail = count
            head = 0
        } else if count == 0 {
            head = 0
            tail = 0
        }
        if allocated - tail >= extra { return }
        // Large blocks are remapped, not copied, so small steps cost little and leave less unused.
        let step = allocated < 8 << 20 && !isTight ? allocated / 2 : allocated / 8
        let wanted = max(tail + extra, allocated + step, 64)
        guard let grown = unsafe realloc(base, wanted) else {
            invariantFailed("out of memory: a buffer of \(wanted) bytes")
        }
        unsafe base = grown
        allocated = wanted
    }

    /// Frees space for `extra` more bytes without another allocation.
    @inlinable
    public mutating func reserve(_ extra: Int) {
        if allocated - tail < extra { grow(toFit: extra) }
    }

    /// Like `reserve`, but leaves at most an eighth unused. For stored values, of which very many may grow at once.
    public mutating func reserveTightly(_ extra: Int) {
        if allocated - tail < extra { grow(toFit: extra, isTight: true) }
    }

    /// Appends a copy of `bytes`.
    @inlinable
    public mutating func append(_ bytes: Span<UInt8>) {
        let added = bytes.count
        guard added > 0 else { return }
        reserve(added)
        unsafe bytes.withUnsafeBufferPointer {
            unsafe (base! + tail).copyMemory(from: $0.baseAddress!, byteCount: added)
        }
        tail += added
    }

    /// Appends a copy of `bytes`.
    @inlinable
    public mutating func append(_ bytes: [UInt8]) { append(bytes.span) }

    /// Appends the UTF-8 of a literal.
    @inlinable
    public mutating func append(_ literal: StaticString) {
        let added = literal.utf8CodeUnitCount
        reserve(added)
        unsafe (base! + tail).copyMemory(from: literal.utf8Start, byteCount: added)
        tail += added
    }

    /// Appends the UTF-8 of `text`. Too slow for the hot path.
    public mutating func append(_ text: String) {
        var text = text
        text.withUTF8 { utf8 in
            let bytes = unsafe Span<UInt8>(_unsafeElements: utf8)
            append(bytes)
        }
    }

    /// Appends one byte.
    @inlinable
    public mutating func append(_ byte: UInt8) {
        if tail == allocated { grow(toFit: 1) }
        unsafe (base! + tail).storeBytes(of: byte, as: UInt8.self)
        tail += 1
    }

    /// Appends `count` copies of `byte`.
    public mutating func append(repeating byte: UInt8, count added: Int) {
        guard added > 0 else { return }
        reserve(added)
        unsafe memset(base! + tail, Int32(byte), added)
        tail += added
    }

    /// Appends `value` in little-endian order.
    @inlinable
    public mutating func append<T: FixedWidthInteger & BitwiseCopyable>(littleEndian value: T) {
        let size = MemoryLayout<T>.size
        reserve(size)
        unsafe (base! + tail).storeBytes(of: value.littleEndian, as: T.self)
        tail += size
    }

    /// Overwrites bytes that were appended before; `offset` counts from the first unread byte.
    @inlinable
    public mutating func overwrite<T: FixedWidthInteger & BitwiseCopyable>(
        littleEndian value: T, at offset: Int
    ) {
        invariant(offset >= 0 && offset + MemoryLayout<T>.size <= count, "overwrite out of bounds")
        unsafe (base! + head + offset).storeBytes(of: value.littleEndian, as: T.self)
    }

    /// Appends `value` in LEB128: seven bits a byte, least significant first, at most ten bytes.
    @inlinable
    public mutating func append(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }

    /// Appends a varint length and then the bytes.
    @inlinable
    public mutating func append(lengthPrefixed bytes: Span<UInt8>) {
        append(varint: UInt64(bytes.count))
        append(bytes)
    }

    /// Removes `n` bytes from the front.
    @inlinable
    public mutating func consume(_ n: Int) {
        invariant(n >= 0 && n <= count, "consumed more than was readable")
        head += n
        if head == tail {
            head = 0
            tail = 0
        }
    }

    /// Removes the bytes appended last, so that `count` bytes remain.
    @inlinable
    public mutating func truncate(to remaining: Int) {
        invariant(remaining >= 0 && remaining <= count, "truncated to more than was readable")
        tail = head + remaining
    }

    /// Removes everything; keeps the memory unless it is larger than `limit` bytes.
    public mutating func removeAll(keepingCapacityUpTo limit: Int = .max) {
        head = 0
        tail = 0
        if allocated > limit {
            unsafe free(base)
            unsafe base = nil
            allocated = 0
        }
    }

    /// Removes everything and shrinks the memory to `limit` bytes; 0 frees it. This allows freeing
    /// a buffer of many megabytes over several turns, because each page takes time.
    public mutating func shrink(toCapacity limit: Int) {
        invariant(limit >= 0, "a negative capacity")
        head = 0
        tail = 0
        trim(toCapacity: limit)
    }

    /// Shrinks the memory to `limit` bytes, or to what the contents need.
    public mutating func trim(toCapacity limit: Int) {
        let limit = max(limit, tail)
        guard limit < allocated else { return }
        if limit == 0 {
            unsafe free(base)
            unsafe base = nil
        } else if let smaller = unsafe realloc(base, limit) {
            unsafe base = smaller
        } else {
            return
        }
        allocated = limit
    }

    /// Lets `body` exchange the buffer's memory, which it gets with its size, for a copy from `malloc`.
    @unsafe
    public mutating func moveMemory(
        _ body: (UnsafeMutableRawPointer, Int) -> UnsafeMutableRawPointer
    ) {
        if let old = unsafe base { unsafe base = body(old, allocated) }
    }

    /// Gives `body` at least `minimum` free bytes at the end; `body` returns how many it filled.
    /// The pointer is valid only during the call. For reading from a socket or file without
    /// copying.
    @unsafe
    public mutating func withUnsafeTail<E: Error>(
        minimum: Int, _ body: (UnsafeMutableRawBufferPointer) throws(E) -> Int
    ) throws(E) -> Int {
        reserve(minimum)
        let free = unsafe UnsafeMutableRawBufferPointer(
            start: base.map { unsafe $0 + tail }, count: allocated - tail)
        let filled = unsafe try body(free)
        invariant(filled >= 0 && tail + filled <= allocated, "filled more than was lent")
        tail += filled
        return filled
    }

    /// The free bytes at the end, valid until the next mutation. For libuv's reads, which allocate
    /// first and fill later: fill the bytes and call `commit`.
    @unsafe
    public mutating func unsafeTail(minimum: Int) -> UnsafeMutableRawBufferPointer {
        reserve(minimum)
        return unsafe UnsafeMutableRawBufferPointer(
            start: base.map { unsafe $0 + tail }, count: allocated - tail)
    }

    /// Makes `n` bytes that were written to `unsafeTail` readable.
    public mutating func commit(_ n: Int) {
        invariant(n >= 0 && tail + n <= allocated, "committed more than was lent")
        tail += n
    }

    /// A copy of the unread bytes as an array, for tests and cold paths.
    public func copyBytes() -> [UInt8] {
        unsafe readable.withUnsafeBufferPointer { unsafe [UInt8]($0) }
    }

    /// Moves `range` out, and drops the bytes before it. The result keeps this buffer's memory only if it fills half of
    /// it: otherwise each of many ranges would hold a block as large as all of them.
    public mutating func takeOut(_ range: Range<Int>) -> ByteBuffer {
        guard range.count >= allocated / 2 else {
            let copy = ByteBuffer(copying: readable.extracting(range))
            consume(range.upperBound)
            return copy
        }
        var rest = ByteBuffer(copying: readable.extracting(range.upperBound..<count))
        truncate(to: range.upperBound)
        consume(range.lowerBound)
        swap(&self, &rest)
        return rest
    }

    /// Moves the contents out, and leaves an empty buffer without memory.
    public mutating func take() -> ByteBuffer {
        var taken = ByteBuffer()
        swap(&self, &taken)
        return taken
    }
}
