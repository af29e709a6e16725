public import Bytes
public import Coordination
public import NodeCore
internal import Raft

/// The node's side of its `Coordinator`: who waits for which job, and what waits at the groups' leaders for it.
public struct CoordinatedCommands {
    public struct Client {
        public let item: CommandQueue.Item
        /// A blocking command's wait does not count as its duration.
        let isBlocking: Bool
    }

    /// Made with the first command over several groups.
    public internal(set) var coordinator: Coordinator?
    /// By job.
    public internal(set) var clients: [UInt64: Client] = [:]
    /// By round, the numbers of the peeks among their groups' waiters.
    var peeks: [UInt32: [(group: GroupID, number: UInt64)]] = [:]
    /// When the groups that this node leads are searched for orphans next.
    var orphanCheckAt = Instant.distantFuture
    /// The groups without a majority, and when that is computed again.
    var unavailableGroups: [GroupID] = []
    var availabilityCheckAt = Instant(nanoseconds: .min)

    public var hasWork: Bool { coordinator?.hasWork ?? false }
    public var deadline: Instant { min(orphanCheckAt, coordinator?.deadline ?? .distantFuture) }

    /// What to add to the waiters of all routes to get the number of blocked clients.
    var blockedSurplus: Int {
        (coordinator?.blockedCount ?? 0) - peeks.values.reduce(0) { $0 + $1.count }
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for client in clients.values { counts[client.item.session, default: 0] += 1 }
    }

    public func checkInvariants() { coordinator?.checkInvariants(awaited: clients.count) }
}

extension SessionID {
    /// Stands for a round of the coordinator in the routes' queues; never assigned to a connection.
    public init(round: UInt32) { self.init(index: .max - 1, generation: round) }

    public var round: UInt32? { index == .max - 1 ? generation : nil }
}
