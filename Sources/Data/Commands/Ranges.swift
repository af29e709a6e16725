/// Index ranges from clients: both ends are inclusive, and negative indices count from the end.
public enum Ranges {
    /// The range from `start` through `end` within `count` elements; nil if it is empty.
    public static func clamp(_ start: Int64, _ end: Int64, count: Int64) -> Range<Int>? {
        // Clamped, so that an index far below zero does not wrap around.
        let start = max(0, start < 0 ? start + count : start)
        let end = min(count - 1, end < 0 ? end + count : end)
        guard start <= end else { return nil }
        return Int(start)..<Int(end) + 1
    }
}
