internal import CSearch
internal import Search

/// An expression of `APPLY` or `FILTER`. An operation on a missing value has none either.
indirect enum Expression {
    enum Operator: String, CaseIterable {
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
    /// A position in `Record.values`.
    case column(Int)
    case not(Expression)
    case binary(Operator, Expression, Expression)
    case call(Function, [Expression])

    func evaluate(_ values: [Value], _ work: inout Work) throws(SearchError) -> Value {
        try work.charge(30)
        switch self {
        case .constant(let value): return value
        case .column(let at): return values[at]
        case .not(let operand): return Value(try !operand.evaluate(values, &work).isTrue)
        case .binary(let sign, let left, let right):
            let first = try left.evaluate(values, &work)
            if sign == .or && first.isTrue || sign == .and && !first.isTrue {
                return Value(first.isTrue)
            }
            let second = try right.evaluate(values, &work)
            // A text may have to be parsed as a number.
            try work.charge(2 * (first.byteCount + second.byteCount))
            return try sign.apply(first, second)
        case .call(let function, let operands):
            var arguments: [Value] = []
            for operand in operands {
                arguments.append(try operand.evaluate(values, &work))
                try work.charge(4 * arguments[arguments.count - 1].byteCount)
            }
            let result = try function.apply(arguments)
            try work.charge(result.byteCount)
            return result
        }
    }
}

extension Expression.Operator {
    fileprivate func apply(_ left: Value, _ right: Value) throws(SearchError) -> Value {
        if self == .or || self == .and { return Value(right.isTrue) }
        guard precedence > 3 else { return Value(holds(left, right)) }
        guard let a = try left.operand(), let b = try right.operand() else { return .null }
        switch self {
        case .plus: return .number(a + b)
        case .minus: return .number(a - b)
        case .times: return .number(a * b)
        case .divided: return .number(a / b)
        case .remainder: return .number(a.truncatingRemainder(dividingBy: b))
        default: return .number(skein_pow(a, b))
        }
    }

    /// A text is compared with a number as a number, if it is one.
    private func holds(_ left: Value, _ right: Value) -> Bool {
        if left.isNull || right.isNull {
            return self == (left.isNull == right.isNull ? .equal : .unequal)
        }
        var order = left.compare(to: right)
        if left.isNumber != right.isNumber, let a = left.number, let b = right.number {
            order = Value.number(a).compare(to: .number(b))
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

    var isTrue: Bool {
        switch self {
        case .null: false
        case .number(let number), .numeral(let number, _): number != 0
        case .text(let text): !text.isEmpty
        case .list(let values): !values.isEmpty
        }
    }

    fileprivate var isNumber: Bool {
        switch self {
        case .number, .numeral: true
        default: false
        }
    }

    /// The number for arithmetic; nil if the value is missing.
    func operand() throws(SearchError) -> Double? {
        guard let number else {
            if isNull { return nil }
            throw SearchError("Could not convert '\(text?.excerpt ?? "a list")' to a number")
        }
        return number
    }
}
