internal import Bytes
internal import DequeModule
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication

/// A route's reads that a replica serves in place of the leader: see `Router+ReplicaReads`.
struct ReplicaReads: ~Copyable {
    var queue: CommandQueue
    var remote = NearestReplica()
    /// The sessions of which the replica has declined a read in this turn.
    var declined: Set<SessionID> = []
    /// The replica has refused the stream, lost its link or fallen behind in this turn.
    var hasFailed = false
    /// Until when the last failure counts as recent.
    var failedUntil = Instant(nanoseconds: .min)
    /// For stale reads, the demands of the queue's newest reads, at least from its floor on.
    private var demands = Deque<ReadDemand>()
    private var restartedAt = Instant(nanoseconds: .min)

    /// - Parameter place: see `CommandQueue.init`.
    init(_ place: UInt64) { queue = CommandQueue(place) }

    /// The other node that serves the reads; nil if there is none.
    var node: NodeID? { remote.chosen?.node }
    var needsRouting: Bool { !queue.isEmpty || hasFailed }

    /// Since when the current replica has made no progress with the oldest read.
    var stalledSince: Instant? { queue.awaitedInVainSince.map { max($0, restartedAt) } }

    /// Sets the demand of the read that was just appended.
    mutating func demandOfLast(_ demand: ReadDemand) {
        demands.append(demand)
        demands.removeFirst(demands.count - Int(queue.next - queue.floor))
    }

    /// Sends all pending reads again, and ignores the replies to earlier copies.
    mutating func restart(now: Instant) {
        queue.restart(now: now)
        declined.removeAll()
        hasFailed = false
        restartedAt = now
    }

    /// Appends the demands of a run that was taken from the queue.
    func encodeDemands(of run: Span<UInt8>, into output: inout ByteBuffer) {
        var reader = ByteReader(run)
        guard let header = try? RunHeader(from: &reader) else {
            invariantFailed("a queued run cannot be read")
        }
        let first = demands.count - Int(queue.next - header.first)
        for at in first..<first + header.count { demands[at].encode(into: &output) }
    }

    /// Whether each pending read has its demand.
    var hasDemands: Bool { demands.count >= queue.next - queue.floor }
}
