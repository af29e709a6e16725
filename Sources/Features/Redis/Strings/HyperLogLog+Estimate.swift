// The estimate by Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches",
// arXiv:1702.01284. It uses only operations that IEEE 754 defines exactly, so every replica gets the
// same number.
extension HyperLogLog {
    /// The estimated number of different elements behind `registers`.
    static func estimate(_ registers: [UInt8]) -> Int64 {
        var histogram = [Int](repeating: 0, count: 64)
        for value in registers { histogram[Int(value)] += 1 }
        let count = Double(registerCount)
        var z = count * tau((count - Double(histogram[51])) / count)
        for value in stride(from: 50, through: 1, by: -1) {
            z += Double(histogram[value])
            z *= 0.5
        }
        z += count * sigma(Double(histogram[0]) / count)
        // 0.5 / ln 2
        let estimate = 0.721347520444481703680 * count * count / z
        // Registers that no element has set can make it infinite.
        return estimate < 0x1p63 ? Int64(estimate.rounded()) : .max
    }

    private static func sigma(_ share: Double) -> Double {
        guard share < 1 else { return .infinity }
        var (x, y, z) = (share, 1.0, share)
        while true {
            x *= x
            let previous = z
            z += x * y
            y += y
            if previous == z { return z }
        }
    }

    private static func tau(_ share: Double) -> Double {
        guard share > 0, share < 1 else { return 0 }
        var (x, y, z) = (share, 1.0, 1 - share)
        while true {
            x = x.squareRoot()
            let previous = z
            y *= 0.5
            z -= (1 - x) * (1 - x) * y
            if previous == z { return z / 3 }
        }
    }
}
