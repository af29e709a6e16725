/// For the lists that each turn of the loop drains. They are mostly empty, and the standard methods are not free even then.
extension Array {
    /// Removes all elements, and keeps the capacity.
    @inlinable @inline(__always)
    public mutating func clear() {
        if !isEmpty { removeAll(keepingCapacity: true) }
    }

    /// Appends all elements to `target`, and then calls `clear`.
    @inlinable @inline(__always)
    public mutating func move(to target: inout Self) {
        guard !isEmpty else { return }
        target += self
        removeAll(keepingCapacity: true)
    }
}
