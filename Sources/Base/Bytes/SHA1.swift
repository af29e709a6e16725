internal import CSkein

/// A SHA-1 digest, by which clients name scripts.
public struct SHA1: Hashable, Sendable {
    /// The five words of the digest, first to last.
    private var words: InlineArray<5, UInt32>

    /// Computes the digest of `bytes`.
    public init(of bytes: Span<UInt8>) {
        words = InlineArray(repeating: 0)
        var digest = words.mutableSpan
        unsafe digest.withUnsafeMutableBufferPointer { digest in
            unsafe bytes.withUnsafeBufferPointer {
                unsafe skein_sha1($0.baseAddress, $0.count, digest.baseAddress)
            }
        }
    }

    /// Reads the 40 hexadecimal digits that a client sends, in any case; nil if they are something else.
    public init?(hex: Span<UInt8>) {
        guard hex.count == 40 else { return nil }
        words = InlineArray(repeating: 0)
        for index in 0..<40 {
            let digit: UInt8
            switch hex[index] {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): digit = hex[index] - UInt8(ascii: "0")
            case UInt8(ascii: "a")...UInt8(ascii: "f"): digit = hex[index] - UInt8(ascii: "a") + 10
            case UInt8(ascii: "A")...UInt8(ascii: "F"): digit = hex[index] - UInt8(ascii: "A") + 10
            default: return nil
            }
            words[index / 8] = words[index / 8] << 4 | UInt32(digit)
        }
    }

    /// The digest as 40 lower-case hexadecimal digits.
    public var hex: InlineArray<40, UInt8> {
        var digits = InlineArray<40, UInt8>(repeating: 0)
        for index in 0..<5 {
            var word = words[index]
            for place in 0..<8 {
                let digit = UInt8(truncatingIfNeeded: word >> 28)
                digits[8 * index + place] =
                    digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
                word <<= 4
            }
        }
        return digits
    }

    public static func == (one: SHA1, other: SHA1) -> Bool {
        for index in 0..<5 where one.words[index] != other.words[index] { return false }
        return true
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(words[0])
        hasher.combine(words[1])
    }
}
