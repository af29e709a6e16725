internal import Bytes
internal import RESP
internal import Raft

/// The place in a group's log at which a backup wants its state.
///
/// A transaction locks all keys of all groups, with the operation `KEYS name`. While it has all locks, every other
/// transaction has ended everywhere or taken effect nowhere. So the groups' states behind its steps belong together. If it
/// needs several attempts, each leaves marks, and the last ones count.
///
/// Only the replica that the backup reads from looks for the mark. It is not part of the replicated state.
struct BackupMark {
    var expected: [UInt8]?
    /// The newest applied entry has the mark. Nothing more is applied until the node has taken note.
    var isReached = false

    /// Whether an operation is the expected mark.
    func matches(_ operation: Operation, _ command: Request) -> Bool {
        guard let expected else { return false }
        return operation.use == .lock && command.matches(0, "keys") && command[1].copied == expected
    }
}

extension Replica {
    /// The name of the mark at which applying pauses (`BackupMark`).
    public var expectedMark: [UInt8]? {
        get { state.mark.expected }
        set { state.mark.expected = newValue }
    }

    /// Whether the newest applied entry has that mark. True once.
    public mutating func takeMark() -> Bool {
        guard state.mark.isReached else { return false }
        state.mark.isReached = false
        applier.hasMoreToApply = state.applied < core.commit
        return true
    }

}
