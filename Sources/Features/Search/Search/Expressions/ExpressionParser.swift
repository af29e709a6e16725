/// Parses an expression by precedence climbing.
public struct ExpressionParser {
    /// Operands and operators in one expression. This also bounds the recursion that evaluates it.
    private static let sizeMax = 512

    private var scanner: QueryScanner
    private var size = 0

    /// - Parameter columns: resolves the properties that the expression names.
    public static func parse(
        _ text: [UInt8], parameters: [[UInt8]: [UInt8]], _ columns: inout Columns
    )
        throws(SearchError) -> Expression
    {
        var parser = ExpressionParser(scanner: QueryScanner(text, parameters: parameters))
        let expression = try parser.expression(above: 0, &columns)
        parser.scanner.skipBlanks()
        guard parser.scanner.isAtEnd else { throw parser.scanner.syntaxError }
        return expression
    }

    private mutating func expression(above precedence: Int, _ columns: inout Columns)
        throws(SearchError) -> Expression
    {
        var left = try operand(&columns)
        while true {
            scanner.skipBlanks()
            guard
                let sign = Expression.Operator.allCases.first(where: { scanner.isAt($0.rawValue) }),
                sign.precedence > precedence
            else { return left }
            try scanner.expect(sign.rawValue)
            // A power groups to the right.
            let right = try expression(above: sign.precedence - (sign == .power ? 1 : 0), &columns)
            left = .binary(sign, left, right)
        }
    }

    private mutating func operand(_ columns: inout Columns) throws(SearchError) -> Expression {
        size += 1
        guard size <= Self.sizeMax else { throw SearchError("The expression is too large") }
        if scanner.take("(") {
            let inner = try expression(above: 0, &columns)
            try scanner.expect(")")
            return inner
        }
        // As in Redis, `!a < b` negates the comparison.
        if scanner.take("!") {
            return .not(try expression(above: Expression.Operator.and.precedence, &columns))
        }
        if scanner.take("-") {
            return .binary(.minus, .constant(.number(0)), try operand(&columns))
        }
        if scanner.take("+") { return try operand(&columns) }
        if scanner.take("@") { return .column(try columns.reading(try scanner.name())) }
        if let value = try scanner.parameter() { return .constant(.text(value)) }
        if scanner.isAt(anyOf: "\"'") {
            return .constant(.text(QueryScanner.unescaped(try scanner.quoted())))
        }
        if scanner.isAt(anyOf: "0123456789.") { return .constant(.number(try number())) }
        let name = try scanner.name()
        guard scanner.take("(") else {
            if name.keyword == "NULL" { return .constant(.null) }
            guard name.keyword == "INF" else {
                throw SearchError("Unknown symbol '\(name.excerpt)'")
            }
            return .constant(.number(.infinity))
        }
        return try call(name, &columns)
    }

    private mutating func number() throws(SearchError) -> Double {
        let start = scanner.at
        while scanner.isAt(anyOf: "0123456789.eE") {
            let isExponent = scanner.isAt(anyOf: "eE")
            scanner.at += 1
            if isExponent, scanner.isAt(anyOf: "+-") { scanner.at += 1 }
        }
        guard let number = Value.text(Array(scanner.text[start..<scanner.at])).number else {
            throw scanner.syntaxError
        }
        return number
    }

    private mutating func call(_ name: [UInt8], _ columns: inout Columns) throws(SearchError)
        -> Expression
    {
        guard let function = Function(rawValue: name.keyword.lowercased()) else {
            throw .unsupported("The function \(name.excerpt)")
        }
        var operands: [Expression] = []
        repeat { operands.append(try expression(above: 0, &columns)) } while scanner.take(",")
        try scanner.expect(")")
        guard function.arity.contains(operands.count) else {
            throw SearchError("Wrong number of arguments for function '\(function.rawValue)'")
        }
        return .call(function, operands)
    }
}
