public import Bytes
internal import CSkein

/// Formats doubles as printf's `%f` does: the exact value, rounded to six digits after the point.
public enum FixedText {
    public static func append(_ value: Double, to buffer: inout ByteBuffer) {
        let text = unsafe printed(capacity: 320) { unsafe skein_format_fixed($0, $1, 6, value) }
        buffer.append(text.span)
    }
}

/// The text that a call of `snprintf` writes, given its buffer and that buffer's size.
func printed(capacity: Int, _ print: (UnsafeMutablePointer<CChar>?, Int) -> Int32) -> [UInt8] {
    unsafe [UInt8](unsafeUninitializedCapacity: capacity) { space, count in
        count = unsafe space.withMemoryRebound(to: CChar.self) {
            Int(unsafe print($0.baseAddress, capacity))
        }
        invariant((0..<capacity).contains(count), "a number is longer than its buffer")
    }
}
