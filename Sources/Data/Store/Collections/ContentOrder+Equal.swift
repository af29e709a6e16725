extension ContentOrder {
    public static func equal(_ one: Span<UInt8>, _ other: Span<UInt8>) -> Bool {
        one.count == other.count && compare(one, other) == .equal
    }
}
