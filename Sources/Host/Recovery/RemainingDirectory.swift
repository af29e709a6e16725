internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft
internal import Replication
internal import Slots
public import Snapshot
public import WAL

/// The directory of a stopped node, from which a recovery takes groups, or in which `CommandSkip` looks for a
/// command. It is only read.
public final class RemainingDirectory {
    /// Reads a snapshot of this directory to its end, and returns `SnapshotContents.slots`.
    public typealias SlotReader = (SnapshotID, BackupMap) throws -> RemainingSlots?

    /// What the directory has of one group: its newest snapshot, and the entries that follow that.
    struct Replica {
        let group: GroupID
        let snapshot: SnapshotSummary?
        /// The entry that its log continues: the snapshot's last one, or the one that split the group off.
        let start: EntryPlace
        var end: EntryPlace
        /// The highest term that the node has seen in the group.
        let term: Term
    }

    /// An entry of a log. Of two logs, the one that ends at the greater place is the newer one (Raft, section 5.4.1).
    struct EntryPlace: Comparable {
        let term: Term
        let index: LogIndex

        static func < (left: Self, right: Self) -> Bool {
            (left.term, left.index) < (right.term, right.index)
        }
    }

    /// The entry at which a group gives up its slots in a merge.
    struct RetireEntry {
        let child: GroupID
        let place: EntryPlace
        /// The entry before it.
        let previous: EntryPlace
    }

    let map: ClusterMap
    let member: ClusterMap.Member
    let history: NodeHistory
    /// It may lack entries that it has acknowledged.
    let hasGaps: Bool
    let readSlots: SlotReader
    let snapshots: [SnapshotSummary]

    private let groups: [RecoveredGroup]
    private var index: WALWriter
    private let files: any WALSource

    /// Entries are read in runs of about this many bytes.
    private static let runBytes = 4 << 20

    /// - Parameters:
    ///   - log: what was recovered from `files`.
    ///   - snapshots: those that were read and found intact.
    public init(
        _ log: inout RecoveredLog, in files: any WALSource, snapshots: [SnapshotSummary],
        readSlots: @escaping SlotReader
    ) throws(ClusterRecoveryError) {
        let owner = try DirectoryOwner(log.nodeRecords)
        history = owner.history
        map = owner.map
        member = owner.member
        hasGaps =
            log.wasCut || log.lacksWritten || !history.distrusted.isEmpty
            || history.running?.mayLackEntries(on: 0) == true
        self.snapshots = snapshots.filter(owner.isOwn)
        self.files = files
        self.readSlots = readSlots
        groups = log.groups
        index = log.takeWriter()
    }

    private func log(of group: GroupID) -> RecoveredGroup? { groups.first { $0.group == group } }

    /// An entry of a group's log, or the one before its first; nil for any other.
    private func place(_ index: LogIndex, in log: RecoveredGroup) -> EntryPlace? {
        guard log.firstIndex - 1...log.lastIndex ~= index else { return nil }
        let term = log.termStarts.last { $0.index <= index }?.term ?? log.precedingTerm
        return EntryPlace(term: term, index: index)
    }

    /// Nil if the directory has neither a snapshot nor entries of the group, or no keys.
    func replica(of group: GroupID) -> Replica? {
        guard group == .system || !member.isWitness else { return nil }
        guard let snapshot = snapshots.filter({ $0.id.group == group }).max(by: { $0.id < $1.id })
        else {
            guard let log = log(of: group) else { return nil }
            return entries(
                of: group, after: EntryPlace(term: log.precedingTerm, index: log.firstIndex - 1))
        }
        let start = EntryPlace(term: snapshot.id.term, index: snapshot.id.index)
        let rest = entries(of: group, after: start)
        return Replica(
            group: group, snapshot: snapshot, start: start, end: rest?.end ?? start,
            term: max(log(of: group)?.term ?? 0, start.term))
    }

    /// What follows an entry in the log; nil if nothing does, or if the log does not pass through that entry.
    func entries(of group: GroupID, after start: EntryPlace) -> Replica? {
        guard let log = log(of: group), place(start.index, in: log) == start,
            start.index < log.lastIndex
        else { return nil }
        return Replica(
            group: group, snapshot: nil, start: start, end: reaches(in: group), term: log.term)
    }

    /// The log from an entry on; nil if it does not hold that entry.
    func entries(of group: GroupID, from first: LogIndex) -> Replica? {
        log(of: group).flatMap { place(first - 1, in: $0) }.flatMap {
            entries(of: group, after: $0)
        }
    }

    /// A batch that would append a record to the log.
    func batch(recording record: NodeRecord) -> WALBatch {
        record.write(to: &index)
        guard let batch = index.seal() else { invariantFailed("a record without a batch") }
        return batch
    }

    /// The last entry of a group that the node may have acknowledged, also as a witness.
    func reaches(in group: GroupID) -> EntryPlace {
        log(of: group).flatMap { place($0.lastIndex, in: $0) } ?? EntryPlace(term: 0, index: 0)
    }

    /// Passes all entries of a replica to `body`, run by run, as entry records.
    func readEntries(
        of replica: Replica, _ body: (Span<UInt8>, ClosedRange<LogIndex>) throws -> Void
    ) throws {
        var piece = ByteBuffer()
        var records = ByteBuffer()
        var next = replica.start.index + 1
        while next <= replica.end.index {
            guard
                var fetch = index.fetch(
                    group: replica.group, from: next, upTo: replica.end.index,
                    maxBytes: Self.runBytes)
            else {
                throw ClusterRecoveryError.unusable(
                    "the log of \(member.name) lacks entry \(next) of \(replica.group)")
            }
            records.removeAll()
            repeat {
                piece.removeAll()
                try files.read(fetch.read.position, count: fetch.read.count, into: &piece)
            } while try fetch.take(piece.readable, into: &records, cipher: index.cipher) == .more
            try body(records.readable, next...fetch.first - 1)
            next = fetch.first
        }
    }

    /// Nil if the replica's entries do not retire it.
    func retirement(of replica: Replica) throws -> RetireEntry? {
        var found: RetireEntry?
        var previous = replica.start
        try readEntries(of: replica) { records, _ in
            var entries = EntryRecords(records)
            while found == nil, let entry = try entries.next() {
                let place = EntryPlace(term: entry.term, index: entry.index)
                if entry.kind == .retire {
                    let child = try RetirePayload(decoding: entry.payload).child
                    found = RetireEntry(child: child, place: place, previous: previous)
                }
                previous = place
            }
        }
        return found
    }

    /// The merges that were in progress, for a recovery from this directory alone.
    func interruptedMerges() throws -> InterruptedMerges {
        var retirements = InterruptedMerges.Retirements()
        for replica in map.allGroups.compactMap({ self.replica(of: GroupID($0.id)) }) {
            retirements[replica.group] = try retirement(of: replica)
        }
        return InterruptedMerges(in: map, retirements, replica: replica(of:))
    }

    /// The entries of a replica that split it.
    func splits(of replica: Replica) throws -> [(split: SplitPayload, at: EntryPlace)] {
        var splits: [(split: SplitPayload, at: EntryPlace)] = []
        try readEntries(of: replica) { records, _ in
            var entries = EntryRecords(records)
            while let entry = try entries.next() {
                guard entry.kind == .split else { continue }
                let split = try SplitPayload(decoding: entry.payload)
                splits.append(
                    (split, EntryPlace(term: entry.term, index: entry.index)))
            }
        }
        return splits
    }
}
