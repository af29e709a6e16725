/// Reads JSON that is not trusted: in linear time, to a fixed depth, and without a conversion that could trap.
///
/// Unlike Foundation's decoders, it keeps members apart whose names differ only in their bytes, and refuses duplicates.
public struct JSONReader {
    private struct Malformed: Error {}

    private static let depthMax = 32

    private let bytes: [UInt8]
    private var at = 0

    /// Nil unless `bytes` is exactly one object. All numbers in it are `.number`.
    public static func object(in bytes: [UInt8]) -> JSON? {
        var reader = JSONReader(bytes: bytes)
        guard let value = try? reader.value(depth: 0), case .object = value else { return nil }
        reader.skipSpace()
        return reader.at == bytes.count ? value : nil
    }

    private mutating func value(depth: Int) throws -> JSON {
        guard depth < Self.depthMax else { throw Malformed() }
        if take("\"") { return .string(try restOfString()) }
        if take("[") {
            var elements: [JSON] = []
            try list(until: "]") { elements.append(try $0.value(depth: depth + 1)) }
            return .array(elements)
        }
        guard take("{") else { return try literal() }
        var fields: [(String, JSON)] = []
        var names: Set<[UInt8]> = []
        try list(until: "}") { reader in
            guard reader.take("\"") else { throw Malformed() }
            let name = try reader.restOfString()
            guard names.insert(Array(name.utf8)).inserted, reader.take(":") else {
                throw Malformed()
            }
            fields.append((name, try reader.value(depth: depth + 1)))
        }
        return .object(fields)
    }

    private mutating func list(until end: Unicode.Scalar, _ element: (inout Self) throws -> Void)
        throws
    {
        guard !take(end) else { return }
        repeat { try element(&self) } while take(",")
        guard take(end) else { throw Malformed() }
    }

    private mutating func literal() throws -> JSON {
        let start = at
        // Up to a space, a comma or a closing bracket.
        while at < bytes.count, bytes[at] > 0x20, bytes[at] != 0x2C, bytes[at] | 0x20 != 0x7D {
            at += 1
        }
        switch String(decoding: bytes[start..<at], as: UTF8.self) {
        case "null": return .null
        case "true": return .bool(true)
        case "false": return .bool(false)
        case let text:
            guard let number = Double(text), number.isFinite else { throw Malformed() }
            return .number(number)
        }
    }

    private mutating func restOfString() throws -> String {
        var text: [UInt8] = []
        while case let byte = try next(), byte != UInt8(ascii: "\"") {
            guard byte >= 0x20 else { throw Malformed() }
            if byte == UInt8(ascii: "\\") { text += try escaped().utf8 } else { text.append(byte) }
        }
        // Repairing invalid UTF-8 would give different names the same bytes.
        guard let string = String(validating: text, as: UTF8.self) else { throw Malformed() }
        return string
    }

    private mutating func escaped() throws -> Unicode.Scalar {
        switch Unicode.Scalar(try next()) {
        case let scalar where scalar == "\"" || scalar == "\\" || scalar == "/": return scalar
        case "b": return "\u{8}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            var code = try codeUnit()
            if (0xD800..<0xDC00).contains(code) {
                guard try next() == UInt8(ascii: "\\"), try next() == UInt8(ascii: "u"),
                    case let low = try codeUnit(), (0xDC00..<0xE000).contains(low)
                else { throw Malformed() }
                code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00)
            }
            guard let scalar = Unicode.Scalar(code) else { throw Malformed() }
            return scalar
        default: throw Malformed()
        }
    }

    private mutating func codeUnit() throws -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            guard let digit = Character(Unicode.Scalar(try next())).hexDigitValue else {
                throw Malformed()
            }
            code = code << 4 | UInt32(digit)
        }
        return code
    }

    private mutating func next() throws -> UInt8 {
        guard at < bytes.count else { throw Malformed() }
        at += 1
        return bytes[at - 1]
    }

    /// Skips white space, and then this character if it follows.
    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        guard at < bytes.count, bytes[at] == UInt8(ascii: character) else { return false }
        at += 1
        return true
    }

    private mutating func skipSpace() {
        while at < bytes.count,
            bytes[at] == 0x20 || bytes[at] == 0x09 || bytes[at] == 0x0A || bytes[at] == 0x0D
        {
            at += 1
        }
    }
}
