internal import Bytes

/// Compares a fuzzy word or a wildcard pattern with many terms, by characters of UTF-8. It reuses its buffers.
struct CharacterPattern {
    /// No character has these values, since only continuation bytes follow its first.
    private static let anyOne = UInt32.max, anyMany = UInt32.max - 1, mark = UInt32.max - 2

    private var pattern: [UInt32] = []
    private var candidate: [UInt32] = []
    private var row: [Int] = []

    /// - Parameter isWildcard: whether `?`, `*` and the backslash that escapes them are special.
    init(_ text: [UInt8], isWildcard: Bool) {
        var characters: [UInt32] = []
        Self.append(text.span, to: &characters)
        var rest = characters[...]
        while let character = rest.popFirst() {
            switch isWildcard ? UInt8(exactly: character) : nil {
            case UInt8(ascii: "?"): pattern.append(Self.anyOne)
            case UInt8(ascii: "*"): pattern.append(Self.anyMany)
            case UInt8(ascii: "\\"): pattern.append(rest.popFirst() ?? character)
            default: pattern.append(character)
            }
        }
    }

    /// Packs the bytes of each character into one number.
    private static func append(_ text: Span<UInt8>, to characters: inout [UInt32]) {
        var at = 0
        while at < text.count {
            var character = UInt32(text[at])
            let end = text[at] < 0xc0 ? at + 1 : min(at + 4, text.count)
            at += 1
            while at < end, text[at] & 0xc0 == 0x80 {
                character = character << 8 | UInt32(text[at])
                at += 1
            }
            characters.append(character)
        }
    }

    /// Whether the wildcard pattern matches the whole text. O(text × pattern), because only the last star is retried.
    mutating func matches(_ text: Span<UInt8>, _ work: inout Work) throws(SearchError) -> Bool {
        try work.charge(20 + 5 * text.count)
        candidate.removeAll(keepingCapacity: true)
        Self.append(text, to: &candidate)
        var (at, next) = (0, 0)
        var retry: (at: Int, next: Int)?
        while at < candidate.count || next < pattern.count {
            try work.charge(4)
            if next < pattern.count, pattern[next] == Self.anyMany {
                next += 1
                retry = (at + 1, next)
            } else if next < pattern.count, at < candidate.count,
                pattern[next] == candidate[at] || pattern[next] == Self.anyOne
            {
                at += 1
                next += 1
            } else if let start = retry, start.at <= candidate.count {
                (at, next) = start
                retry = (at + 1, next)
            } else {
                return false
            }
        }
        return true
    }

    /// Whether at most `distance` insertions, deletions and substitutions turn the text into the word. This is the
    /// Wagner-Fischer algorithm within Ukkonen's band, O(text × distance).
    ///
    /// - Parameter isMarked: the text counts as beginning with one more character, which no word has.
    mutating func isWithin(
        _ distance: Int, of text: Span<UInt8>, isMarked: Bool, _ work: inout Work
    )
        throws(SearchError) -> Bool
    {
        let count = pattern.count
        guard count > 0, !text.isEmpty, text.count + 1 >= count - distance,
            text.count <= 4 * (count + distance)
        else { return false }
        try work.charge(20 + 6 * text.count)
        candidate.removeAll(keepingCapacity: true)
        if isMarked { candidate.append(Self.mark) }
        Self.append(text, to: &candidate)
        guard abs(candidate.count - count) <= distance else { return false }
        row.removeAll(keepingCapacity: true)
        row += 0...count
        for line in 1...candidate.count {
            try work.charge(6 * distance + 6)
            let first = max(1, line - distance)
            var diagonal = exchange(&row[first - 1], with: min(line, distance + 1))
            var least = row[first - 1]
            for column in first...min(count, line + distance) {
                let substituted = diagonal + (candidate[line - 1] == pattern[column - 1] ? 0 : 1)
                diagonal = row[column]
                row[column] = min(substituted, diagonal + 1, row[column - 1] + 1)
                least = min(least, row[column])
            }
            guard least <= distance else { return false }
        }
        return row[count] <= distance
    }
}
