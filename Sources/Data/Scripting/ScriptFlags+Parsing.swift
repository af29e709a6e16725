internal import Bytes
internal import Commands

extension ScriptFlags {
    /// The flag with this name.
    static func named(_ name: String) -> ScriptFlags? {
        names.firstIndex { $0.description == name }.map { ScriptFlags(rawValue: 1 << UInt8($0)) }
    }

    /// Reads the first line of a script if it begins with `#!`.
    ///
    /// - Returns: the flags, and where the code begins: at the line's end, so that line numbers stay
    ///   right.
    static func parse(_ script: Span<UInt8>) throws(ScriptProblem) -> (ScriptFlags, Int) {
        guard script.count >= 2, script[0] == UInt8(ascii: "#"), script[1] == UInt8(ascii: "!")
        else { return (.compatible, 0) }
        let end = firstLineEnd(script)
        guard end < script.count else { throw ScriptProblem(text: "ERR Invalid script shebang") }
        var flags: ScriptFlags = []
        let words = splitWords(script.extracting(0..<end))
        guard let words, let engine = words.first else {
            throw ScriptProblem(text: "ERR Invalid engine in script shebang")
        }
        guard engine == "#!lua" else {
            throw ScriptProblem(text: "ERR Unexpected engine in script shebang: \(engine)")
        }
        for option in words.dropFirst() {
            guard option.hasPrefix("flags=") else {
                throw ScriptProblem(text: "ERR Unknown lua shebang option: \(option)")
            }
            let list = option.dropFirst(6)
            guard !list.isEmpty else { continue }
            for name in list.split(separator: ",", omittingEmptySubsequences: false) {
                guard let flag = named(String(name)) else {
                    throw ScriptProblem(text: "ERR Unexpected flag in script shebang: \(name)")
                }
                flags.insert(flag)
            }
        }
        return (flags, end)
    }

    /// The position of the first line feed, or the length if there is none.
    static func firstLineEnd(_ code: Span<UInt8>) -> Int {
        code.indices.first { code[$0] == 0x0A } ?? code.count
    }

    /// The words of a line; nil if a quote is not closed, or the line is unreasonably long.
    static func splitWords(_ line: Span<UInt8>) -> [String]? {
        guard line.count <= 16 << 10 else { return nil }
        var words: [String] = []
        var rest = QuotedWords(line)
        while true {
            var word = ByteBuffer()
            switch rest.next(into: &word) {
            case .word: words.append(word.readable.text)
            case .end: return words
            case .unbalancedQuotes: return nil
            }
        }
    }
}
