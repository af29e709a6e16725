public import Bytes
internal import CLZ4

/// LZ4's block format on `ByteBuffer`. `unsafe` is for the calls into C, which stay inside the
/// memory passed to them.
///
/// Not zstd: compression on one core limits the speed of a snapshot, and a smaller file is useful only until the next one.
public enum Compression {
    /// Appends `chunk` compressed. If that would save nothing, appends nothing and returns false.
    public static func compress(_ chunk: Span<UInt8>, into bytes: inout ByteBuffer) -> Bool {
        let headroom = chunk.count - 1
        guard headroom > 0 else { return false }
        let written = unsafe bytes.withUnsafeTail(minimum: headroom) { free in
            unsafe chunk.withUnsafeBufferPointer { raw in
                let written = unsafe LZ4_compress_default(
                    UnsafeRawPointer(raw.baseAddress!).assumingMemoryBound(to: CChar.self),
                    free.baseAddress!.assumingMemoryBound(to: CChar.self), Int32(raw.count),
                    Int32(headroom))
                // 0: the result does not fit.
                return Int(written)
            }
        }
        return written > 0
    }

    /// Appends the `count` bytes that `stored` decompresses to. Returns false if it does not yield
    /// exactly that many; some of them may have been appended then. Safe for any input.
    public static func decompress(_ stored: Span<UInt8>, count: Int, into bytes: inout ByteBuffer)
        -> Bool
    {
        let written = unsafe bytes.withUnsafeTail(minimum: count) { free in
            unsafe stored.withUnsafeBufferPointer { packed in
                let written = unsafe LZ4_decompress_safe(
                    UnsafeRawPointer(packed.baseAddress!).assumingMemoryBound(to: CChar.self),
                    free.baseAddress!.assumingMemoryBound(to: CChar.self), Int32(packed.count),
                    Int32(count))
                return max(0, Int(written))
            }
        }
        return written == count
    }
}
