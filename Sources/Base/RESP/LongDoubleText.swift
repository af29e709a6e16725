public import Bytes
internal import CSkein

// INCRBYFLOAT and HINCRBYFLOAT use C's long double. On x86-64 that is the 80-bit format, which
// Swift supports; other platforms use Double, and results may differ from Redis.
#if arch(x86_64)
public typealias LongDouble = Float80
#else
public typealias LongDouble = Double
#endif

/// Formats long doubles as Redis does.
public enum LongDoubleText {
    /// Appends `value` in the "human" format of Redis's ld2string: printf's `%.17Lf` without
    /// trailing zeros, a trailing point, or the sign of a zero. Up to 4951 bytes. Also formats
    /// `inf` and `nan`.
    public static func append(_ value: LongDouble, to buffer: inout ByteBuffer) {
        if value.isNaN { return buffer.append("nan") }
        if value.isInfinite { return buffer.append(value < 0 ? "-inf" : "inf") }
        let capacity = value.magnitude < 1e40 ? 64 : 5000
        var text = unsafe printed(capacity: capacity) {
            unsafe skein_format_long_fixed($0, $1, 17, value)
        }
        while text.last == UInt8(ascii: "0") { text.removeLast() }
        if text.last == UInt8(ascii: ".") { text.removeLast() }
        if text.elementsEqual("-0".utf8) { text.removeFirst() }
        buffer.append(text.span)
    }
}
