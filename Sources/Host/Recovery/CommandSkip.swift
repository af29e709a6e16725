internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication
public import Snapshot
public import WAL

/// Takes one logged command out of a stopped node's history, because it crashes every replica: for
/// `skein recover --skip-command`.
///
/// The log stays as it is. The directory gets a *skip list*, and replicas reply to the commands on it with an error instead
/// of executing them. Replicas stay equal because:
///
/// 1. Nodes whose lists differ refuse each other, and a node that joins takes over its cluster's list.
/// 2. A node that has executed the command loses the snapshots that hold its effect, and applies the log again. If it
///    cannot do that, it is refused here, and must be emptied. So no data is ever lost except that command's.
///
/// Rewriting the entry would make two different entries with the same index and term, which Raft would never compare again.
public struct CommandSkip {
    /// A report for the operator, line by line.
    public private(set) var account: [String] = []
    /// The snapshots that hold the command's effect. The caller removes them before it writes `batch`.
    public private(set) var staleSnapshots: [SnapshotID] = []
    /// Whether the directory has the command on its list already.
    public let isDone: Bool

    private let directory: RemainingDirectory
    private let list: [CommandPosition]

    /// Inspects the directory, and changes nothing.
    ///
    /// - Parameter text: `GROUP:INDEX:N`.
    /// - Throws: `ClusterRecoveryError` if the command cannot be skipped here, or what reading the log throws.
    public init(_ text: String, in directory: RemainingDirectory) throws {
        guard let position = CommandPosition(text) else {
            throw ClusterRecoveryError.unusable(
                "\(text) is not GROUP:INDEX:N, with group, entry and position (from 1) as in the line 'crashed' in the log"
            )
        }
        self.directory = directory
        isDone = directory.history.skipList.contains(position)
        list = Set(directory.history.skipList + [position]).sorted()
        guard !isDone else { return }
        guard list.count <= CommandPosition.skipListMax else {
            throw ClusterRecoveryError.unusable(
                "the cluster skips \(list.count - 1) commands already")
        }
        let group = GroupID(position.group)
        let snapshots = directory.snapshots.map(\.id)
        staleSnapshots = snapshots.filter { $0.group == group && $0.index >= position.index }
        let replay = directory.entries(of: group, from: position.index)
        let command = try replay.map { try describe(position, in: $0) }
        account.append(
            "command \(position): \(command ?? "not in this log, so it cannot be checked here")")
        let last = directory.reaches(in: group).index
        if command == nil, 1..<position.index ~= last {
            account.append(
                "WARNING: this log of \(group) ends at entry \(last). Continue only if the tool has printed the command on another node: otherwise a future command is skipped, and that cannot be undone"
            )
        }
        try checkReplay(of: position, replay, snapshots)
        account += staleSnapshots.map { "snapshot \($0) holds its effect, and is removed" }
    }

    /// The batch that records the new list. The caller writes and syncs it. Call this once.
    public func batch() -> WALBatch { directory.batch(recording: .skipList(list)) }

    private func describe(_ position: CommandPosition, in replay: RemainingDirectory.Replica) throws
        -> String
    {
        var text: String?
        try directory.readEntries(of: replay) { records, range in
            guard range.contains(position.index) else { return }
            var entries = EntryRecords(records)
            guard let entry = try entries.next(), entry.kind == .commands else { return }
            text = try ReplicatedState.describe(command: position.ordinal, in: entry.payload)
        }
        guard let text else {
            throw ClusterRecoveryError.unusable(
                "entry \(position.index) of \(replay.group) has no command at position \(position.ordinal). Check the numbers. \(Self.lastResort)"
            )
        }
        return text
    }

    /// Throws unless the node can compute its state again without the command.
    private func checkReplay(
        of position: CommandPosition, _ replay: RemainingDirectory.Replica?,
        _ snapshots: [SnapshotID]
    ) throws {
        let group = GroupID(position.group)
        let base = snapshots.filter { $0.group == group && $0.index < position.index }.max()
        if !staleSnapshots.isEmpty,
            directory.entries(of: group, from: (base?.index ?? 0) + 1) == nil
        {
            throw ClusterRecoveryError.unusable(
                "this node has executed the command, and has no state from before it. Check the numbers. \(Self.lastResort)"
            )
        }
        if let child = try replay.flatMap(directory.retirement)?.child,
            snapshots.contains(where: { $0.group == child })
        {
            throw ClusterRecoveryError.unusable(
                "this node has executed the command, and has merged its group into \(child) since. Check the numbers. \(Self.lastResort)"
            )
        }
        for split in try replay.map(directory.splits)?.map(\.split) ?? []
        where snapshots.contains(where: { $0.group == split.group }) {
            throw ClusterRecoveryError.unusable(
                "this node has executed the command, and has split \(split.group) off since. Check the numbers. \(Self.lastResort)"
            )
        }
    }

    private static let lastResort =
        "If they are right, empty this directory once the other nodes run again: the node then rejoins the cluster"
}
