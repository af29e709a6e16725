/// Leads from a value to any number of values.
enum PathStep {
    /// A range of `JSONPath.names`.
    case name(Range<Int>)
    case index(Int)
    case slice(start: Int, end: Int, stride: Int)
    case wildcard
    /// The value and everything in it, in preorder. Another step always follows.
    case descendants
    case union([PathStep])
    indirect case filter(PathCondition)
}

/// The expression of a filter. Chains of `&&` and `||` are flat, so that they need no stack.
enum PathCondition {
    enum Operator {
        case equal, notEqual, less, lessOrEqual, greater, greaterOrEqual, matches
    }

    case anyOf([PathCondition])
    case allOf([PathCondition])
    indirect case not(PathCondition)
    case exists(PathOperand)
    case comparison(PathOperand, Operator, PathOperand)
}

enum PathOperand {
    /// A path from `@`.
    case relative([PathStep])
    /// A path from `$`.
    case absolute([PathStep])
    case literal(PathLiteral)
}

/// Owns the bytes of a constant, so that it can be compared like a value in a document.
final class PathLiteral {
    let node: JSONNode
    private let builder: JSONBuilder

    init(_ builder: consuming JSONBuilder) {
        node = builder.root
        self.builder = builder
    }
}
