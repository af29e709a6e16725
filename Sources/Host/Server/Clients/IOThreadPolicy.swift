internal import Settings
internal import UV

/// How many threads serve clients, by `io-threads`.
struct IOThreadPolicy {
    /// More would only wait for the thread that executes the commands.
    private static let automaticThreadsMax = 4
    /// So few connections hardly fill the loop's thread, and another thread would add two wake-ups to each of their requests.
    private static let automaticDirectConnections = 8

    /// Including the loop's thread.
    let threads: Int
    /// While the node has fewer connections, new ones stay on the loop's thread.
    let directConnections: Int

    /// - Parameter cores: that the process may use.
    init(directive: Int, cores: @autoclosure () -> Int) {
        // The other half is for the log, the snapshots and the kernel's network stack.
        threads = directive > 0 ? directive : max(1, min(cores() / 2, Self.automaticThreadsMax))
        directConnections = directive > 0 ? 0 : Self.automaticDirectConnections
    }

    init(_ configuration: Configuration) {
        self.init(directive: configuration.ioThreads, cores: Self.availableCores)
    }

    /// By the process's CPU affinity and its control group's quota, at the start.
    private static let availableCores = Int(
        min(Double(availableProcessors()), ControlGroup.cpuLimit() ?? .infinity))
}
