internal import Commands
internal import Store

extension Replica {
    /// Whether it could not serve queries now, because it is scanning its keys.
    public var isBuildingDerivedState: Bool { state.context.derivedState?.isBuilding ?? false }

    /// Sets which of its queues of queries `serveReads` may serve in this turn.
    public mutating func allowQueries(fast: Bool, slow: Bool) {
        if !fast { state.context.derivedState?.deferQueries() }
        reader.mayServeSlowQuery = slow
    }
    /// Whether reads or queries are left for the next turn.
    public var hasMoreToServe: Bool { reader.hasMoreToServe }
    /// About the nanoseconds that queries have taken since the last call.
    public func takeQueryWork() -> (fast: Int, slow: Int) {
        state.context.derivedState?.takeQueryWork() ?? (0, 0)
    }

    /// See `DerivedState.maintain`. Returns nil if the replica has no derived state.
    public mutating func maintainDerivedState(groups: Int, mayBuild: Bool, mayGrow: Bool)
        -> (buildWork: Int, hasFreed: Bool)?
    {
        guard state.context.derivedState != nil || derivedStateCheckedAt != state.applied, hasState,
            !isRunningScript
        else { return nil }
        // Only leaders serve queries, and these replicas never become one.
        guard !isWitness, !isReader, !state.isRetired else {
            state.context.takeDerivedState()
            return nil
        }
        derivedStateCheckedAt = state.applied
        guard let derivedState = state.context.derivedStateIfNeeded() else { return nil }
        let done = derivedState.maintain(
            state.context.keyspace, groups: groups, mayBuild: mayBuild, mayGrow: mayGrow)
        // The keyspace remembers the cold values that were read, until a command ends.
        state.context.keyspace.endCommand()
        if derivedState.isUnused { state.context.takeDerivedState() }
        return done
    }
}
