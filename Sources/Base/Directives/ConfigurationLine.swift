internal import Bytes
internal import Settings

/// The words of one line of a configuration file.
///
/// As in redis.conf, only a whole line can be a comment. A comment after a value is refused rather than dropped, because `#`
/// may also begin a password or a key prefix, and either guess could lose data.
struct ConfigurationLine {
    private static let bytesMax = 64 << 10
    private static let misplacedComment = ValueError(
        "a comment needs a line of its own. If this is part of a value, put the value in quotes")

    /// The name and the values; empty for a comment or a blank line.
    let words: [[UInt8]]
    private let bytes: [UInt8]

    init(_ bytes: [UInt8]) throws(ValueError) {
        self.bytes = bytes
        let content = bytes.drop(while: QuotedWords.isSpace)
        // Otherwise a file with such line ends would be a single comment.
        guard content.drop(while: { $0 != 0x0D }).allSatisfy(QuotedWords.isSpace) else {
            throw ValueError("lines must end with LF or CR LF, not with CR alone: convert the file")
        }
        guard let first = content.first, first != UInt8(ascii: "#") else {
            words = []
            return
        }
        guard bytes.count <= Self.bytesMax else { throw ValueError("the line is too long") }
        // Reading the file has replaced invalid bytes by this character.
        guard !String(decoding: bytes, as: UTF8.self).unicodeScalars.contains("\u{FFFD}") else {
            throw ValueError("the line is not UTF-8: save the file as UTF-8")
        }
        guard let words = Self.split(bytes) else {
            let hasComment = Self.commentStart(in: bytes) != nil
            throw hasComment ? Self.misplacedComment : ValueError("unbalanced quotes")
        }
        self.words = words
    }

    /// The lines of a file, without its byte order mark.
    static func all(in text: String) -> [[UInt8]] {
        let mark = "\u{FEFF}".utf8
        // Split by bytes, because Swift treats "\r\n" as one Character.
        return text.utf8.dropFirst(text.utf8.starts(with: mark) ? mark.count : 0)
            .split(separator: 0x0A, omittingEmptySubsequences: false).map(Array.init)
    }

    /// Whether a value must be quoted so as not to look like a comment.
    static func resemblesComment(_ word: [UInt8]) -> Bool {
        let line = [UInt8(ascii: " ")] + word
        return line.indices.contains { hasMarker(at: $0, in: line) }
    }

    /// Throws if the values seem to include a comment. A lone value, as in `requirepass #secret`, is none, unless it begins
    /// a list.
    func refuseComment(inList isList: Bool) throws(ValueError) {
        guard let start = Self.commentStart(in: bytes) else { return }
        if words.count > 2 || isList && QuotedWords.isSpace(bytes[start - 1]) {
            throw Self.misplacedComment
        }
    }

    /// The position of the first comment marker outside quotes.
    private static func commentStart(in line: [UInt8]) -> Int? {
        line.indices.first { hasMarker(at: $0, in: line) && split(Array(line[..<$0])) != nil }
    }

    /// A marker is `#` anywhere, or `;` or `//` at the beginning of a word.
    private static func hasMarker(at index: Int, in line: [UInt8]) -> Bool {
        guard index > 0 else { return false }
        let rest = line[index...]
        return rest.starts(with: "#".utf8)
            || QuotedWords.isSpace(line[index - 1])
                && (rest.starts(with: ";".utf8) || rest.starts(with: "//".utf8))
    }

    /// Nil if the quotes are unbalanced.
    private static func split(_ line: [UInt8]) -> [[UInt8]]? {
        var words: [[UInt8]] = []
        var splitter = QuotedWords(line.span)
        while true {
            var word = ByteBuffer()
            switch splitter.next(into: &word) {
            case .end: return words
            case .unbalancedQuotes: return nil
            case .word: words.append(word.copyBytes())
            }
        }
    }
}
