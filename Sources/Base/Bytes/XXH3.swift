internal import CSkein

/// The fast hash by which Redis compares long strings.
public enum XXH3 {
    public static func hash(_ bytes: Span<UInt8>) -> UInt64 {
        unsafe bytes.withUnsafeBufferPointer { unsafe skein_xxh3($0.baseAddress, $0.count) }
    }
}
