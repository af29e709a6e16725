public import Bytes
internal import Store

/// A set of command numbers that fills up from below: every number below `floor`, and ranges above
/// it.
///
/// An origin numbers its commands from 1, and most are finished in that order. So the set stays
/// small however many numbers are in it: there is one range for each gap.
public struct NumberSet: Equatable {
    /// Numbers are below this, so that adding to one cannot overflow.
    public static let numberMax: UInt64 = 1 << 62

    /// The lowest number that is missing.
    public private(set) var floor: UInt64 = 1
    /// In ascending order. Invariant: the number before each range is missing.
    public private(set) var ranges: [Range<UInt64>] = []

    /// The highest number in the set; 0 if there is none.
    public var last: UInt64 { (ranges.last?.upperBound ?? floor) - 1 }

    public func contains(_ number: UInt64) -> Bool {
        if number < floor { return true }
        guard let last = ranges.last, number < last.upperBound else { return false }
        return ranges[firstRange(reaching: number + 1)].lowerBound <= number
    }

    /// The position of the first range that ends at `bound` or later.
    private func firstRange(reaching bound: UInt64) -> Int {
        ranges.partitionPoint { $0.upperBound >= bound }
    }

    public mutating func insert(_ numbers: Range<UInt64>) {
        guard numbers.upperBound > floor, !numbers.isEmpty else { return }
        if ranges.isEmpty, numbers.lowerBound <= floor {
            floor = numbers.upperBound
        } else if let last = ranges.last, last.upperBound == numbers.lowerBound {
            ranges[ranges.count - 1] = last.lowerBound..<numbers.upperBound
        } else {
            merge(numbers)
        }
    }

    public mutating func formUnion(_ other: NumberSet) {
        insert(0..<other.floor)
        for at in other.ranges.indices { insert(other.ranges[at]) }
    }

    /// Replaces all ranges that overlap or touch the new one by a single one.
    private mutating func merge(_ numbers: Range<UInt64>) {
        var (lower, upper) = (numbers.lowerBound, numbers.upperBound)
        let start = firstRange(reaching: lower)
        var end = start
        while end < ranges.count, ranges[end].lowerBound <= upper {
            lower = min(lower, ranges[end].lowerBound)
            upper = max(upper, ranges[end].upperBound)
            end += 1
        }
        if lower <= floor {
            floor = upper
            ranges.removeSubrange(start..<end)
        } else {
            ranges.replaceSubrange(start..<end, with: CollectionOfOne(lower..<upper))
        }
    }

    /// The numbers below the floor, and at most `count` ranges from position `start` on.
    public func part(from start: Int, atMost count: Int) -> NumberSet {
        guard start > 0 || count < ranges.count else { return self }
        var part = self
        part.ranges = Array(ranges[start..<min(ranges.count, start + count)])
        return part
    }

    /// Numbers are in one range if nothing is missing between them, so that equal sets are equal
    /// values, with the same digest.
    func checkInvariants() {
        invariant(floor >= 1, "command 0 is missing")
        var end = floor
        for at in ranges.indices {
            invariant(ranges[at].lowerBound > end, "ranges that overlap or touch")
            invariant(!ranges[at].isEmpty, "a range of no numbers")
            end = ranges[at].upperBound
        }
        invariant(end <= Self.numberMax, "a command has too high a number")
    }

    // MARK: Format
    //
    //     floor | count of ranges | (gap | length) ...      LEB128
    //
    // Ranges are in ascending order. Each gap is counted from the end of the range before it, the
    // first one from the floor.

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: floor)
        bytes.append(varint: UInt64(ranges.count))
        var end = floor
        for at in ranges.indices {
            bytes.append(varint: ranges[at].lowerBound - end)
            bytes.append(varint: ranges[at].upperBound - ranges[at].lowerBound)
            end = ranges[at].upperBound
        }
    }

    public init() {}

    public init(from reader: inout ByteReader) throws(DecodeError) {
        floor = try reader.readVarint()
        guard floor >= 1, floor <= Self.numberMax else { throw .invalid("floor") }
        var end = floor
        for _ in 0..<(try reader.readCount()) {
            let gap = try reader.readVarint()
            let length = try reader.readVarint()
            guard gap >= 1, gap <= Self.numberMax - end else { throw .invalid("gap") }
            let start = end + gap
            guard length >= 1, length <= Self.numberMax - start else { throw .invalid("range") }
            end = start + length
            ranges.append(start..<end)
        }
    }

    func feed(into hash: inout StateHash) {
        hash.feed(floor)
        hash.feed(ranges.count)
        for range in ranges {
            hash.feed(range.lowerBound)
            hash.feed(range.upperBound)
        }
    }
}
