internal import Bytes
public import Raft

/// Identifies the state in a snapshot: that of one group after the entry at `index` was applied.
///
/// Snapshots with the same id have the same contents, whichever replica took them, because the
/// state is a function of the log.
public struct SnapshotID: Hashable, Sendable, CustomStringConvertible {
    public var group: GroupID
    /// The last entry that the state includes.
    public var index: LogIndex
    /// The term of the entry at `index`.
    public var term: Term

    public init(group: GroupID, index: LogIndex, term: Term) {
        self.group = group
        self.index = index
        self.term = term
    }

    public var description: String { "\(group)@\(index)/\(term)" }
}

/// By group, and within a group from the oldest to the newest.
extension SnapshotID: Comparable {
    public static func < (left: SnapshotID, right: SnapshotID) -> Bool {
        (left.group.raw, left.index, left.term) < (right.group.raw, right.index, right.term)
    }
}

/// The names of files: `g<group>-<index>-<term>.snap`, index and term in 16 hex digits.
extension SnapshotID {
    /// The name of a complete snapshot, which is durable before it gets this name.
    public var fileName: String { stem + Self.suffix }
    /// The name while this node writes the file.
    var partName: String { stem + Self.partSuffix }
    /// The name while the file is being received from a peer.
    var incomingName: String { stem + Self.incomingSuffix }

    private static let suffix = ".snap"
    private static let partSuffix = ".part"
    private static let incomingSuffix = ".incoming"

    private var stem: String {
        "g\(group.raw)-\(IntegerText.hexadecimal(index))-\(IntegerText.hexadecimal(term))"
    }

    /// The snapshot that a file of this name holds; nil for other files, and for names that this
    /// code would not create.
    public init?(fileName: String) {
        guard fileName.hasSuffix(Self.suffix) else { return nil }
        let fields = fileName.dropLast(Self.suffix.utf8.count)
            .split(separator: "-", omittingEmptySubsequences: false)
        guard fields.count == 3, fields[0].hasPrefix("g"),
            let group = UInt32(fields[0].dropFirst()),
            let index = UInt64(fields[1], radix: 16), let term = UInt64(fields[2], radix: 16)
        else { return nil }
        self.init(group: GroupID(group), index: index, term: term)
        guard self.fileName == fileName else { return nil }
    }

    /// Whether this is the name of an unfinished snapshot, which is worthless once its writer is
    /// gone.
    static func isUnfinished(fileName: String) -> Bool {
        for suffix in [partSuffix, incomingSuffix] where fileName.hasSuffix(suffix) {
            let whole = String(fileName.dropLast(suffix.utf8.count)) + Self.suffix
            if SnapshotID(fileName: whole) != nil { return true }
        }
        return false
    }
}
