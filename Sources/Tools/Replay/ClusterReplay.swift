public import ArchiveFormat
internal import Bytes
public import Cluster
public import Commands
internal import PeerProtocol
public import Raft
public import Replication
internal import Slots
public import Snapshot
public import Tiering

/// Rebuilds the states of groups from an archive: loads their bases, and applies the entries behind those with the code
/// that replicas use. A group without a base is made from its parents, by their `split` or `retire` entries.
///
/// The groups' logs are independent otherwise, so each is simply applied up to its position. All keys are in memory, and
/// without a tier all values, too.
///
/// Functions throw `ArchiveError`, or what the source or the tier throws. After an error the replay is unusable, except
/// that `advance` may be repeated if the source has failed.
///
/// A restore writes the rebuilt states as snapshots. Writing the entries to a WAL would be faster, but the node would replay days
/// of log at its start, and find damage only then.
public final class ClusterReplay {
    /// Records the keys that entries change, in all groups.
    public var journal: DirtyKeyJournal?
    /// With larger states the replay is refused. Checked after each piece of a base, and each run of entries.
    public var memoryBytesMax = Int.max

    /// Whether `load` replaces a damaged base by an older one and the log since then.
    public var fallsBack = true
    /// The damage that it has worked around in that way.
    public private(set) var avoidedDamage: [String] = []

    private var timeline: Timeline
    private let tier: ColdTier?
    private var states: [GroupID: OfflineState] = [:]
    /// The last entry to apply, of each group that is needed.
    private var targets: [GroupID: LogIndex] = [:]

    public init(_ timeline: Timeline, tier: ColdTier? = nil) {
        self.timeline = timeline
        self.tier = tier
    }

    /// The groups that were asked for, by ascending id.
    public var groups: [OfflineState] { states.values.sorted { $0.group.raw < $1.group.raw } }
    /// The replayed groups without the system group.
    public var dataGroups: [OfflineState] { groups.filter { $0.group != .system } }
    /// The replayed groups without the system group and the tenant groups, which have no keys, scripts or indexes.
    public var keyGroups: [OfflineState] { groups.filter { $0.slots?.holdsTenants == false } }

    /// Builds the states at these positions from the nearest bases. Call this once, and first.
    public func load(_ positions: [SnapshotID], from source: any ReplaySource) throws {
        invariant(states.isEmpty, "a replay is loaded twice")
        guard StoredVersions.range().contains(timeline.map.clusterVersion) else {
            throw ArchiveError.refused(
                "the archive is of cluster version \(timeline.map.clusterVersion), which this program does not know"
            )
        }
        var loaded: ReplayPlan?
        while loaded == nil { loaded = try loadBases(reaching: positions, from: source) }
        try source.read(loaded?.chunks ?? []) { try apply($0) }
        try arrive(at: positions)
    }

    /// Continues to later positions. Throws `ArchiveError.refused` if the archive does not have the entries between.
    ///
    /// - Parameter newer: the timeline as the archive has it now.
    public func advance(
        to positions: [SnapshotID], in newer: Timeline, from source: any ReplaySource
    ) throws {
        guard newer.id == timeline.id else {
            throw ArchiveError.refused("the archive has begun a new timeline: \(newer.reason)")
        }
        timeline = newer
        let missing = try setTargets(positions)
        try source.read(timeline.chunks(holding: missing)) { try apply($0) }
        try arrive(at: positions)
    }

    /// Commits the staged transactions that are decided, and aborts the others. The replay must be at a cut, and cannot
    /// advance afterwards.
    public func resolveTransactions() {
        for group in dataGroups { group.withContext { $0.journal = journal } }
        OfflineState.resolveTransactions(of: dataGroups)
    }

    /// The cluster map at a cut. Throws unless its groups are exactly those that were replayed.
    public func map() throws -> ClusterMap {
        let bytes = states[.system]?.map ?? []
        guard let map = try? ClusterMap(decoding: bytes.span) else {
            throw ArchiveError.damaged("the system group has no readable cluster map")
        }
        guard map.groups.count == states.count - 1,
            map.groups.allSatisfy({ states[GroupID($0.id)]?.slots == $0.slots })
        else { throw ArchiveError.damaged("the cut has other groups or slots than its map") }
        return map
    }

    /// Frees a group's state.
    public func drop(_ group: GroupID) { states[group] = nil }

    // MARK: Targets

    /// Sets the targets of these groups, and of the ancestors of new ones. Returns the entries that lead there.
    private func setTargets(_ positions: [SnapshotID]) throws -> [GroupID: ClosedRange<LogIndex>] {
        var missing: [GroupID: ClosedRange<LogIndex>] = [:]
        var pending = positions
        targets = [:]
        while let position = pending.popLast() {
            let id = position.group
            guard let group = timeline.group(id),
                let applied = states[id]?.applied.index ?? group.parents.map(\.index).max(),
                group.start <= applied, applied <= position.index
            else { throw ArchiveError.refused("the archive lacks entries before \(position)") }
            if states[id] == nil, targets[id] == nil { pending += group.parents }
            let target = max(position.index, targets[id] ?? 0)
            targets[id] = target
            if applied < target { missing[id] = applied + 1...target }
        }
        return missing
    }

