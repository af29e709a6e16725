/// A glob pattern with Redis's syntax: `*`, `?`, `[abc]`, `[^a-z]`, and `\` before a literal.
///
/// For KEYS, SCAN MATCH, CONFIG GET and similar commands: the pattern is parsed once, then matched
/// with many texts. Redis recurses at every `*`; here a mismatch only returns to the last `*`,
/// which gives the same results. As in Redis, a class without `]` extends to the end of the
/// pattern, its ranges may be written in either direction and compare bytes as signed, and only the
/// empty pattern matches the empty text.
///
/// **The work is bounded**, because a read may have to run on every replica. Matching a class takes
/// one lookup, whatever its length. Each text may take `freeStepsPerByte` steps per byte, which
/// realistic patterns never exceed. Further steps are taken from `spareSteps`, which all texts
/// share. When those are used up the pattern matches nothing more, `isGivenUp` is true, and the
/// command replies with an error. Counting steps instead of time makes all replicas give up at the
/// same text.
public struct Glob: Sendable {
    /// Patterns with more pieces are given up at once, because their classes would take too much
    /// memory.
    static let piecesMax = 1 << 18
    private static let freeStepsPerByte = 8
    /// About 50 ms.
    private static let spareStepsMax = 1 << 24
    /// About 200 us.
    private static let spareStepsAlone = 1 << 16

    /// Matches one byte or, for `star`, any number of bytes. A piece below 256 is the byte itself.
    private typealias Piece = UInt32
    private static let anyByte: Piece = 256
    private static let star: Piece = 257
    /// Classes are numbered from here.
    private static let firstClass: Piece = 258

    private var pieces: [Piece] = []
    private var classes: [ByteSet] = []
    /// The index of the last `*`; -1 if there is none.
    private var lastStar = -1
    /// The minimum length of a matching text: the number of pieces other than `*`.
    private var shortest = 0
    private let ignoresCase: Bool
    private var spareSteps = Glob.spareStepsMax
    /// Whether the pattern took too much work; results since then are meaningless.
    public private(set) var isGivenUp = false

    public init(_ pattern: Span<UInt8>, ignoringCase: Bool = false) {
        ignoresCase = ignoringCase
        var at = 0
        while at < pattern.count {
            guard pieces.count < Self.piecesMax else {
                isGivenUp = true
                return
            }
            switch pattern[at] {
            case UInt8(ascii: "*"):
                if lastStar < 0 || lastStar != pieces.count - 1 {
                    lastStar = pieces.count
                    pieces.append(Self.star)
                }
            case UInt8(ascii: "?"):
                pieces.append(Self.anyByte)
            case UInt8(ascii: "["):
                pieces.append(Self.firstClass + Piece(classes.count))
                // The index of the class's last byte, or the end of the pattern.
                at = readClass(pattern, at + 1)
            case UInt8(ascii: "\\") where at + 1 < pattern.count:
                at += 1
                pieces.append(Piece(folded(pattern[at])))
            default:
                pieces.append(Piece(folded(pattern[at])))
            }
            at += 1
        }
        shortest = pieces.count { $0 != Self.star }
    }

    /// The bytes with which every matching text begins.
    public var prefix: [UInt8] {
        ignoresCase ? [] : pieces.prefix { $0 < 256 }.map { UInt8($0) }
    }

    /// Whether only `prefix` itself matches.
    public var isLiteral: Bool { !isGivenUp && prefix.count == pieces.count }

    /// Whether all texts that begin with `prefix` match.
    public var isPrefixPattern: Bool {
        !isGivenUp && pieces.last == Self.star && prefix.count == pieces.count - 1
    }

    public static func matches(
        _ pattern: Span<UInt8>, _ text: Span<UInt8>, ignoringCase: Bool = false
    ) -> Bool {
        var glob = Glob(pattern, ignoringCase: ignoringCase)
        return glob.matches(text)
    }

    /// Whether the pattern is a single `*`, which matches everything (even the empty text, unlike
    /// `matches`).
    public static func matchesAll(_ pattern: Span<UInt8>) -> Bool {
        pattern.count == 1 && pattern[0] == UInt8(ascii: "*")
    }

    /// Whether all of `text` matches; always false after the pattern was given up.
    public mutating func matches(_ text: Span<UInt8>) -> Bool {
        if text.count == 0 { return pieces.isEmpty && !isGivenUp }
        guard !isGivenUp, text.count >= shortest else { return false }
        let freeSteps = text.count * Self.freeStepsPerByte
        var steps = 0
        let matched = match(text, &steps, atMost: freeSteps + spareSteps)
        spareSteps -= max(0, steps - freeSteps)
        if spareSteps <= 0 { isGivenUp = true }
        return matched && !isGivenUp
    }

