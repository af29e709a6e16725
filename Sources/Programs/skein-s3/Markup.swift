internal import FoundationEssentials

/// Finds elements in the XML of S3 and STS. Those that matter have no attributes, and do not nest within themselves.
struct Markup {
    private let bytes: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

    /// The contents of all elements of that name, at any depth.
    func elements(_ name: String) -> [Markup] {
        var found: [Markup] = []
        var position = bytes.startIndex
        while let start = range(of: "<\(name)>", from: position),
            let end = range(of: "</\(name)>", from: start.upperBound)
        {
            found.append(Markup(bytes[start.upperBound..<end.lowerBound]))
            position = end.upperBound
        }
        return found
    }

    /// Whether the element's closing tag is present. A truncated document lacks it.
    func closes(_ name: String) -> Bool { range(of: "</\(name)>", from: bytes.startIndex) != nil }

    /// The text of the first element of that name.
    subscript(name: String) -> String? { elements(name).first?.text }

    func date(_ name: String) -> Date? {
        guard let text = self[name], text.utf8.count <= 40,
            let date = try? Date.ISO8601FormatStyle(includingFractionalSeconds: text.contains("."))
                .parse(text),
            Date.distantPast...Date.distantFuture ~= date
        else { return nil }
        return date
    }

    private var text: String {
        let pieces = bytes.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        return pieces.dropFirst().reduce(into: pieces[0]) { text, piece in
            let entity = piece.prefix { $0 != ";" }
            text.unicodeScalars.append(Self.scalar(of: entity) ?? "\u{FFFD}")
            text += piece[entity.endIndex...].dropFirst()
        }
    }

    private static func scalar(of entity: Substring) -> Unicode.Scalar? {
        let named: [Substring: Unicode.Scalar] = [
            "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'",
        ]
        guard entity.hasPrefix("#") else { return named[entity] }
        let number =
            entity.hasPrefix("#x")
            ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst())
        return number.flatMap { Unicode.Scalar($0) }
    }

    private func range(of tag: String, from position: Int) -> Range<Int>? {
        let tag = Array(tag.utf8)
        return (position..<bytes.endIndex).first {
            bytes[$0] == tag[0] && bytes[$0...].starts(with: tag)
        }
        .map { $0..<$0 + tag.count }
    }
}
