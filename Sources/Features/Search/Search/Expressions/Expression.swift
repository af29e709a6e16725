internal import CSearch

/// An expression of `APPLY` or `FILTER`, or the `FILTER` of an index.
public indirect enum Expression {
    public enum Operator: String, CaseIterable {
        // Longer signs first, for the parser.
        case or = "||"
        case and = "&&"
        case equal = "=="
        case unequal = "!="
        case atMost = "<="
        case atLeast = ">="
        case less = "<"
        case greater = ">"
        case plus = "+"
        case minus = "-"
        case times = "*"
        case divided = "/"
        case remainder = "%"
        case power = "^"

        var precedence: Int {
            switch self {
            case .or: 1
            case .and: 2
            case .equal, .unequal, .atMost, .atLeast, .less, .greater: 3
            case .plus, .minus: 4
            case .times, .divided, .remainder: 5
            case .power: 6
            }
        }
    }

    case constant(Value)
    /// A position in the row.
    case column(Int)
    case not(Expression)
    case binary(Operator, Expression, Expression)
    case call(Function, [Expression])

    /// Whether every version of the C library and of Unicode gives the same result, as applying the log requires.
    var isPortable: Bool {
        switch self {
        case .constant, .column: true
        case .not(let operand): operand.isPortable
        case .binary(let sign, let left, let right):
            sign != .power && left.isPortable && right.isPortable
        case .call(let function, let operands):
            function.isPortable && operands.allSatisfy(\.isPortable)
        }
    }

    /// - Parameter isStrict: whether a missing value outside `exists` is an error, as it is in Redis. If not, an operation on it
    ///   has no value either, and it equals only null.
    public func evaluate(_ values: [Value], isStrict: Bool = false, _ work: inout Work)
        throws(SearchError) -> Value
    {
        try work.charge(30)
        switch self {
        case .constant(let value): return value
        case .column(let at):
            if isStrict, values[at].isMissing { throw SearchError("A property has no value") }
            return values[at]
        case .not(let operand):
            return Value(try !operand.evaluate(values, isStrict: isStrict, &work).isTrue)
        case .binary(let sign, let left, let right):
            let first = try left.evaluate(values, isStrict: isStrict, &work).plain
            if sign == .or && first.isTrue || sign == .and && !first.isTrue {
                return Value(first.isTrue)
            }
            let second = try right.evaluate(values, isStrict: isStrict, &work).plain
            // A text may have to be parsed as a number.
            try work.charge(2 * (first.byteCount + second.byteCount))
            return try sign.apply(first, second)
        case .call(let function, let operands):
            var arguments: [Value] = []
            for operand in operands {
                arguments.append(
                    try operand.evaluate(values, isStrict: isStrict && function != .exists, &work)
                        .plain)
                try work.charge(4 * arguments[arguments.count - 1].byteCount)
            }
            let result = try function.apply(arguments, &work)
            try work.charge(result.byteCount)
            return result
        }
    }
}

extension Expression.Operator {
    fileprivate func apply(_ left: Value, _ right: Value) throws(SearchError) -> Value {
        if self == .or || self == .and { return Value(right.isTrue) }
        guard precedence > 3 else { return Value(try holds(left, right)) }
        if left.isMissing || right.isMissing { return .missing }
        let (a, b) = (try left.operand(), try right.operand())
        switch self {
        case .plus: return .number(a + b)
        case .minus: return .number(a - b)
        case .times: return .number(a * b)
        case .divided: return .number(a / b)
        case .remainder: return .number(a.truncatingRemainder(dividingBy: b))
        default: return .number(skein_pow(a, b))
        }
    }

    /// A text is compared with a number as a number. Null is less than any other value.
    private func holds(_ left: Value, _ right: Value) throws(SearchError) -> Bool {
        if left.isMissing || right.isMissing {
            return self == (left.isNull == right.isNull ? .equal : .unequal)
        }
        var order = left.compare(to: right)
        if left.isNumber != right.isNumber, !left.isNull, !right.isNull {
            guard
                left.numberOrZero != nil && right.numberOrZero != nil
                    || self != .equal && self != .unequal
            else { return self == .unequal }
            order = Value.number(try left.operand()).compare(to: .number(try right.operand()))
        }
        switch self {
        case .equal: return order == 0
        case .unequal: return order != 0
        case .atMost: return order <= 0
        case .atLeast: return order >= 0
        case .less: return order < 0
        default: return order > 0
        }
    }
}

extension Value {
    init(_ truth: Bool) { self = .number(truth ? 1 : 0) }

    /// Whether `FILTER` keeps a row with this result.
    public var isTrue: Bool {
        switch self {
        case .missing, .null: false
        case .number(let number), .numeral(let number, _): number != 0
        case .text(let text): !text.isEmpty
        case .list(let values): !values.isEmpty
        case .matches(let first, _): first.isTrue
        }
    }

    fileprivate var isNumber: Bool {
        switch self {
        case .number, .numeral: true
        default: false
        }
    }

    /// Like `number`, but the empty text is 0, as in Redis.
    var numberOrZero: Double? { if case .text([]) = self { 0 } else { number } }

    /// The number for arithmetic.
    func operand() throws(SearchError) -> Double {
        guard let number = numberOrZero else {
            throw SearchError(
                "Could not convert '\(text?.excerpt ?? (isNull ? "NULL" : "a list"))' to a number")
        }
        return number
    }
}
