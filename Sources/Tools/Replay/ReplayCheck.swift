public import ArchiveFormat
internal import Replication
internal import Snapshot

/// Verifies a timeline by replay. Each base must load, and equal the state to which the log leads from the base before it.
/// The log behind the newest bases must lead to the newest cut.
///
/// It takes one group at a time. That reads a chunk once for each of its groups, but needs memory only for the largest
/// group, or for the ancestors of a new one.
public struct ReplayCheck {
    /// Bases that were compared with a replayed state.
    public private(set) var comparedCount = 0
    /// The damage that was found, for the operator.
    public private(set) var problems: [String] = []

    private let source: any ReplaySource
    private let memoryBytesMax: Int

    /// - Parameter memoryBytesMax: see `ClusterReplay.memoryBytesMax`.
    public init(reading source: any ReplaySource, memoryBytesMax: Int = .max) {
        self.source = source
        self.memoryBytesMax = memoryBytesMax
    }

    /// Adds damage to `problems`. Throws if the storage fails or memory is short, which says nothing about the archive.
    ///
    /// - Parameters:
    ///   - newestOnly: whether to check only the bases from which the newest cut is restored.
    ///   - progress: gets the number of finished steps, and that of all.
    public mutating func check(
        _ timeline: Timeline, newestOnly: Bool = false, progress: (Int, Int) -> Void = { _, _ in }
    ) throws {
        let ends = timeline.newest?.positions ?? []
        let bases =
            newestOnly
            ? timeline.plan(reaching: ends)?.steps.compactMap(\.base) ?? []
            : timeline.groups.flatMap(\.bases)
        for (step, position) in (bases.map(\.id) + ends).enumerated() {
            progress(step, bases.count + ends.count)
            do {
                if step < bases.count {
                    try compare(base: position, in: timeline)
                } else {
                    _ = try replay(to: position, in: timeline)
                }
            } catch ArchiveError.damaged(let problem) {
                if !problems.contains(problem) { problems.append(problem) }
            }
        }
    }

    /// Checks only what is needed to restore one point, and adds any damage to `problems`.
    public mutating func check(_ point: RestorePoint) throws {
        do {
            for position in point.cut.positions { _ = try replay(to: position, in: point.timeline) }
        } catch ArchiveError.damaged(let problem) { problems.append(problem) }
    }

    private mutating func compare(base: SnapshotID, in timeline: Timeline) throws {
        let stored = try hash(at: base, in: timeline)
        let without = timeline.without(base: base)
        guard without.plan(reaching: [base]) != nil else { return }
        let replayed = try hash(at: base, in: without)
        comparedCount += 1
        guard replayed == stored else {
            throw ArchiveError.damaged(
                "the base \(base) differs from the state to which the archived log leads")
        }
    }

    private func hash(at position: SnapshotID, in timeline: Timeline) throws -> UInt64 {
        try replay(to: position, in: timeline).hash()
    }

    private func replay(to position: SnapshotID, in timeline: Timeline) throws -> OfflineState {
        let replay = ClusterReplay(timeline)
        replay.memoryBytesMax = memoryBytesMax
        replay.fallsBack = false
        try replay.load([position], from: source)
        return replay.groups[0]
    }
}
