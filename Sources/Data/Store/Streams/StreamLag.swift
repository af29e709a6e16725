// Consumer group lag: the entries added to the stream minus the entries that the group has read.
// Both are counters, so the lag is unknown when XDEL has left gaps. The rules for that case are
// Redis's, because XINFO and DUMP expose the `entries-read` counter and XINFO the lag.

extension StreamHead {
    /// Whether entries from `id` on may have been trimmed or deleted.
    private func hasGaps(from id: StreamID) -> Bool {
        id < firstID || maxDeletedID != .zero && id <= maxDeletedID
    }

    /// How many entries were added up to `id`; nil if that cannot be told.
    public func entriesAdded(upTo id: StreamID) -> Int64? {
        if entriesAdded == 0 { return 0 }
        if count == 0 && id <= lastID || id == lastID { return entriesAdded }
        guard id <= firstID, maxDeletedID == .zero || maxDeletedID < firstID else { return nil }
        // XSETID and RESTORE can set any number.
        return entriesAdded &- Int64(count) &+ (id == firstID ? 1 : 0)
    }

    /// How many entries the group has not read; nil if that cannot be told.
    public func lag(of group: StreamGroup) -> Int64? {
        if count == 0 { return 0 }
        if let read = group.entriesRead, !hasGaps(from: group.lastID) {
            return entriesAdded &- read
        }
        return entriesAdded(upTo: group.lastID).map { entriesAdded &- $0 }
    }

    /// Takes note that a group has read the entry `id`.
    public func advance(_ group: inout StreamGroup, to id: StreamID) {
        guard id > group.lastID else { return }
        if let read = group.entriesRead, !hasGaps(from: group.lastID) {
            group.entriesRead = read &+ 1
        } else if entriesAdded != 0 {
            group.entriesRead = entriesAdded(upTo: id)
        }
        group.lastID = id
    }
}
