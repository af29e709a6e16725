public import Raft
public import Snapshot

/// A consistent cut whose entries are all in the archive.
public struct ArchivedCut: Equatable, Sendable {
    /// The index of its record in the system group's log.
    public var sequence: UInt64
    /// Milliseconds since 1970. It never decreases within a timeline.
    public var time: Int64
    /// The last entry of each group, by ascending group.
    public var positions: [SnapshotID]

    /// Whether it can have been made from this record. Archiving may raise a time, but never lowers it.
    public func matches(_ record: Cut) -> Bool {
        record.time <= time && record.entries == positions
    }

    /// Nil if the group did not exist then.
    public func position(of group: GroupID) -> SnapshotID? {
        positions.first { $0.group == group }
    }
}

/// The moment before a command such as `FLUSHALL`.
public struct NamedPoint: Equatable, Sendable {
    /// Identifies the command.
    var id: UInt64
    /// For `skein restore --at`, such as `flushall-1-812`.
    public var name: String
    /// The command.
    public var label: String
    /// Milliseconds since 1970.
    public var time: Int64
    /// Nil if no cut succeeded then, or the timeline had no backup yet.
    public var cut: ArchivedCut?
}

/// A state that can be restored.
public struct RestorePoint: Sendable {
    public var timeline: Timeline
    public var cut: ArchivedCut

    public init(timeline: Timeline, cut: ArchivedCut) {
        self.timeline = timeline
        self.cut = cut
    }
}
