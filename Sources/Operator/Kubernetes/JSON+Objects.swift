public import JSONCoding

extension JSON {
    /// Nil for any other type.
    public var string: String? { if case .string(let text) = self { text } else { nil } }

    /// The result of a JSON merge patch (RFC 7386): null removes a field, and arrays are replaced.
    public func patched(with patch: JSON) -> JSON {
        guard case .object(let changes) = patch else { return patch }
        var result = fields
        for (name, change) in changes {
            result.removeAll { $0.0 == name }
            if case .null = change { continue }
            result.append((name, self[name].patched(with: change)))
        }
        return .object(result)
    }

    /// With sorted fields and without null ones, so that equal documents have equal texts.
    public var normalized: JSON {
        switch self {
        case .number(let value): Int(exactly: value).map(JSON.integer) ?? self
        case .array(let elements): .array(elements.map(\.normalized))
        case .object(let fields):
            .object(
                fields.filter { !$0.1.isNull }.map { ($0, $1.normalized) }.sorted { $0.0 < $1.0 })
        default: self
        }
    }

    var isNull: Bool { if case .null = self { true } else { false } }

    /// Parses a reply's body. Whole numbers become `.integer`.
    init?(reply bytes: [UInt8]) {
        guard let json = JSONReader.object(in: bytes) ?? JSONReader.object(in: Self.pruned(bytes))
        else { return nil }
        self = json.normalized
    }

    /// Replaces what is nested too deeply for the reader with null. No valid pod comes near that
    /// depth, but one user's resource must not make the list of all resources unreadable.
    private static func pruned(_ bytes: [UInt8]) -> [UInt8] {
        let depthMax = 30
        var output: [UInt8] = []
        var (depth, isQuoted, isEscaped) = (0, false, false)
        for byte in bytes {
            let character = Unicode.Scalar(byte)
            if !isQuoted, character == "{" || character == "[" {
                if depth == depthMax { output += "null".utf8 }
                depth += 1
            }
            if depth <= depthMax { output.append(byte) }
            if !isQuoted, character == "}" || character == "]" { depth -= 1 }
            if character == "\"", !isEscaped { isQuoted.toggle() }
            isEscaped = character == "\\" && !isEscaped
        }
        return output
    }
}
