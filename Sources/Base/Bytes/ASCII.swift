/// `byte` in lower case if it is an ASCII letter, otherwise unchanged.
@inlinable
@inline(__always)
public func asciiLowercase(_ byte: UInt8) -> UInt8 {
    byte &- 0x41 < 26 ? byte | 0x20 : byte
}

extension StringProtocol {
    /// The text with its ASCII letters in lower case, for comparing input with keywords. `lowercased()` would also turn
    /// the Kelvin sign into `k`.
    @inlinable
    public func asciiLowercased() -> String {
        String(decoding: utf8.map(asciiLowercase), as: UTF8.self)
    }
}
