public import Bytes
public import Raft

/// The moment of an event, as a node tells it to its replicas.
public struct Moment {
    public let now: Instant
    /// The cluster clock, in milliseconds; nil while the node has none.
    public let clock: Int64?
    /// How far the cluster clock is ahead of the date, in milliseconds.
    public let ahead: Int64
    public let liveness: PairLiveness
    /// Nil if nothing is known that limits memory.
    public let memory: MemoryShare?
    /// The memory that the node's clients may use, in bytes; nil while the cluster's version has no `ReplyRetention`.
    public let clientBytes: Int?

    public init(
        now: Instant, clock: Int64?, ahead: Int64, liveness: PairLiveness,
        memory: MemoryShare? = nil, clientBytes: Int? = nil
    ) {
        self.clientBytes = clientBytes
        self.memory = memory
        self.now = now
        self.clock = clock
        self.ahead = ahead
        self.liveness = liveness
    }
}

/// One group's share of the free memory, in bytes: see `AllocationBudget.Ceilings`.
public struct MemoryShare: Equatable, Sendable {
    /// More than any machine has, and far from overflow.
    public static let unlimited = 1 << 50

    public var soft: Int
    public let hard: Int
    /// Not divided among the groups, so that each can hold a large value. Nil if no node has a `maxmemory`.
    public let overshoot: Int?
    /// The only limit of a tenant group, in the place of `hard`.
    public let tenants: Int

    public init(soft: Int, hard: Int, overshoot: Int? = nil, tenants: Int = unlimited) {
        (self.soft, self.hard, self.overshoot, self.tenants) = (soft, hard, overshoot, tenants)
    }
}