    /// Checks that each group is at its position, and frees their ancestors.
    private func arrive(at positions: [SnapshotID]) throws {
        for position in positions {
            guard let state = states[position.group],
                state.applied == (position.index, position.term)
            else { throw ArchiveError.damaged("the archived entries do not lead to \(position)") }
        }
        let wanted = Set(positions.map(\.group))
        states = states.filter { wanted.contains($0.key) }
    }

    /// Keeps a new state, unless the group is not needed or has come from a base.
    private func adopt(_ state: OfflineState) {
        guard targets[state.group] != nil, states[state.group] == nil else { return }
        state.skip(timeline.skipList)
        states[state.group] = state
    }

    private func boundMemory(of state: OfflineState) throws {
        try state.spill()
        guard memoryBytesMax < .max else { return }
        guard states.values.reduce(0, { $0 + $1.memoryBytes }) <= memoryBytesMax else {
            throw ArchiveError.refused(
                "the replay needs more than the \(memoryBytesMax >> 20) MB of memory that it may take here; run it on a larger machine"
            )
        }
    }

    // MARK: Bases

    /// Returns the plan whose bases it has loaded; nil if it has removed a damaged base from the timeline, and must be repeated.
    private func loadBases(reaching positions: [SnapshotID], from source: any ReplaySource) throws
        -> ReplayPlan?
    {
        guard let plan = timeline.plan(reaching: positions) else {
            throw avoidedDamage.first.map(ArchiveError.damaged)
                ?? .refused("the archive has no base from which to reach \(positions)")
        }
        for step in plan.steps {
            let id = step.group.id
            targets[id] = step.through
            // A parent needs an older base if its child must be split off again.
            if states[id]?.applied.index != step.base?.id.index { states[id] = nil }
            guard let base = step.base, states[id] == nil else { continue }
            do { try load(base, of: step.group, from: source) } catch ArchiveError.damaged(
                let problem) where fallsBack
            {
                avoidedDamage.append(problem)
                states[id] = nil
                timeline = timeline.without(base: base.id)
                return nil
            }
        }
        return plan
    }

    private func load(_ base: ArchivedBase, of group: ArchivedGroup, from source: any ReplaySource)
        throws
    {
        let state = OfflineState(
            of: group.id, slots: group.slotsAtBirth, seed: timeline.map.hashSeed, tier: tier)
        adopt(state)
        var reader = SnapshotFileReader(of: base.id)
        var piece = ByteBuffer()
        do {
            try source.read(base) { part in
                reader.feed(part.span)
                while try reader.next(into: &piece) == .chunk {
                    try state.load(piece.readable)
                    piece.removeAll()
                    try boundMemory(of: state)
                }
            }
            guard reader.summary != nil else { throw reader.truncation }
            try state.endLoading(index: base.id.index, term: base.id.term)
        } catch let damage as SnapshotDamage {
            throw ArchiveError.damaged("the base \(base.id) is damaged \(damage)")
        } catch let error as SnapshotContentError {
            throw ArchiveError.damaged("the base \(base.id) cannot be loaded: \(error.reason)")
        }
    }

    // MARK: Entries

    /// A chunk has parents before their children, so a child exists by the time that its run comes.
    private func apply(_ chunk: Chunk) throws {
        for run in chunk.runs {
            guard let state = states[run.group], let target = targets[run.group],
                state.applied.index < min(target, run.last)
            else { continue }
            let records = run.records
            do {
                try apply(records.span, to: state, through: target)
            } catch let error as DecodeError {
                throw ArchiveError.damaged("entries of \(run.group) are damaged: \(error)")
            } catch let error as SnapshotContentError {
                throw ArchiveError.damaged(error.reason)
            }
            try boundMemory(of: state)
            if state.successor != nil { merge(state) }
        }
    }

    private func apply(_ records: Span<UInt8>, to state: OfflineState, through target: LogIndex)
        throws
    {
        if state.group != .system { state.withContext { $0.journal = journal } }
        var entries = EntryRecords(records)
        while state.applied.index < target, let entry = try entries.next() {
            guard entry.index > state.applied.index else { continue }
            if let child = try state.apply(entry) { adopt(child) }
        }
    }

    /// Makes the merged group if the other parent has retired, too.
    private func merge(_ parent: OfflineState) {
        for other in groups where other !== parent {
            if let child = parent.joining(other) ?? other.joining(parent) { return adopt(child) }
        }
    }
}
