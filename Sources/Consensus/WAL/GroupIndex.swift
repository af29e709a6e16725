internal import Bytes
internal import Raft

/// Where one group's entries lie in the log: a sparse map from index to position.
///
/// A point says that the record at this position is an `entries` record of the group that starts
/// with index `first`. Reading on from there finds the following entries in order, up to (not
/// including) the next *bound* point. A bound point lies in another segment, or after a truncation,
/// before which a reader would find entries that no longer count.
///
/// Invariants: `first` and the position increase strictly from point to point. The first point of a
/// group, its first in each segment and the first after each truncation always exist and are never
/// thinned out. There are no points without entries.
struct GroupIndex {
    struct Point: Equatable {
        var first: LogIndex
        /// UInt32 to keep a point at 16 bytes and a flag: 2^32 segments of 64 MiB are 256 PiB.
        var segment: UInt32
        var offset: UInt32
        /// Whether reading from an earlier point must stop before `first`.
        var isBound: Bool
    }

    let group: GroupID
    private(set) var points: [Point] = []
    /// The first index the log holds for this group, or will hold.
    private(set) var first: LogIndex = 1
    /// `first - 1` while there are no entries.
    private(set) var last: LogIndex = 0
    /// The term of the entry before `first`.
    private(set) var precedingTerm: Term = 0
    private var bytesSincePoint = 0
    private var truncatedSinceAppend = false

    init(group: GroupID) { self.group = group }

    /// An index without points, for a group of which only the range is known.
    init(_ known: Checkpoint.Group) {
        group = known.group
        first = known.precedingIndex + 1
        last = known.last
        precedingTerm = known.precedingTerm
    }

    /// Position of the oldest entry that is needed, or up to `WALLimits.pointDistance` before it in
    /// the same segment; nil without entries.
    var oldestPlace: WALPosition? {
        points.first.map { WALPosition(segment: UInt64($0.segment), offset: Int($0.offset)) }
    }

    /// Whether the entry can be read. After damage, the first entries may be known only from a checkpoint, until the `start`
    /// record that drops them is sealed.
    func canLocate(_ index: LogIndex) -> Bool {
        index >= max(first, points.first?.first ?? .max) && index <= last
    }

    /// Adds a record with entries `first...last` at `place`. Returns whether that created a point.
    mutating func append(
        first: LogIndex, last: LogIndex, at place: WALPosition, bytes: Int
    ) -> Bool {
        invariant(first == self.last + 1, "entries do not follow the group's last entry")
        invariant(first <= last, "an empty run of entries")
        self.last = last
        let needed: Bool
        let bound: Bool
        if let point = points.last {
            bound = truncatedSinceAppend || UInt64(point.segment) != place.segment
            needed =
                bound || bytesSincePoint >= WALLimits.pointBytes
                || place.offset - Int(point.offset) >= WALLimits.pointDistance
        } else {
            needed = true
            bound = true
        }
        truncatedSinceAppend = false
        if needed {
            points.append(
                Point(
                    first: first, segment: UInt32(place.segment), offset: UInt32(place.offset),
                    isBound: bound))
            bytesSincePoint = 0
        }
        bytesSincePoint += bytes
        return needed
    }

    /// Drops the entries from `index` on. Returns how many points were removed.
    mutating func truncate(from index: LogIndex) -> Int {
        invariant(index >= first && index <= last, "truncation outside the log")
        last = index - 1
        truncatedSinceAppend = true
        let kept = last < first ? 0 : points.partitionPoint { $0.first >= index }
        let removed = points.count - kept
        points.removeSubrange(kept...)
        return removed
    }

    /// Makes the log begin after `index`; that may be earlier than before only if the log is empty.
    /// Returns how many points were removed.
    mutating func start(after index: LogIndex, term: Term) -> Int {
        if index + 1 < first {
            invariant(last < first, "the start of a log with entries goes back")
            last = index
        }
        first = index + 1
        precedingTerm = term
        let before = points.count
        if last <= index {
            last = index
            points.removeAll()
        } else {
            // The point at or before the first needed entry stays, and must not be thinned out.
            points.removeSubrange(..<max(0, points.partitionPoint { $0.first > first } - 1))
            if !points.isEmpty { points[0].isBound = true }
        }
        return before - points.count
    }

    /// Drops every second point that is not bound. Returns how many were removed.
    mutating func thin() -> Int {
        let before = points.count
        var keepNext = false
        points.removeAll { point in
            if point.isBound {
                keepNext = false
                return false
            }
            keepNext.toggle()
            return keepNext
        }
        return before - points.count
    }

    /// Where to start reading for `index`, and the last index that can be found from there.
    ///
    /// O(log points), plus the points within `maxBytes` of file or up to the next bound one.
    func locate(_ index: LogIndex, maxBytes: Int) -> (start: Point, upTo: LogIndex) {
        invariant(index >= first && index <= last, "located an index outside the log")
        let start = points.partitionPoint { $0.first > index } - 1
        invariant(start >= 0, "no point below a held index")
        let point = points[start]
        for next in points[(start + 1)...] {
            if next.isBound || Int(next.offset) - Int(point.offset) > maxBytes {
                return (point, next.first - 1)
            }
        }
        return (point, last)
    }
}

/// The sparse indexes of all groups, in group order, bounded together.
struct LogIndexes {
    private(set) var groups: [GroupIndex] = []
    private(set) var pointCount = 0
    private var thinAbove = WALLimits.pointsMax

    /// Position of `group`, which is added if it is new.
    mutating func slot(of group: GroupID) -> Int {
        let slot = groups.partitionPoint { $0.group >= group }
        if slot == groups.count || groups[slot].group != group {
            groups.insert(GroupIndex(group: group), at: slot)
        }
        return slot
    }

    /// Adds a group that so far is known only from a checkpoint.
    mutating func adopt(_ known: Checkpoint.Group) {
        invariant(groups.last.map { $0.group < known.group } ?? true, "groups out of order")
        groups.append(GroupIndex(known))
    }

    /// The oldest segment with an entry that some group needs; nil if there is none.
    var oldestSegment: UInt64? {
        var oldest: UInt64?
        for group in groups {
            guard let place = group.oldestPlace else { continue }
            oldest = min(oldest ?? .max, place.segment)
        }
        return oldest
    }

    /// The index of `group`, if it ever had a record.
    func find(_ group: GroupID) -> GroupIndex? {
        let slot = groups.partitionPoint { $0.group >= group }
        return slot < groups.count && groups[slot].group == group ? groups[slot] : nil
    }

    /// Adds entries of the group at `slot`.
    mutating func append(
        slot: Int, first: LogIndex, last: LogIndex, at place: WALPosition, bytes: Int
    ) {
        if groups[slot].append(first: first, last: last, at: place, bytes: bytes) {
            pointCount += 1
            if pointCount > thinAbove { thin() }
        }
    }

    /// Drops entries of the group at `slot`.
    mutating func truncate(slot: Int, from index: LogIndex) {
        pointCount -= groups[slot].truncate(from: index)
    }

    /// Makes the log of the group at `slot` begin after `index`.
    mutating func start(slot: Int, after index: LogIndex, term: Term) {
        pointCount -= groups[slot].start(after: index, term: term)
    }

    private mutating func thin() {
        for slot in groups.indices { pointCount -= groups[slot].thin() }
        // Bound points stay. If there are too many of them, thin out again only when there are half
        // as many more.
        thinAbove = max(WALLimits.pointsMax, pointCount + pointCount / 2)
    }
}
