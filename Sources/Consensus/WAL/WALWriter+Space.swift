public import Raft

// How much disk space the log takes, which group is the cause, and which segments can go.
extension WALWriter {
    /// Returns the segments that hold nothing needed any more, oldest first. The host may remove or
    /// reuse their files. Call this after `durable(upTo:)`. Each segment is returned once; if the
    /// host does not take it, the next recovery finds it again.
    public mutating func takeReleased() -> [UInt64] {
        defer { released = [] }
        return released
    }

    /// Bytes of all segments that are needed or not released yet. O(1).
    ///
    /// Counts whole segments, so dropping entries within the newest one does not change it. Use
    /// `heldBytes` to compare with a size limit.
    public var liveBytes: Int { segments.bytes }

    /// The size of this run's new segments.
    public var segmentBytes: Int { run.segmentBytes }

    /// The number of segments that `liveBytes` counts.
    public var liveSegmentCount: Int { segments.all.count }

    /// Bytes of the log, for all groups together, from the oldest entry that any group needs: what
    /// a restart reads, and what snapshots could make superfluous. O(groups + segments).
    public var heldBytes: Int { oldestHolder.map { bytesHeld(by: $0) } ?? 0 }

    /// Bytes of the log, for all groups together, from the oldest entry that `group` needs: how
    /// much log `group` alone would keep. Up to `WALLimits.pointDistance` too high; 0 if it needs
    /// none.
    public func bytesHeld(by group: GroupID) -> Int {
        indexes.find(group)?.oldestPlace.map { segments.bytes(from: $0) } ?? 0
    }

    /// About how many bytes of the log, of all groups, lie between two entries of a group; 0 unless it has both.
    public func distance(from first: LogIndex, to last: LogIndex, of group: GroupID) -> Int {
        guard let start = fetch(group: group, from: first, upTo: last, maxBytes: 0),
            let end = fetch(group: group, from: last, upTo: last, maxBytes: 0)
        else { return 0 }
        return segments.bytes(from: start.read.position) - segments.bytes(from: end.read.position)
    }

    /// About how many bytes of the log, of all groups, there are from an entry of a group on; 0 unless it has that entry.
    public func bytes(from index: LogIndex, of group: GroupID) -> Int {
        fetch(group: group, from: index, upTo: index, maxBytes: 0).map {
            segments.bytes(from: $0.read.position)
        } ?? 0
    }

    /// The group that needs the oldest entry. A snapshot of it frees the most log. O(groups).
    public var oldestHolder: GroupID? {
        var oldest: (place: WALPosition, group: GroupID)?
        for index in indexes.groups {
            guard let place = index.oldestPlace else { continue }
            if let known = oldest, known.place <= place { continue }
            oldest = (place, index.group)
        }
        return oldest?.group
    }

    /// The first index that the log of `group` holds or will hold, counting sealed records only.
    public func firstIndex(of group: GroupID) -> LogIndex { indexes.find(group)?.first ?? 1 }

    /// The oldest segment that is not released; nil before the first batch of an empty log.
    var oldestSegment: UInt64? { segments.all.first?.number }

    /// The oldest segment that must be kept according to the sealed records, if all batches up to
    /// `batch` are durable (W8). Nil if there is no segment.
    func oldestNeeded(ifDurable batch: UInt64) -> UInt64? {
        // Recovery can begin only at a segment whose checkpoint is durable.
        guard let base = segments.newest(begunBy: batch) else { return oldestSegment }
        return min(base, indexes.oldestSegment ?? base)
    }

    /// Releases the segments that nobody needs. This waits until the records that shortened a log
    /// are durable: a crash could still undo them.
    mutating func release() {
        guard durableBatch >= shorteningBatch, let oldest = oldestNeeded(ifDurable: durableBatch)
        else { return }
        // If the newest segment's checkpoint is not durable yet, more segments may follow later.
        if let newest = segments.all.last, newest.firstBatch <= durableBatch { mayRelease = false }
        released += segments.release(below: oldest)
    }
}
