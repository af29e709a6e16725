typealias Key = [UInt8]

extension Key {
    func precedes(_ other: Key) -> Bool { lexicographicallyPrecedes(other) }
}

/// The keys from `start` up to, but without, `end`.
struct KeyRange: Equatable {
    static let all = KeyRange(key: [0], end: [0])

    let start: Key
    /// Nil if there is no bound.
    fileprivate(set) var end: Key?

    /// From etcd's notation: an empty end means one key, and a zero byte all keys from there on.
    init(key: Key, end: Key = []) {
        start = key
        self.end = end.isEmpty ? key + [0] : end == [0] ? nil : end
    }

    var isEmpty: Bool { !contains(start) }
    var bytes: Int { start.count + (end?.count ?? 0) }

    func contains(_ key: Key) -> Bool { !key.precedes(start) && end.map(key.precedes) != false }

    /// Whether it ends no earlier than `other`.
    fileprivate func reaches(endOf other: KeyRange) -> Bool {
        guard let end else { return true }
        return other.end.map(end.precedes) == false
    }

    /// What all its keys begin with.
    var prefix: ArraySlice<UInt8> {
        guard let end else { return [] }
        let common = zip(start, end).prefix { $0 == $1 }.count
        let endsAtSuccessor =
            common < start.count && end.count == common + 1 && end[common] &- 1 == start[common]
        return start.prefix(endsAtSuccessor ? common + 1 : common)
    }
}

/// A union of ranges.
struct KeySet: Equatable {
    /// Invariant: ascending and not empty, with gaps between them.
    private(set) var ranges: [KeyRange] = []

    init(_ parts: [KeyRange] = []) {
        for part in parts.sorted(by: { $0.start.precedes($1.start) }) where !part.isEmpty {
            guard let last = ranges.last, last.end?.precedes(part.start) != true else {
                ranges.append(part)
                continue
            }
            if !last.reaches(endOf: part) { ranges[ranges.count - 1].end = part.end }
        }
    }

    func covers(_ range: KeyRange) -> Bool {
        var (low, high) = (0, ranges.count)
        while low < high {
            let middle = (low + high) / 2
            if range.start.precedes(ranges[middle].start) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        return low > 0 && ranges[low - 1].reaches(endOf: range)
    }
}
