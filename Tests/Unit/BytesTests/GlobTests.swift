import Bytes
import TestSupport
import Testing

@Suite struct `A glob pattern` {
    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    /// Results of redis-server 7.0 for `SCAN MATCH` with one such key.
    static let cases: [(pattern: String, text: String, matches: Bool)] = [
        ("*", "anything", true), ("a*", "a", true), ("a*c", "abbbc", true), ("a*c", "abbb", false),
        ("n?de", "node", true), ("n?de", "nde", false), ("lo[gt]s", "logs", true),
        ("lo[gt]s", "lobs", false), ("v[^0]x", "v1x", true), ("v[^0]x", "v0x", false),
        ("db[3-7]:", "db5:", true), ("db[7-3]:", "db5:", true), ("db[3-7]:", "db8:", false),
        ("a\\*b", "a*b", true), ("a\\*b", "axb", false), ("[\\]]", "]", true), ("[a", "a", true),
        ("[a-", "-", true), ("[]a", "a", false), ("a\\", "a\\", true), ("**a**", "bab", true),
        ("*a*b*c*", "xxaxxbxxcxx", true), ("*a*b*c*", "xxcxxbxxaxx", false), ("ab", "abc", false),
        ("abc", "ab", false), ("ab*", "ab", true), ("ab?", "ab", false), ("A*", "abc", false),
        ("[^", "x", true), ("*[0-9]", "key:12a3", true), ("*ab", "aab", true), ("**", "", false),
    ]

    @Test(arguments: cases)
    func `matches as Redis does`(_ one: (pattern: String, text: String, matches: Bool)) {
        let (pattern, text) = (Array(one.pattern.utf8), Array(one.text.utf8))
        #expect(Glob.matches(pattern.span, text.span) == one.matches)
    }

    @Test func `ignores case when asked`() {
        for (pattern, ignoresCase, matches) in [
            ("MAX[a-c]*\\X", true, true), ("MAX[a-c]*\\X", false, false), ("MAX*", false, false),
        ] {
            #expect(
                Glob.matches(
                    bytes(pattern).span, bytes("maxBcdx").span, ignoringCase: ignoresCase)
                    == matches)
        }
    }

    @Test func `ignores case within classes as Redis does`() {
        for (pattern, text, matches) in [
            ("[A-C]", "b", true), ("[a-c]", "B", true), ("[X-a]", "x", false), ("[^A]", "a", false),
            ("[\\A]", "a", false), ("[\\A]", "A", true), ("[Z-a]", "_", false),
        ] {
            #expect(
                Glob.matches(bytes(pattern).span, bytes(text).span, ignoringCase: true) == matches)
        }
    }

    /// A recursive search at every star, as in Redis.
    private func recursiveMatch(_ pattern: ArraySlice<UInt8>, _ text: ArraySlice<UInt8>) -> Bool {
        guard let first = pattern.first else { return text.isEmpty }
        if first == UInt8(ascii: "*") {
            return text.indices.contains { recursiveMatch(pattern.dropFirst(), text[$0...]) }
                || recursiveMatch(pattern.dropFirst(), text[text.endIndex...])
        }
        guard let byte = text.first else { return false }
        guard first == UInt8(ascii: "?") || first == byte else { return false }
        return recursiveMatch(pattern.dropFirst(), text.dropFirst())
    }

    @Test func `matches whatever a search through all possibilities matches`() {
        var generator = SeededGenerator(seed: 5)
        for _ in 0..<20_000 {
            let pattern = (0..<generator.below(9)).map { _ in
                Array("ab*?".utf8)[Int(generator.below(4))]
            }
            let text = (0...generator.below(10)).map { _ in
                Array("ab".utf8)[Int(generator.below(2))]
            }
            #expect(
                Glob.matches(pattern.span, text.span) == recursiveMatch(pattern[...], text[...]),
                "\(String(decoding: pattern, as: UTF8.self)) \(String(decoding: text, as: UTF8.self))"
            )
        }
    }

    /// Patterns that used to block a node, each with many long texts.
    @Test(arguments: [
        String(repeating: "a*", count: 1000) + "b",
        "*[" + String(repeating: "xyz", count: 10_000) + "]*b",
        "*" + String(repeating: "a", count: 10_000) + "b*",
        String(repeating: "[a-z]", count: 300_000),
    ])
    func `takes a limited number of steps per byte, then gives up`(_ pattern: String) {
        let text = [UInt8](repeating: UInt8(ascii: "a"), count: 20_000)
        var glob = Glob(bytes(pattern).span)
        var matched = false
        let time = processorTime {
            for _ in 0..<100 where glob.matches(text.span) { matched = true }
        }
        #expect(!matched)
        // A step takes some tens of nanoseconds in a debug build.
        #expect(time < .seconds(10))
    }

    @Test func `says that it has given up`() {
        let text = [UInt8](repeating: UInt8(ascii: "a"), count: 20_000)
        var slow = Glob(bytes("*" + String(repeating: "a", count: 10_000) + "b*").span)
        _ = slow.matches(text.span)
        #expect(slow.isGivenUp)
        let matchesAfter = slow.matches(bytes("x").span)
        #expect(!matchesAfter)
        var quick = Glob(bytes("*aaa*b").span)
        for _ in 0..<1000 { _ = quick.matches(text.span) }
        #expect(!quick.isGivenUp)
    }
}
