internal import Bytes
internal import CSearch

/// Divides text into words, in documents and in queries alike.
///
/// ASCII punctuation other than `_`, blanks and control characters separate words. A backslash makes the punctuation or
/// blank behind it a part of the word. Words are compared in lower case.
public enum Tokenizer {
    static let defaultStopwords = Set(
        """
        a an and are as at be but by for if in into is it no not of on or such that the their then there these they this to \
        was will with
        """.split(separator: " ").map { Array($0.utf8) })

    @inline(__always)
    static func isPartOfWord(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte >= 0x80 || byte == 0x5f
    }

    static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte &- 9 < 5 }

    /// Whether the byte at `at` is a backslash that escapes the next one.
    @inline(__always)
    static func isEscape(at: Int, in text: Span<UInt8>) -> Bool {
        text[at] == UInt8(ascii: "\\") && at + 1 < text.count
            && (!isPartOfWord(text[at + 1]) || text[at + 1] == 0x5f)
    }

    /// Moves `at` to the start of the next word. Returns false if there is none.
    @inline(__always)
    static func skipSeparators(in text: Span<UInt8>, _ at: inout Int) -> Bool {
        while at < text.count, !isPartOfWord(text[at]), !isEscape(at: at, in: text) { at += 1 }
        return at < text.count
    }

    /// Moves `at` behind the word that starts there.
    static func skipWord(in text: Span<UInt8>, _ at: inout Int) {
        while at < text.count, isPartOfWord(text[at]) || isEscape(at: at, in: text) {
            at += isPartOfWord(text[at]) ? 1 : 2
        }
    }

    /// Appends the word that starts at `at`, in lower case and without escapes, and moves `at` behind it.
    static func appendWord(in text: Span<UInt8>, _ at: inout Int, to word: inout ByteBuffer) {
        while at < text.count {
            if isEscape(at: at, in: text) {
                at += 1
            } else if !isPartOfWord(text[at]) {
                return
            }
            appendCharacter(in: text, &at, to: &word)
        }
    }

    /// The text as one word or name of a query.
    public static func escaped(_ text: [UInt8]) -> [UInt8] {
        text.flatMap { isPartOfWord($0) ? [$0] : [UInt8(ascii: "\\"), $0] }
    }

    static func appendLowercased(_ text: Span<UInt8>, to bytes: inout ByteBuffer) {
        var at = 0
        while at < text.count { appendCharacter(in: text, &at, to: &bytes) }
    }

    /// The text in lower case, by Unicode's simple mapping.
    public static func lowercased(_ text: [UInt8]) -> [UInt8] {
        var bytes = ByteBuffer()
        appendLowercased(text.span, to: &bytes)
        return bytes.copyBytes()
    }

    @inline(__always)
    private static func appendCharacter(
        in text: Span<UInt8>, _ at: inout Int, to bytes: inout ByteBuffer
    ) {
        guard text[at] >= 0x80 else {
            bytes.append(asciiLowercase(text[at]))
            return at += 1
        }
        let lower = unsafe text.extracting(droppingFirst: at).withUnsafeBufferPointer {
            unsafe skein_lowercase($0.baseAddress, $0.count)
        }
        for byte in 0..<lower.count {
            bytes.append(UInt8(truncatingIfNeeded: lower.bytes >> (8 * byte)))
        }
        at += Int(lower.consumed)
    }
}

extension Span<UInt8> {
    /// Whether `part` occurs in the bytes. O(count).
    func contains(bytes part: Span<UInt8>) -> Bool { firstOffset(of: part) != nil }

    /// Where `part` first occurs. O(count).
    func firstOffset(of part: Span<UInt8>) -> Int? {
        let offset = unsafe withUnsafeBufferPointer { text in
            unsafe part.withUnsafeBufferPointer {
                unsafe skein_find(text.baseAddress, text.count, $0.baseAddress, $0.count)
            }
        }
        return offset < 0 ? nil : offset
    }

    /// The bytes without the blanks at both ends.
    var trimmed: Span<UInt8> {
        @_lifetime(copy self)
        get {
            var (start, end) = (0, count)
            while start < end, Tokenizer.isBlank(self[start]) { start += 1 }
            while start < end, Tokenizer.isBlank(self[end - 1]) { end -= 1 }
            return extracting(start..<end)
        }
    }
}
