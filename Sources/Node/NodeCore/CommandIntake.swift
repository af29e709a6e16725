public import Bytes
public import Raft
public import Replication

/// What `Routing` may do with the replicas: submit the commands of this node's clients, within this node's limits.
/// The functions are those of `Replica`.
public struct CommandIntake: ~Copyable {
    public fileprivate(set) var replicas: LocalReplicas

    /// Adds a run of writes to the group's next entry. False when the leader cannot accept it now.
    public mutating func add(
        in group: GroupID, run: Span<UInt8>, queuedAt: Instant?, hasScripts: Bool,
        _ context: borrowing NodeContext
    ) -> Bool {
        replicas[group].add(
            run: run, queuedAt: queuedAt, refusing: context.growthRefusal(in: group),
            entryBytes: context.limits.batchBytes, hasScripts: hasScripts, context.moment)
    }

    /// Logs a fragment of a large command. False when the leader cannot accept it now.
    public mutating func addFragment(
        in group: GroupID, of command: UInt64, offset: Int, _ bytes: Span<UInt8>,
        _ context: borrowing NodeContext
    ) -> Bool {
        replicas[group].addFragment(
            of: command, from: context.origin, offset: UInt64(offset), bytes, context.moment)
    }

    /// Tells the leader which clients wait.
    public mutating func receive(
        in group: GroupID, news: Span<UInt8>, _ context: borrowing NodeContext
    ) {
        do throws(DecodeError) {
            try replicas[group].receive(
                news: news, from: context.origin,
                refusing: context.growthRefusal(in: group),
                now: context.now.boot)
        } catch {
            invariantFailed("own news cannot be read: \(error)")
        }
    }

    /// Adds a run of reads to the backlog.
    public mutating func add(
        in group: GroupID, reads: Span<UInt8>, _ queue: OriginQueue, now: Instant
    ) {
        replicas[group].add(reads: reads, queue, now: now)
    }

    /// Takes placed reads back, to send them as ordinary ones.
    public mutating func takePlacedReads(
        in group: GroupID, at positions: [Int]
    ) -> [Replica.TakenRead] {
        replicas[group].takePlacedReads(at: positions)
    }

    /// Makes one request for all reads in a follower's backlog that have none.
    public mutating func requestReadIndex(
        in group: GroupID, now: Instant
    ) -> (number: UInt64, wantsTime: Bool) {
        replicas[group].requestReadIndex(now: now)
    }
}

extension LocalReplicas {
    /// Lends the replicas to `Routing`.
    public mutating func withIntake(_ body: (inout CommandIntake) -> Void) {
        var intake = CommandIntake(replicas: self)
        body(&intake)
        self = intake.replicas
    }
}
