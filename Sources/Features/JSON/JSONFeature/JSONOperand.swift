internal import JSONStore

/// A number in JSON.NUMINCRBY and its like. Two integers give an integer; everything else gives a double.
enum JSONOperand {
    case integer(Int64)
    case double(Double)

    enum Operation {
        case add, multiply, power
    }

    /// Nil unless the node is a number.
    init?(_ node: JSONNode) {
        switch node.kind {
        case .integer: self = .integer(node.integer)
        case .unsigned, .double: self = .double(node.double)
        case .null, .boolean, .string, .array, .object: return nil
        }
    }

    var asDouble: Double {
        switch self {
        case .integer(let value): Double(value)
        case .double(let value): value
        }
    }

    func applying(_ operation: Operation, _ other: JSONOperand) throws(JSONError) -> JSONOperand {
        if case .integer(let left) = self, case .integer(let right) = other {
            let (result, overflow) =
                switch operation {
                case .add: left.addingReportingOverflow(right)
                case .multiply: left.multipliedReportingOverflow(by: right)
                case .power: Self.power(left, right)
                }
            guard !overflow else { throw .text("ERR numeric overflow") }
            return .integer(result)
        }
        let result =
            switch operation {
            case .add: asDouble + other.asDouble
            case .multiply: asDouble * other.asDouble
            case .power: Self.power(asDouble, other.asDouble)
            }
        guard result.isFinite else { throw .text("ERR result is not a number") }
        return .double(result)
    }

    private static func power(_ base: Int64, _ exponent: Int64) -> (
        partialValue: Int64, overflow: Bool
    ) {
        var result = (partialValue: Int64(1), overflow: exponent < 0)
        // Only the powers of -1, 0 and 1 survive 64 factors, and they depend on the parity alone.
        for _ in 0..<max(0, min(exponent, 64 + exponent % 2)) where !result.overflow {
            result = result.partialValue.multipliedReportingOverflow(by: base)
        }
        return result
    }

    /// Uses only operations that IEEE 754 defines exactly: the C library's `pow` may differ between replicas.
    private static func power(_ base: Double, _ exponent: Double) -> Double {
        let whole = abs(exponent).rounded(.down)
        var result = 1.0
        var factor = base
        var bits = UInt64(min(whole, 0x1p63))
        while bits > 0 {
            if bits & 1 == 1 { result *= factor }
            factor *= factor
            bits >>= 1
        }
        factor = base
        var fraction = abs(exponent) - whole
        // After 64 square roots every positive factor is within one bit of 1.
        for _ in 0..<64 where fraction > 0 {
            factor.formSquareRoot()
            guard factor > 0 else { return exponent < 0 ? 1 / factor : factor }
            fraction *= 2
            guard fraction >= 1 else { continue }
            result *= factor
            fraction -= 1
        }
        return exponent < 0 ? 1 / result : result
    }
}
