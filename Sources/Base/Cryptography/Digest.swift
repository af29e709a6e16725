internal import Bytes
internal import COpenSSL

/// SHA-256 and HMAC-SHA-256, from OpenSSL. Results have 32 bytes.
public enum Digest {
    public static let byteCount = 32

    public static func sha256(_ message: [UInt8]) -> [UInt8] { sha256(of: message.span) }

    /// Computes the SHA-256 digest without copying the message, which may be a mapped file.
    public static func sha256(of message: Span<UInt8>) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: byteCount)
        let status = unsafe message.withUnsafeBytes {
            unsafe EVP_Digest($0.baseAddress, $0.count, &digest, nil, EVP_sha256(), nil)
        }
        invariant(status == 1, "OpenSSL has no SHA-256")
        return digest
    }

    /// Derives an independent key for one purpose from a uniformly random `key`: HMAC of the purpose and the salt, as in
    /// the expand step of HKDF (RFC 5869).
    public static func derive(_ purpose: String, from key: [UInt8], salt: [UInt8] = []) -> [UInt8] {
        let message = Array(purpose.utf8) + [0] + salt
        var digest = [UInt8](repeating: 0, count: byteCount)
        let isDone =
            unsafe HMAC(EVP_sha256(), key, Int32(key.count), message, message.count, &digest, nil)
            != nil
        invariant(isDone, "OpenSSL has no HMAC")
        return digest
    }

    /// Compares in a time that depends only on the lengths.
    public static func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        guard left.count == right.count else { return false }
        return unsafe CRYPTO_memcmp(left, right, left.count) == 0
    }
}

extension [UInt8] {
    /// Two lower-case digits for each byte.
    public var hexadecimal: String {
        let digits = [UInt8]("0123456789abcdef".utf8)
        return String(
            decoding: flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    /// Nil unless the text has an even number of hexadecimal digits, and nothing else.
    public init?(hexadecimal text: some StringProtocol) {
        let digits = text.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
        guard digits.count == text.utf8.count, digits.count.isMultiple(of: 2) else { return nil }
        self = stride(from: 0, to: digits.count, by: 2).map {
            UInt8(digits[$0] << 4 | digits[$0 + 1])
        }
    }
}
