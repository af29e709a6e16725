public import Bytes
public import Commands
public import RESP
public import Raft
public import Replication

/// What `Clients` may do with the replicas: read keys, and listen to their changes. Nothing here reaches a log.
/// The functions are those of `Replica`.
public struct ReadAccess: ~Copyable {
    public fileprivate(set) var replicas: LocalReplicas

    /// Executes a read under the lease.
    @inline(__always)
    public mutating func read(
        in group: GroupID, _ request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags,
        database: Int, clock: Int64, limit: Int, into output: inout ByteBuffer
    ) -> Replica.ReadOutcome {
        if replicas[group].readLeavesWork(spec) { replicas.wake(group) }
        return replicas[unmarked: group].read(
            request, spec, flags: flags, database: database, clock: clock, limit: limit,
            into: &output)
    }

    /// Whether the replica has every write that was acknowledged by `time`.
    public mutating func isFresh(
        _ group: GroupID, after time: Instant, renewal: Instant, _ moment: Moment
    ) -> Bool {
        replicas[group].isFresh(after: time, renewal: renewal, moment)
    }

    /// Whether the replica has caught up with its own log since the start.
    public mutating func hasReplayed(_ group: GroupID, _ moment: Moment) -> Bool {
        replicas[group].hasReplayed(moment)
    }

    /// Executes a read on the replica's state as it is.
    public mutating func readStale(
        in group: GroupID, _ request: Request, _ spec: CommandSpec, flags: LoggedCommand.Flags,
        database: Int, clock: Int64, hidesDueKeys: Bool, limit: Int, into output: inout ByteBuffer
    ) -> Replica.ReadOutcome {
        replicas[group].readStale(
            request, spec, flags: flags, database: database, clock: clock,
            hidesDueKeys: hidesDueKeys, limit: limit, into: &output)
    }

    /// Places a read between two of this node's writes, and returns its number.
    public mutating func place(
        in group: GroupID, _ request: Request, after previous: UInt64, before next: UInt64,
        flags: LoggedCommand.Flags, database: Int
    ) -> UInt64 {
        replicas[group].place(
            request, after: previous, before: next, flags: flags, database: database)
    }

    /// Executes a step of a cross-group read. False when the replica cannot do so now.
    public mutating func perform(
        in group: GroupID, readStep step: Span<UInt8>, needsLease: Bool, limit: Int,
        _ moment: Moment, into output: inout ByteBuffer
    ) -> Bool {
        replicas[group].perform(
            readStep: step, needsLease: needsLease, limit: limit, moment, into: &output)
    }

    /// Turns the recording of keyspace events on or off.
    public mutating func recordEvents(in group: GroupID, _ isWanted: Bool, notesMisses: Bool) {
        if isWanted != (replicas[group].events != nil) {
            replicas[group].events = isWanted ? KeyspaceEvents() : nil
        }
        if isWanted { replicas[group].events?.notesMisses = notesMisses }
    }
}

extension LocalReplicas {
    /// Lends the replicas to `Clients`.
    @inline(__always)
    public mutating func withReads(_ body: (inout ReadAccess) -> Void) {
        var reads = ReadAccess(replicas: self)
        body(&reads)
        self = reads.replicas
    }
}
