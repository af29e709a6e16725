public import Bytes
internal import CDocuments

// These write through pointers into space that they have reserved, because they take most of the time of JSON.GET.
extension ByteBuffer {
    /// Appends the shortest text that reads back as the same finite double: `1.0`, `0.00001`, `1e-6`, `1.5e16`.
    public mutating func append(json value: Double) {
        invariant(value.isFinite, "JSON has only finite numbers")
        let free = unsafe unsafeTail(minimum: Int(SKEIN_NUMBER_BYTES_MAX))
        commit(unsafe skein_print_double(free.baseAddress, value))
    }

    mutating func append(jsonUnsigned value: UInt64) {
        let free = unsafe unsafeTail(minimum: Int(SKEIN_NUMBER_BYTES_MAX))
        commit(unsafe skein_print_unsigned(free.baseAddress, value))
    }

    /// Appends `text` in quotes, and escapes quotes, backslashes and control characters. Stops and returns false if `count`
    /// would exceed `limit`.
    @inline(__always)
    @discardableResult
    public mutating func append(jsonString text: Span<UInt8>, limit: Int = .max) -> Bool {
        append(UInt8(ascii: "\""))
        var rest = text
        while count + rest.count < limit {
            let free = unsafe unsafeTail(minimum: rest.count)
            let plain = unsafe rest.withUnsafeBufferPointer {
                unsafe skein_copy_unescaped(free.baseAddress, $0.baseAddress, $0.count)
            }
            commit(plain)
            if plain == rest.count {
                append(UInt8(ascii: "\""))
                return true
            }
            append(escaping: rest[plain])
            rest = rest.extracting(droppingFirst: plain + 1)
        }
        return false
    }

    @inline(never)
    private mutating func append(escaping byte: UInt8) {
        append(UInt8(ascii: "\\"))
        switch byte {
        case 0x08: append(UInt8(ascii: "b"))
        case 0x09: append(UInt8(ascii: "t"))
        case 0x0a: append(UInt8(ascii: "n"))
        case 0x0c: append(UInt8(ascii: "f"))
        case 0x0d: append(UInt8(ascii: "r"))
        case 0x20...: append(byte)
        default:
            append("u00" as StaticString)
            append(hexadecimal: byte)
        }
    }
}
