internal import Bytes
internal import RESP

/// The position in the text of a query or an expression, and its smallest elements.
public struct QueryScanner {
    public let text: [UInt8]
    /// Nil in dialect 1, where `$` is no special character.
    private let parameters: [[UInt8]: [UInt8]]?
    public var at = 0

    public init(_ text: [UInt8], parameters: [[UInt8]: [UInt8]]?) {
        self.text = text
        self.parameters = parameters
    }

    public var isAtEnd: Bool { at >= text.count }
    var isAtWord: Bool {
        !isAtEnd && (Tokenizer.isPartOfWord(text[at]) || Tokenizer.isEscape(at: at, in: text.span))
    }

    public var syntaxError: SearchError {
        let near = Array(text[min(at, text.count)...].prefix(20))
        let hint =
            parameters == nil && text.contains { "$=".utf8.contains($0) } ? "; try DIALECT 2" : ""
        return SearchError(reply: "Syntax error at offset \(at) near \(near.excerpt)\(hint)")
    }

    /// Whether the next byte is one of these.
    public func isAt(anyOf characters: String) -> Bool {
        !isAtEnd && characters.utf8.contains(text[at])
    }

    public func isAt(_ literal: String) -> Bool { text[at...].starts(with: literal.utf8) }

    /// Moves past the literal if it comes next, without any blank before it.
    mutating func takeAdjacent(_ literal: String) -> Bool {
        guard isAt(literal) else { return false }
        at += literal.utf8.count
        return true
    }

    /// Skips any blanks, and then moves past the literal if it comes next.
    public mutating func take(_ literal: String) -> Bool {
        skipBlanks()
        return takeAdjacent(literal)
    }

    public mutating func expect(_ literal: String) throws(SearchError) {
        guard take(literal) else { throw syntaxError }
    }

    public mutating func skipBlanks() {
        while !isAtEnd, Tokenizer.isBlank(text[at]) { at += 1 }
    }

    /// Skips blanks, and the punctuation that means nothing between words.
    mutating func skipSeparators() {
        while !isAtEnd, !isAtWord, !isAt(anyOf: "()|-~@\"{}[]:;$%*"), !isAt("=>"), !isAtQuote,
            numberEnd == nil
        {
            at += 1
        }
    }

    /// Whether a quoted text begins here. Single quotes need dialect 2, and an apostrophe within or behind a word is none.
    var isAtQuote: Bool {
        guard parameters != nil, isAt("'") else { return isAt("\"") }
        return (at == 0 || !Tokenizer.isPartOfWord(text[at - 1])) && closingQuote != nil
    }

    var isAtWildcard: Bool { parameters != nil && isAt("w'") }

    /// The end of the number that begins here; nil if none does, or if a longer word does.
    ///
    /// As in Redis, a number is one word with its sign and its fraction, although documents are divided at both.
    var numberEnd: Int? {
        var rest = self
        func digits() -> Bool {
            let start = rest.at
            while rest.isAt(anyOf: "0123456789") { rest.at += 1 }
            return rest.at > start
        }
        let signs = parameters == nil ? "-" : "-+"
        if rest.isAt(anyOf: signs) { rest.at += 1 }
        guard digits() else { return nil }
        var end = rest.at
        if rest.takeAdjacent("."), digits() { end = rest.at }
        rest.at = end
        if rest.takeAdjacent("e") || rest.takeAdjacent("E") {
            if rest.isAt(anyOf: signs) { rest.at += 1 }
            if digits() { end = rest.at }
        }
        return end >= wordEnd ? end : nil
    }

    private var wordEnd: Int {
        var end = at
        Tokenizer.skipWord(in: text.span, &end)
        return end
    }

    /// Whether a word or a number begins here.
    var isAtTerm: Bool { isAtWord || numberEnd != nil }

    /// Whether the word or number that begins here is followed by `*`.
    var isAtPrefix: Bool { text[(numberEnd ?? wordEnd)...].first == UInt8(ascii: "*") }

    /// A word or a number, in its own case and without escapes.
    mutating func term() -> [UInt8] {
        let start = at
        at = numberEnd ?? wordEnd
        return Self.unescaped(Array(text[start..<at]))
    }

    private var closingQuote: Int? {
        var end = at + 1
        while end < text.count, text[end] != text[at] {
            end += text[end] == UInt8(ascii: "\\") ? 2 : 1
        }
        return end < text.count ? end : nil
    }

    /// The text between quotes, with its escapes.
    public mutating func quoted() throws(SearchError) -> [UInt8] {
        guard let end = closingQuote else { throw syntaxError }
        defer { at = end + 1 }
        return Array(text[at + 1..<end])
    }

    /// The name of a field or parameter: a word, in its own case.
    public mutating func name() throws(SearchError) -> [UInt8] {
        let start = at
        while isAtWord { at += text[at] == UInt8(ascii: "\\") ? 2 : 1 }
        guard at > start else { throw syntaxError }
        return Self.unescaped(Array(text[start..<at]))
    }

    /// The text without the backslashes that escape punctuation.
    public static func unescaped(_ text: [UInt8]) -> [UInt8] {
        var (plain, at) = ([UInt8](), 0)
        while at < text.count {
            if Tokenizer.isEscape(at: at, in: text.span) { at += 1 }
            plain.append(text[at])
            at += 1
        }
        return plain
    }

    /// The value of `$name`, if that comes next.
    public mutating func parameter() throws(SearchError) -> [UInt8]? {
        guard let parameters, takeAdjacent("$") else { return nil }
        let name = try name()
        guard let value = parameters[name] else {
            throw SearchError("No such parameter `\(name.excerpt)`")
        }
        expandedBytes += value.count
        guard expandedBytes <= 4 * SearchLimits.queryBytesMax else { throw .tooMuchWork }
        return value
    }

    /// One parameter can be used many times.
    private var expandedBytes = 0

    /// An argument within brackets or braces: a parameter's value, or the bytes up to a blank or delimiter.
    mutating func argument() throws(SearchError) -> [UInt8] {
        while isAt(anyOf: " ,\t\r\n") { at += 1 }
        if let value = try parameter() { return value }
        let start = at
        while !isAtEnd, !isAt(anyOf: " ,\t\r\n]})|;") {
            at += Tokenizer.isEscape(at: at, in: text.span) ? 2 : 1
        }
        guard at > start else { throw syntaxError }
        return Self.unescaped(Array(text[start..<at]))
    }

    /// An argument that is a number other than NaN.
    mutating func number() throws(SearchError) -> Double {
        skipBlanks()
        let isNegated = isAt("-$") && takeAdjacent("-")
        let start = at
        let argument = try argument()
        guard let number = FloatText.parse(argument.span), !number.isNaN else {
            at = start
            throw syntaxError
        }
        return isNegated ? -number : number
    }
}
