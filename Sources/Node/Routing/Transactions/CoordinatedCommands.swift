internal import Bytes
public import Coordination
public import NodeCore
internal import Raft

/// The router's bookkeeping for its `Coordinator`: which client waits for which job, and which peeks are registered at
/// the groups' leaders.
public struct CoordinatedCommands {
    public struct Client {
        let item: CommandQueue.Item
        /// A blocking command's wait does not count as its duration.
        let isBlocking: Bool
        /// More than one for a `PipelineBatch`, whose first command is `item`.
        var commandCount = 1
    }

    /// Created for the first cross-group transaction.
    public internal(set) var coordinator: Coordinator?
    /// Keyed by job number.
    var clients: [UInt64: Client] = [:]
    /// For each round, the waiter number of each peek in its group.
    var peeks: [UInt32: [(group: GroupID, number: UInt64)]] = [:]
    /// When to next check the groups that this node leads for orphaned transactions.
    var orphanCheckAt = Instant.distantFuture
    /// The groups without a majority, and when to recompute the list.
    var unavailableGroups: [GroupID] = []
    var availabilityCheckAt = Instant(nanoseconds: .min)

    var hasWork: Bool { coordinator?.hasWork ?? false }
    var deadline: Instant { min(orphanCheckAt, coordinator?.deadline ?? .distantFuture) }

    /// What to add to the waiters of all routes to get the number of blocked clients.
    var blockedSurplus: Int {
        (coordinator?.blockedCount ?? 0) - peeks.values.reduce(0) { $0 + $1.count }
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for client in clients.values {
            counts[client.item.session, default: 0] += client.commandCount
        }
    }

    func checkInvariants() { coordinator?.checkInvariants(awaited: clients.count) }
}

extension SessionID {
    /// Stands for a round of the coordinator in the routes' queues; never assigned to a connection.
    init(round: UInt32) { self.init(index: .max - 1, generation: round) }

    public var round: UInt32? { index == .max - 1 ? generation : nil }
}
