/// The frame of Redis's `HYLL` strings.
public enum HyperLogLogFormat {
    public static let headerBytes = 16
    /// Six bits for each of 16384 registers.
    public static let denseBytes = headerBytes + 16384 * 6 / 8

    /// Whether a string has the right header and length. Its runs are not checked.
    public static func isValid(_ string: Span<UInt8>) -> Bool {
        guard string.count >= headerBytes, string[0] == UInt8(ascii: "H"),
            string[1] == UInt8(ascii: "Y"), string[2] == UInt8(ascii: "L"),
            string[3] == UInt8(ascii: "L")
        else { return false }
        return string[4] == 1 || string[4] == 0 && string.count == denseBytes
    }
}