    /// Whether all of `text` matches, for a pattern that is kept: no text takes steps away from the
    /// next one. A text that needs too many does not match.
    public func matchesAlone(_ text: Span<UInt8>) -> Bool {
        if text.count == 0 { return pieces.isEmpty && !isGivenUp }
        guard !isGivenUp, text.count >= shortest else { return false }
        var steps = 0
        return match(
            text, &steps, atMost: text.count * Self.freeStepsPerByte + Self.spareStepsAlone)
    }

    private func match(_ text: Span<UInt8>, _ steps: inout Int, atMost limit: Int) -> Bool {
        var at = 0
        var position = 0
        /// Where to continue after a mismatch: the piece after the last `*`, and the first byte of
        /// the text that the `*` does not cover.
        var retry: (at: Int, position: Int)?
        while position < text.count {
            steps += 1
            guard steps < limit else { return false }
            if at < pieces.count, pieces[at] == Self.star {
                at += 1
                if at == pieces.count { return true }
                if at > lastStar {
                    // The rest of the pattern has a fixed length, so it must match the end of the
                    // text.
                    let end = text.count - (pieces.count - at)
                    guard end >= position else { return false }
                    position = end
                    retry = nil
                } else {
                    retry = (at, position)
                }
                continue
            }
            if at < pieces.count, matches(pieces[at], text[position]) {
                at += 1
                position += 1
                continue
            }
            guard let last = retry else { return false }
            at = last.at
            position = last.position + 1
            retry = (at, position)
        }
        // At most one `*` is left, because adjacent ones were merged.
        if at < pieces.count, pieces[at] == Self.star { at += 1 }
        return at == pieces.count
    }

    private func matches(_ piece: Piece, _ byte: UInt8) -> Bool {
        if piece < 256 { return piece == Piece(folded(byte)) }
        return piece == Self.anyByte || classes[Int(piece - Self.firstClass)].contains(byte)
    }

    private func folded(_ byte: UInt8) -> UInt8 { ignoresCase ? asciiLowercase(byte) : byte }

    /// Parses the class whose first byte after `[` is at `start`. Returns the index of its `]`, or
    /// the end of the pattern.
    private mutating func readClass(_ pattern: Span<UInt8>, _ start: Int) -> Int {
        var at = start
        let isNegated = at < pattern.count && pattern[at] == UInt8(ascii: "^")
        if isNegated { at += 1 }
        var members = ByteSet()
        while at < pattern.count, pattern[at] != UInt8(ascii: "]") {
            if pattern[at] == UInt8(ascii: "\\"), at + 1 < pattern.count {
                at += 1
                // Redis compares an escaped byte exactly, even if case is ignored.
                members.insert(pattern[at], pattern[at], ignoringCase: false)
            } else if at + 2 < pattern.count, pattern[at + 1] == UInt8(ascii: "-") {
                // Swap before folding the case, as Redis does.
                let isSwapped =
                    Int8(bitPattern: pattern[at]) > Int8(bitPattern: pattern[at + 2])
                let (low, high) = isSwapped ? (at + 2, at) : (at, at + 2)
                members.insert(
                    folded(pattern[low]), folded(pattern[high]), ignoringCase: ignoresCase)
                at += 2
            } else {
                let byte = folded(pattern[at])
                members.insert(byte, byte, ignoringCase: ignoresCase)
            }
            at += 1
        }
        if isNegated { members.invert() }
        classes.append(members)
        return at
    }
}

/// The set of bytes that a class matches, in the order of signed bytes, so that a range is a run of
/// bits.
private struct ByteSet: Sendable {
    private var words: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)

    /// The capital letters: they are in the last word, 32 bits below the small letters.
    private static let capitals: UInt64 = ((1 << 26) - 1) << 1

    func contains(_ byte: UInt8) -> Bool {
        let place = byte ^ 0x80
        let word =
            switch place >> 6 {
            case 0: words.0
            case 1: words.1
            case 2: words.2
            default: words.3
            }
        return word >> UInt64(place & 63) & 1 == 1
    }

    /// Adds the bytes from `low` to `high`; none if `low` is greater. With `ignoringCase` a capital
    /// letter is in the set exactly if its small letter is.
    mutating func insert(_ low: UInt8, _ high: UInt8, ignoringCase: Bool) {
        let (low, high) = (Int(low ^ 0x80), Int(high ^ 0x80))
        guard low <= high else { return }
        words.0 |= Self.run(low, high, 0)
        words.1 |= Self.run(low, high, 64)
        words.2 |= Self.run(low, high, 128)
        var last = Self.run(low, high, 192)
        if ignoringCase { last = last & ~Self.capitals | last >> 32 & Self.capitals }
        words.3 |= last
    }

    /// The bits from `low` to `high` that fall into the word starting at `base`.
    private static func run(_ low: Int, _ high: Int, _ base: Int) -> UInt64 {
        let (from, to) = (max(low - base, 0), min(high - base, 63))
        guard from <= to else { return 0 }
        return UInt64.max << UInt64(from) & UInt64.max >> UInt64(63 - to)
    }

    mutating func invert() { words = (~words.0, ~words.1, ~words.2, ~words.3) }
}
