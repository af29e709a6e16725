/// The dimensions of one of a filter's bitmaps, and how full it is. Redis calls it a sub-filter.
public struct BloomLayer: Equatable, Sendable {
    public var capacity = 0
    public var errorRate = 0.0
    public var hashCount = 0
    public var bitsPerItem = 0.0
    /// Old versions of RedisBloom leave this 0 if there is an `exponent`.
    public var bitCount = 0
    /// Old versions round the number of bits up to a power of two; otherwise 0.
    public var exponent = 0
    public var byteCount = 0
    public var itemCount = 0

    /// Keeps sums and products of counts far from overflow.
    private static let itemsMax = 1 << 44
    /// For the least positive error rate.
    private static let hashesMax = 1075
    // With exactly as many digits as in RedisBloom.
    private static let ln2 = 0.693147180559945
    private static let ln2Squared = 0.480453013918201

    /// For decoders. `BloomLayout` validates what they fill in.
    public init() {}

    /// An empty layer; nil if it would be too large, or the rate is not between 0 and 1.
    init?(capacity: Int, errorRate: Double, isPowerOfTwo: Bool) {
        guard errorRate > 0, errorRate < 1, 1...Self.itemsMax ~= capacity else { return nil }
        self.capacity = capacity
        self.errorRate = errorRate
        bitsPerItem = -Logarithm.of(fraction: errorRate) / Self.ln2Squared
        hashCount = Int((Self.ln2 * bitsPerItem).rounded(.up))
        let needed = max(1, Double(capacity) * bitsPerItem)
        var bits = Int(needed)
        if isPowerOfTwo {
            exponent = needed.exponent + 1
            bits = 1 << exponent
            self.capacity += Int((Double(bits) - needed).rounded(.down) / bitsPerItem)
        }
        byteCount = (bits + 63) / 64 * 8
        bitCount = 8 * byteCount
        guard isValid else { return nil }
    }

    /// The number of bits in use.
    public var modulus: Int { exponent > 0 ? 1 << exponent : bitCount }

    var isValid: Bool {
        guard 1...BloomLayout.bytesMax ~= byteCount, 0..<40 ~= exponent,
            1...8 * byteCount ~= modulus, 0...8 * byteCount ~= bitCount,
            1...Self.itemsMax ~= capacity, 0...Self.itemsMax ~= itemCount,
            1...Self.hashesMax ~= hashCount, errorRate > 0, errorRate < 1
        else { return false }
        return (max(bitCount, modulus) + 7) / 8 == byteCount
            && Double(hashCount) == (Self.ln2 * bitsPerItem).rounded(.up)
    }
}
