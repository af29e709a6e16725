internal import Bytes
internal import Coordination
internal import Raft

/// The node's side of its `Coordinator`: who waits for which job, and what waits at the groups' leaders for it.
struct CoordinatedCommands {
    struct Client {
        let item: CommandQueue.Item
        /// A blocking command's wait does not count as its duration.
        let isBlocking: Bool
    }

    /// Made with the first command over several groups.
    var coordinator: Coordinator?
    /// By job.
    var clients: [UInt64: Client] = [:]
    /// By round, the numbers of the peeks among their groups' waiters.
    var peeks: [UInt32: [(group: GroupID, number: UInt64)]] = [:]
    /// When the groups that this node leads are searched for orphans next.
    var orphanCheckAt = Instant.distantFuture
    /// The groups without a majority, and when that is computed again.
    var unavailableGroups: [GroupID] = []
    var availabilityCheckAt = Instant(nanoseconds: .min)

    var hasWork: Bool { coordinator?.hasWork ?? false }
    var deadline: Instant { min(orphanCheckAt, coordinator?.deadline ?? .distantFuture) }

    /// What to add to the waiters of all routes to get the number of blocked clients.
    var blockedSurplus: Int {
        (coordinator?.blockedCount ?? 0) - peeks.values.reduce(0) { $0 + $1.count }
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for client in clients.values { counts[client.item.session, default: 0] += 1 }
    }

    func checkInvariants() { coordinator?.checkInvariants(awaited: clients.count) }
}

extension Session {
    /// Stands for the session's next command while the coordinator has it.
    func nextItem(_ command: UInt16, now: ClockReading) -> CommandQueue.Item {
        CommandQueue.Item(
            session: id, ticket: nextTicket, encodedBytes: 0, command: command, queuedAt: now.boot)
    }
}

extension SessionID {
    /// Stands for a round of the coordinator in the routes' queues; never assigned to a connection.
    init(round: UInt32) { self.init(index: .max - 1, generation: round) }

    var round: UInt32? { index == .max - 1 ? generation : nil }
}
