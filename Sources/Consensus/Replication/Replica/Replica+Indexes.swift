internal import Commands
internal import Search
internal import Store

extension Replica {
    /// The number of secondary indexes in its catalog.
    public var indexCount: Int { state.context.indexCount }
    /// The memory of its secondary indexes, in bytes.
    public var indexBytes: Int { state.context.keyspace.derivedBytes }
    /// Whether it could not serve queries now, because it is scanning its keys for an index.
    public var isBuildingIndexes: Bool { state.context.indexer?.isBuilding ?? false }

    /// Leaves the waiting queries to the next turn.
    public func deferQueries() { state.context.indexer?.deferQueries() }
    /// Whether reads or queries are left for the next turn.
    public var hasMoreToServe: Bool { reader.hasMoreToServe }
    /// About the nanoseconds that queries have taken since the last call.
    public func takeQueryWork() -> Int { state.context.indexer?.takeQueryWork() ?? 0 }

    /// Does this turn's work on the secondary indexes.
    ///
    /// - Parameters:
    ///   - groups: the number of groups that share the turn.
    ///   - mayBuild: whether it may scan keys for new indexes in this turn.
    ///   - mayGrow: whether the node has memory for more.
    /// - Returns: about the nanoseconds that scanning took, and whether the last segments of dropped indexes have just been
    ///   freed. Nil if it has no indexes.
    public mutating func maintainIndexes(groups: Int, mayBuild: Bool, mayGrow: Bool)
        -> (buildWork: Int, hasFreed: Bool)?
    {
        guard state.context.indexer != nil || indexesCheckedAt != state.applied, hasState,
            !isRunningScript
        else { return nil }
        // Only leaders serve queries, and these replicas never become one.
        guard !isWitness, !isReader, !state.isRetired else {
            state.context.takeIndexer()
            return nil
        }
        indexesCheckedAt = state.applied
        guard let indexer = state.context.indexerIfNeeded() else { return nil }
        let budget = Work.millisecond * max(1, 16 / max(1, groups))
        var building = Work(budget: mayBuild ? Work.millisecond : 0)
        let hasFreed = indexer.maintain(
            state.context.keyspace, budget: budget, building: &building, mayGrow: mayGrow)
        // The keyspace remembers the cold values that were read, until a command ends.
        state.context.keyspace.endCommand()
        if indexer.isUnused { state.context.takeIndexer() }
        return (building.spent, hasFreed)
    }
}
