internal import CSkein
public import Tiering
public import UV

/// Executes the engine's store commands on other threads, and delivers their events on the loop. The engine bounds the
/// commands in flight. Loop thread only.
///
/// Each kind of work has its own threads, so that a load for a client never waits behind a snapshot's loads, and a put
/// never waits behind a compaction.
///
/// A failure of the storage engine stops the node. The command that met it cannot be completed, and a restart is the only way of
/// rebuilding the store that is exercised all the time.
public final class StoreThreads {
    /// Threads that share a queue.
    private final class Pool: Sendable {
        private struct State {
            var queue: [StoreCommand] = []
            var isStopping = false
        }

        private let monitor = Monitor(State())

        /// - Parameter nice: the threads' scheduling priority.
        init(
            _ name: String, count: Int, nice: Int32, _ store: any ValueStore,
            _ events: Mailbox<StoreEvent>
        ) throws(UVError) {
            for _ in 0..<count {
                try UV.Thread(name: name) { [monitor] in
                    if nice > 0 { skein_yield_to_others(nice) }
                    while let command = Self.next(monitor) {
                        events.post(command.execute(on: store))
                    }
                }.detach()
            }
        }

        private static func next(_ monitor: Monitor<State>) -> StoreCommand? {
            var next: StoreCommand?
            _ = monitor.wait { state -> Bool? in
                guard !state.isStopping else { return false }
                guard !state.queue.isEmpty else { return nil }
                next = state.queue.removeFirst()
                return true
            }
            return next
        }

        func submit(_ command: StoreCommand) { monitor.updateForOne { $0.queue.append(command) } }

        func stop() { monitor.update { $0.isStopping = true } }
    }

    private let events = Mailbox<StoreEvent>()
    private let loads: Pool
    private let backgroundLoads: Pool
    private let puts: Pool
    private let deletions: Pool

    public init(_ store: any ValueStore, on loop: Loop, onEvent: @escaping (StoreEvent) -> Void)
        throws(UVError)
    {
        // Where CPUs are scarce, the event loop has priority, and with it the reads of hot keys.
        loads = try Pool("skein-load", count: 4, nice: 5, store, events)
        backgroundLoads = try Pool("skein-readahead", count: 3, nice: 10, store, events)
        puts = try Pool("skein-spill", count: 1, nice: 0, store, events)
        deletions = try Pool("skein-delete", count: 1, nice: 0, store, events)
        try events.attach(to: loop, onMessage: onEvent)
    }

    public func carryOut(_ command: StoreCommand) {
        switch command {
        case .get(let values): (values.isBackground ? backgroundLoads : loads).submit(command)
        case .put: puts.submit(command)
        case .delete: deletions.submit(command)
        }
    }

    /// Drops waiting commands. It does not wait for running ones: a compaction may take minutes, and nothing in the store
    /// is worth keeping.
    public func stop() {
        for pool in [loads, backgroundLoads, puts, deletions] { pool.stop() }
        events.detach()
    }
}
