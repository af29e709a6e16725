extension Range<Int> {
    /// The first number for which `belongsAfter` is true, or `upperBound`. It must be false for all
    /// numbers before that and true for all after.
    @inlinable
    @inline(__always)
    public func partitionPoint(_ belongsAfter: (Int) -> Bool) -> Int {
        var low = lowerBound
        var high = upperBound
        while low < high {
            let middle = (low + high) / 2
            if belongsAfter(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

extension Array {
    /// The position of the first element for which `belongsAfter` is true, or `count`.
    @inlinable
    public func partitionPoint(_ belongsAfter: (Element) -> Bool) -> Int {
        (0..<count).partitionPoint { belongsAfter(self[$0]) }
    }
}
