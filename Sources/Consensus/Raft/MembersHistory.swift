internal import Bytes

/// The memberships of a group along its log: the one in force where the log begins, and one for
/// each membership entry in it. There are only a few between two compactions.
///
/// Invariant: `since` ascends strictly from `base` on.
struct MembersHistory: Sendable {
    /// In force at the log's start, or at the snapshot found by a restart.
    private(set) var base: GroupMembers
    private(set) var changes: [GroupMembers] = []

    init(base: GroupMembers) { self.base = base }

    /// In force at the log's end.
    var newest: GroupMembers { changes.last ?? base }

    /// In force at entry `index`, which must not lie before the log's start.
    func asOf(_ index: LogIndex) -> GroupMembers {
        changes.last { $0.since <= index } ?? base
    }

    /// The newest members that satisfy `condition`, or those at the log's start if none do.
    func newest(where condition: (GroupMembers) -> Bool) -> GroupMembers {
        changes.last(where: condition) ?? base
    }

    /// Whether any members in force from `index` on satisfy `condition`.
    func contains(from index: LogIndex, where condition: (GroupMembers) -> Bool) -> Bool {
        if changes.contains(where: { $0.since > index && condition($0) }) { return true }
        return condition(asOf(index))
    }

    mutating func append(_ members: GroupMembers) {
        invariant(members.since > newest.since, "members out of order")
        changes.append(members)
    }

    /// Removes the members of entry `index` and of all entries after it.
    mutating func truncate(from index: LogIndex) {
        while let last = changes.last, last.since >= index { changes.removeLast() }
    }

    /// Makes the history begin after `index`. `members`: those as of `index`, if a snapshot
    /// provided them.
    mutating func compact(upTo index: LogIndex, members: GroupMembers? = nil) {
        base = members ?? asOf(index)
        changes.removeAll { $0.since <= index }
    }

    func checkInvariants() {
        var previous = base.since
        for members in changes {
            invariant(members.since > previous, "members out of order")
            invariant(!members.isUnknown, "a membership change without members")
            previous = members.since
        }
    }
}
