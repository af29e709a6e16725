public import Raft
public import Snapshot

/// The bases to load and the entries to apply, to reach given positions.
public struct ReplayPlan: Sendable {
    /// The work for one group.
    public struct Step: Sendable {
        public var group: ArchivedGroup
        /// Nil if the group is born from its parents, which have steps, too.
        public var base: ArchivedBase?
        /// The index of its base, or of its birth.
        public var after: LogIndex
        /// The last entry to apply.
        public var through: LogIndex
    }

    /// By ascending group. The child of a split is discarded unless it has a step without a base.
    public var steps: [Step]
    /// In order. They may hold other entries as well.
    public var chunks: [ChunkSummary]
}

extension Timeline {
    /// Nil if the timeline lacks something that the cut needs.
    public func plan(for cut: ArchivedCut) -> ReplayPlan? { plan(reaching: cut.positions) }

    /// Plans for any groups and indexes, from the newest bases that will do. Terms are ignored.
    public func plan(reaching positions: [SnapshotID]) -> ReplayPlan? {
        var needs: [GroupID: (baseMax: LogIndex, through: LogIndex)] = [:]
        for position in positions { needs[position.group] = (position.index, position.index) }
        var steps: [ReplayPlan.Step] = []
        var ranges: [GroupID: ClosedRange<LogIndex>] = [:]
        // Children first, since they add to what is needed of their parents.
        for group in groups.reversed() {
            guard let need = needs.removeValue(forKey: group.id) else { continue }
            let base = group.newestBase(upTo: need.baseMax)
            let after = base?.id.index ?? group.start
            guard base != nil || !group.parents.isEmpty, after <= need.baseMax,
                need.through <= max(after, group.end.index)
            else { return nil }
            for parent in group.parents where base == nil {
                guard parent.index > 0 else { return nil }
                let own = needs[parent.group] ?? (baseMax: .max, through: 0)
                needs[parent.group] = (
                    min(own.baseMax, parent.index - 1), max(own.through, parent.index)
                )
            }
            steps.append(.init(group: group, base: base, after: after, through: need.through))
            if after < need.through { ranges[group.id] = (after + 1)...need.through }
        }
        guard needs.isEmpty else { return nil }
        return ReplayPlan(steps: steps.reversed(), chunks: chunks(holding: ranges))
    }

    /// The chunks that have any of these entries, in order.
    public func chunks(holding ranges: [GroupID: ClosedRange<LogIndex>]) -> [ChunkSummary] {
        chunks.filter { chunk in
            chunk.runs.contains { ranges[$0.group]?.overlaps($0.first...$0.last) == true }
        }
    }
}
