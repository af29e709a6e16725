/// `byte` in lower case if it is an ASCII letter, otherwise unchanged.
@inlinable
@inline(__always)
public func asciiLowercase(_ byte: UInt8) -> UInt8 {
    byte &- 0x41 < 26 ? byte | 0x20 : byte
}
