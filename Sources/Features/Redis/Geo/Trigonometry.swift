internal import RESP

/// Trigonometric functions, equal on every node: a logged command may store what they return, and
/// the C library's results depend on its version and on the CPU.
///
/// The series are summed with more precision than the result has, so it is nearly always the double
/// next to the exact value, as the C library's is.
enum Trigonometry {
    /// The sine of an angle between -2 pi and 2 pi.
    static func sin(_ angle: Double) -> Double { Double(turned(angle, by: 0)) }

    /// The cosine of an angle between -2 pi and 2 pi.
    static func cos(_ angle: Double) -> Double { Double(turned(angle, by: 1)) }

    /// The arcsine of a number from 0 to 1.
    static func asin(_ sine: Double) -> Double {
        let sine = LongDouble(sine)
        guard sine > 0.5 else { return Double(smallArcsine(sine)) }
        return Double(halfPi - 2 * smallArcsine(((1 - sine) / 2).squareRoot()) + halfPiRest)
    }

    /// The angle of a finite vector, from -pi to pi; 0 if it has no length.
    static func atan2(_ y: Double, _ x: Double) -> Double {
        let (run, rise) = (LongDouble(x.magnitude), LongDouble(y.magnitude))
        guard max(run, rise) > 0 else { return 0 }
        // The angle to the nearer axis, from the sine of its half.
        let tangent = min(run, rise) / max(run, rise)
        let secant = (1 + tangent * tangent).squareRoot()
        var angle = 2 * smallArcsine(tangent / (2 * secant * (secant + 1)).squareRoot())
        if rise > run { angle = halfPi - angle }
        if x < 0 { angle = 2 * halfPi - angle }
        return Double(y < 0 ? -angle : angle)
    }

    private static var halfPi: LongDouble { 1.57079632679489661923132169163975 }
    /// What rounding has removed from `halfPi`.
    #if arch(x86_64)
    private static var halfPiRest: LongDouble { -2.50827880633416601178e-20 }
    #else
    private static var halfPiRest: LongDouble { 6.12323399573676588613e-17 }
    #endif

    /// The sine of an angle plus one quarter turn or none.
    private static func turned(_ angle: Double, by quarters: Int) -> LongDouble {
        // Usual angles need no reduction, which takes as long as the series.
        if angle.magnitude < 0.785 {
            return quarters == 0 ? smallSine(LongDouble(angle)) : smallCosine(LongDouble(angle))
        }
        let turns = (LongDouble(angle) / halfPi).rounded()
        let rest = LongDouble(angle) - turns * halfPi - turns * halfPiRest
        let quarter = Int(turns) + quarters
        let value = quarter & 1 == 0 ? smallSine(rest) : smallCosine(rest)
        return quarter & 2 == 0 ? value : -value
    }

    // The Taylor series, for angles up to pi / 4: each term is the one before times -x^2 / (n (n + 1)).

    private static let sineFactors = InlineArray<10, LongDouble> {
        1 / LongDouble((2 * $0 + 2) * (2 * $0 + 3))
    }
    private static let cosineFactors = InlineArray<10, LongDouble> {
        1 / LongDouble((2 * $0 + 1) * (2 * $0 + 2))
    }

    private static func smallSine(_ x: LongDouble) -> LongDouble { x * sum(x * x, sineFactors) }

    private static func smallCosine(_ x: LongDouble) -> LongDouble { sum(x * x, cosineFactors) }

    private static func sum(
        _ square: LongDouble, _ factors: borrowing InlineArray<10, LongDouble>
    ) -> LongDouble {
        var sum: LongDouble = 1
        for i in stride(from: 9, through: 0, by: -1) { sum = 1 - square * factors[i] * sum }
        return sum
    }

    /// The arcsine of a number up to 0.5: the start of its series, then Newton's method.
    private static func smallArcsine(_ sine: LongDouble) -> LongDouble {
        let square = sine * sine
        var angle: LongDouble = 5 / 112
        angle = 3 / 40 + square * angle
        angle = 1 / 6 + square * angle
        angle = sine + sine * square * angle
        while true {
            let change = (sine - smallSine(angle)) / smallCosine(angle)
            angle += change
            // The error that remains is less than the square of the change.
            if change.magnitude < 1e-10 { return angle }
        }
    }
}
