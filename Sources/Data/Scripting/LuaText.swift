internal import CScripting

extension skein_text {
    /// Only for bytes that stay where they are as long as C uses them.
    @unsafe
    init(_ bytes: Span<UInt8>) {
        unsafe self = bytes.withUnsafeBufferPointer {
            unsafe skein_text(bytes: $0.baseAddress, count: $0.count)
        }
    }

    /// The bytes, which belong to Lua or to an interpreter. The caller must know that they are there.
    @unsafe
    var span: Span<UInt8> {
        @_lifetime(immortal)
        get {
            let buffer = unsafe UnsafeBufferPointer(start: bytes, count: count)
            let span = unsafe Span(_unsafeElements: buffer)
            return unsafe _overrideLifetime(span, copying: ())
        }
    }
}
