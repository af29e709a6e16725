/// A JSON document. Objects keep the order of their fields.
///
/// The server and `skein` do not link Foundation, so they cannot use its encoder.
public enum JSON: Sendable {
    case null
    case bool(Bool)
    case integer(Int)
    /// Written as null unless it is finite.
    case number(Double)
    case string(String)
    case array([JSON])
    case object([(String, JSON)])

    public init(_ text: String?) { self = text.map(JSON.string) ?? .null }
    public init(_ number: Int?) { self = number.map(JSON.integer) ?? .null }
    public init(_ texts: [String]) { self = .array(texts.map(JSON.string)) }

    /// The document on one line.
    public var text: String {
        var output = ""
        write(to: &output)
        return output
    }

    private func write(to output: inout String) {
        switch self {
        case .null: output += "null"
        case .bool(let value): output += value ? "true" : "false"
        case .integer(let value): output += String(value)
        case .number(let value): output += value.isFinite ? String(value) : "null"
        case .string(let value): Self.quote(value, to: &output)
        case .array(let elements):
            output += "["
            for (at, element) in elements.enumerated() {
                if at > 0 { output += "," }
                element.write(to: &output)
            }
            output += "]"
        case .object(let fields):
            output += "{"
            for (at, (name, value)) in fields.enumerated() {
                if at > 0 { output += "," }
                Self.quote(name, to: &output)
                output += ":"
                value.write(to: &output)
            }
            output += "}"
        }
    }

    private static func quote(_ text: String, to output: inout String) {
        output += "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": output += "\\\(scalar)"
            // Also the controls that terminals obey.
            case ..<" ", "\u{7F}"..."\u{9F}":
                output += "\\u00\(scalar.value < 16 ? "0" : "")\(String(scalar.value, radix: 16))"
            default: output.unicodeScalars.append(scalar)
            }
        }
        output += "\""
    }
}

/// Reading a document. What is missing, or has another type, counts as empty.
extension JSON {
    /// The first field whose name has exactly these bytes.
    public subscript(name: String) -> JSON {
        fields.first { $0.0.utf8.elementsEqual(name.utf8) }?.1 ?? .null
    }

    public var fields: [(String, JSON)] {
        if case .object(let fields) = self { fields } else { [] }
    }
    public var elements: [JSON] { if case .array(let elements) = self { elements } else { [] } }
    public var integer: Int? { if case .integer(let value) = self { value } else { nil } }

    /// A string without quotes, or the elements of an array with commas.
    public var plain: String {
        switch self {
        case .null: ""
        case .string(let value): value
        case .array(let elements): elements.map(\.plain).joined(separator: ",")
        default: text
        }
    }
}

extension JSON: ExpressibleByDictionaryLiteral, ExpressibleByStringInterpolation {
    public init(dictionaryLiteral fields: (String, JSON)...) { self = .object(fields) }
    public init(stringLiteral text: String) { self = .string(text) }
}

extension JSON {
    /// An object's fields for binary data: strings if all of it is UTF-8, and otherwise base64 with `"encoding":"base64"`.
    public static func fields(ofBytes values: KeyValuePairs<String, [UInt8]?>) -> [(String, JSON)] {
        let texts = values.map { $0.value.map { String(validating: $0, as: UTF8.self) } }
        guard texts.contains(.some(nil)) else {
            return zip(values, texts).map { ($0.key, JSON($1 ?? nil)) }
        }
        return values.map { ($0.key, JSON($0.value.map(base64))) } + [("encoding", "base64")]
    }

    /// RFC 4648, with padding.
    public static func base64(_ bytes: [UInt8]) -> String {
        var output: [UInt8] = []
        for start in stride(from: 0, to: bytes.count, by: 3) {
            let part = bytes[start..<min(bytes.count, start + 3)]
            let bits = part.reduce(0) { $0 << 8 | Int($1) } << (8 * (3 - part.count))
            for at in 0..<4 {
                output.append(
                    at <= part.count ? base64Digits[bits >> (18 - 6 * at) & 63] : UInt8(ascii: "="))
            }
        }
        return String(decoding: output, as: UTF8.self)
    }

    /// Decodes RFC 4648 with padding; nil for any other text.
    public static func bytes(base64 text: String) -> [UInt8]? {
        guard text.utf8.count.isMultiple(of: 4) else { return nil }
        let padding = text.utf8.suffix(2).reversed().prefix { $0 == UInt8(ascii: "=") }.count
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.utf8.count / 4 * 3)
        var bits = 0
        var bitCount = 0
        for digit in Array(text.utf8).dropLast(padding) {
            guard let value = base64Values[Int(digit)] else { return nil }
            bits = bits << 6 | value
            bitCount += 6
            guard bitCount >= 8 else { continue }
            bitCount -= 8
            bytes.append(UInt8(truncatingIfNeeded: bits >> bitCount))
        }
        return bytes
    }

    private static let base64Digits = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let base64Values = (0...UInt8.max).map { base64Digits.firstIndex(of: $0) }
}
