internal import Bytes

/// The numbers of one field in a segment, for range queries: a sorted run, and a short unsorted tail.
struct NumberColumn {
    private struct Entry {
        let value: Double
        let document: UInt16
    }

    private var entries: [Entry] = []
    private var sortedCount = 0

    var count: Int { entries.count }
    var heapBytes: Int { entries.heapBytes }

    /// - Parameter value: not NaN.
    mutating func append(_ value: Double, of document: Int) {
        entries.appendModestly(Entry(value: value, document: UInt16(document)))
        if entries.count - sortedCount > 64 + sortedCount / 16 { mergeTail() }
    }

    /// Adds the entries of another column, under the new numbers of their documents. Those with -1 are left out.
    mutating func append(_ other: NumberColumn, renumbered numbers: [Int]) {
        for entry in other.entries where numbers[Int(entry.document)] >= 0 {
            entries.appendModestly(
                Entry(value: entry.value, document: UInt16(numbers[Int(entry.document)])))
        }
        mergeTail()
    }

    /// Calls `body` with each value in the range, and its document. Returns how many entries it has looked at.
    @inline(__always)
    func forEach(from low: Double, through high: Double, _ body: (Double, Int) -> Void) -> Int {
        let start = (0..<sortedCount).partitionPoint { entries[$0].value >= low }
        let end = (start..<sortedCount).partitionPoint { entries[$0].value > high }
        for entry in entries[start..<end] { body(entry.value, Int(entry.document)) }
        for entry in entries[sortedCount...] where low <= entry.value && entry.value <= high {
            body(entry.value, Int(entry.document))
        }
        return end - start + entries.count - sortedCount
    }

    private mutating func mergeTail() {
        let tail = entries[sortedCount...].sorted { $0.value < $1.value }
        var end = entries.count
        for entry in tail.reversed() {
            while sortedCount > 0, entries[sortedCount - 1].value > entry.value {
                sortedCount -= 1
                end -= 1
                entries[end] = entries[sortedCount]
            }
            end -= 1
            entries[end] = entry
        }
        sortedCount = entries.count
    }
}
