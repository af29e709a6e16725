/// Immutable bytes with shared ownership, for very large arguments: they are never copied as a
/// whole within one turn.
@safe
public final class SharedBytes: @unchecked Sendable {
    // Sendable because nothing changes after init, except through the last reference (`takeBack`), or by
    // a caller that knows all references (`mutate`).
    // The buffer owns the memory that `bytes` points to.
    private var buffer: ByteBuffer
    private var bytes: UnsafeBufferPointer<UInt8>

    /// Takes over the readable bytes of `buffer` without copying them.
    public init(_ buffer: consuming ByteBuffer) {
        unsafe bytes = buffer.unsafeReadable
        self.buffer = buffer
    }

    /// Takes the buffer out if `shared` is the only reference, and leaves it empty; otherwise
    /// returns nil.
    public static func takeBack(_ shared: inout SharedBytes) -> ByteBuffer? {
        guard isKnownUniquelyReferenced(&shared) else { return nil }
        unsafe shared.bytes = UnsafeBufferPointer(start: nil, count: 0)
        return shared.buffer.take()
    }

    /// Changes the bytes although they are shared. The caller must know every reference, and none may be on another
    /// thread. Spans of the bytes are invalid afterwards.
    @unsafe
    public func mutate(_ body: (inout ByteBuffer) -> Void) {
        body(&buffer)
        unsafe bytes = buffer.unsafeReadable
    }

    public var count: Int { unsafe bytes.count }

    /// All bytes, borrowed from this object.
    public var span: Span<UInt8> {
        @_lifetime(borrow self)
        get {
            let span = unsafe Span(_unsafeElements: bytes)
            return unsafe _overrideLifetime(span, borrowing: self)
        }
    }
}
