/// The type of a JSON value, with the three representations of numbers.
public enum JSONKind: UInt8, Sendable {
    case null, boolean, integer
    /// An integer above `Int64.max`.
    case unsigned
    case double, string, array, object
}

/// The limits of a JSON value. Whoever builds or edits one checks them first.
public enum JSONLimits {
    /// The most containers inside each other: `1` has depth 0, and `[]` has depth 1.
    public static var depthMax: Int { 128 }
    /// The most bytes in a `JSONBuilder`.
    public static var valueBytesMax: Int { 1 << 30 }
}
