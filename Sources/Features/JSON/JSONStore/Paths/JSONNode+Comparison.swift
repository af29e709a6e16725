extension JSONNode {
    /// Whether both have the same content; the order of members does not matter.
    ///
    /// - Parameters:
    ///   - other: If a container, it must be in a document, where finding a member is cheap.
    ///   - strictly: Whether 1 differs from 1.0.
    ///   - budget: Is charged for the compared values and bytes.
    public func isEqual(to other: JSONNode, strictly: Bool, budget: inout PathBudget)
        throws(PathError) -> Bool
    {
        try budget.spend(1)
        if kind != other.kind, strictly || isContainer { return false }
        switch kind {
        case .array:
            var others = other.children
            for child in children {
                guard let twin = others.next(),
                    try child.value.isEqual(to: twin.value, strictly: strictly, budget: &budget)
                else { return false }
            }
            return others.next() == nil
        case .object:
            let count = other.count
            try budget.spend(searching: count)
            var unmatched = count
            for child in children {
                try budget.spend(searching: count, nameBytes: child.name.count)
                guard let twin = other.member(child.name),
                    try child.value.isEqual(to: twin.value, strictly: strictly, budget: &budget)
                else { return false }
                unmatched -= 1
            }
            return unmatched == 0
        default:
            return try order(against: other, budget: &budget) == 0
        }
    }

    /// -1, 0 or 1. Nil for containers, and for scalars of different types.
    func order(against other: JSONNode, budget: inout PathBudget) throws(PathError) -> Int? {
        switch (kind, other.kind) {
        case (.null, .null): return 0
        case (.boolean, .boolean): return Self.order(boolean ? 1 : 0, other.boolean ? 1 : 0)
        case (.integer, .integer): return Self.order(integer, other.integer)
        case (.double, .double): return Self.order(double, other.double)
        case (.string, .string):
            let left = string
            let right = other.string
            let shorter = min(left.count, right.count)
            var at = 0
            while at < shorter, left[at] == right[at] { at += 1 }
            try budget.spend(bytes: at)
            return at < shorter
                ? Self.order(left[at], right[at]) : Self.order(left.count, right.count)
        default:
            guard isNumeric, other.isNumeric else { return nil }
            if double != other.double { return Self.order(double, other.double) }
            // One is an integer, so both are whole and at most 2^64; rounding may hide a difference.
            return Self.order(wholeNumber, other.wholeNumber)
        }
    }

    private var isNumeric: Bool { kind == .integer || kind == .unsigned || kind == .double }

    private var wholeNumber: Int128 {
        switch kind {
        case .integer: Int128(integer)
        case .unsigned: Int128(unsigned)
        default: Int128(double)
        }
    }

    private static func order<Value: Comparable>(_ left: Value, _ right: Value) -> Int {
        left < right ? -1 : left == right ? 0 : 1
    }
}
