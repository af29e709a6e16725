/// One change within a value, as an `EditLog` keeps it.
public enum ValueEdit: Sendable {
    /// A field of a hash or a member of a set or sorted set was added, changed or removed. `old` is nil if it did not exist, or
    /// if the log keeps no old values.
    case member([UInt8], old: MemberState?)
    /// Bytes of a string were written. `old` has those that existed, if the log keeps old values.
    case bytes(Range<Int>, old: [UInt8])
    case list(ListEdit)
    case stream(StreamEdit)
    /// For a feature's value type: the command that repeats the change, with its arguments after the key. If it `overwrites`,
    /// a payload that is being written in pieces must start over.
    case command(String, [[UInt8]], overwrites: Bool = false)
}

/// What a hash has for a field, or a sorted set for a member.
public struct MemberState: Sendable {
    public var value: [UInt8] = []
    public var score = 0.0
    /// The log time at which the field expires.
    public var time: Int64?
}

/// A change of a list. Indices are those before the change.
public enum ListEdit: Sendable {
    /// `pivot` is the first element of its kind, and a neighbour of the new one; nil for a push.
    case inserted([UInt8], at: Int, pivot: (element: [UInt8], isBefore: Bool)?)
    case replaced(at: Int, by: [UInt8])
    /// All other elements were removed.
    case kept(Range<Int>)
    /// The first or the last elements of their kind were removed.
    case removed([UInt8], at: [Int], areLast: Bool)
}

/// A change of a stream.
public enum StreamEdit: Sendable {
    /// With field, value ...
    case appended(StreamID, [[UInt8]])
    case deleted([StreamID])
    /// The entries before this one were removed; nil for all.
    case trimmed(first: StreamID?)
    case group([UInt8], lastID: StreamID, entriesRead: Int64?, isNew: Bool)
    case groupRemoved([UInt8])
    case consumer([UInt8], group: [UInt8], exists: Bool)
    case pending(PendingEntry, group: [UInt8], consumer: [UInt8])
    case acknowledged(StreamID, group: [UInt8])
    case released(PendingEntry, group: [UInt8], isDeleted: Bool)

    var nameBytes: Int {
        switch self {
        case .appended, .deleted, .trimmed: 0
        case .group(let name, _, _, _), .groupRemoved(let name), .acknowledged(_, let name),
            .released(_, let name, _):
            name.count
        case .consumer(let name, let group, _), .pending(_, let group, let name):
            name.count + group.count
        }
    }
}
