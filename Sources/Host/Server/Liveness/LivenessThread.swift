internal import Bytes
internal import Logging
internal import Raft
internal import UV

/// The settings of the liveness thread.
struct LivenessSettings: Sendable {
    var node: NodeID
    var peers: [PeerEndpoint]
    /// Gives the local address of outgoing connections.
    var bind: BindAddresses
    /// The time between two pings.
    var heartbeat: Interval
    /// A connection that is silent for this long is closed.
    var silence: Interval
    /// `token` is what this node sends to prove that it belongs to the cluster; `tokens` are those
    /// it accepts: a checksum of `initial-cluster`, and the cluster's id. Founders know the
    /// checksum before the id, and nodes that joined later know only the id, so a node sends the id
    /// once the membership, or its own `initial-cluster`, has changed.
    var token: UInt64
    var tokens: [UInt64]
    /// Nil if connections are in plaintext.
    var security: TLSContext?
}

/// Runs the liveness exchange on its own thread and loop, so that neither a long command nor a full
/// socket of the main loop delays it.
/// It has TCP connections of its own to the cluster port. UDP would need another rule in every firewall.
final class LivenessThread {
    enum Command: Sendable {
        /// A connection that a peer opened, after its greeting.
        case adopt(descriptor: Int32)
        /// This node's id, its peers or their addresses changed.
        case change(LivenessSettings)
        case stop
    }

    private let commands = Mailbox<Command>()
    private let thread: Thread

    init(_ settings: LivenessSettings, _ liveness: PairLiveness, log: Logger) throws(UVError) {
        let commands = commands
        thread = try Thread(name: "skein-liveness") {
            do throws(UVError) {
                let loop = try Loop()
                let exchange = LivenessExchange(loop, settings, liveness, log: log)
                try commands.attach(to: loop) { command in
                    switch command {
                    case .adopt(let descriptor): exchange.adopt(descriptor: descriptor)
                    case .change(let settings): exchange.change(to: settings)
                    case .stop: loop.stop()
                    }
                }
                loop.run()
                commands.detach()
                exchange.close()
                loop.closeAllHandles()
            } catch {
                // Without this thread the node would hear no peer and hold no lease, so it is
                // better not to run.
                invariantFailed("the liveness thread cannot start: \(error)")
            }
        }
    }

    /// Passes on a connection with a liveness greeting, and the ownership of its descriptor.
    func adopt(descriptor: Int32) { adopter(descriptor) }

    /// `adopt` as a function that any thread may call.
    var adopter: @Sendable (Int32) -> Void {
        let commands = commands
        return { commands.post(.adopt(descriptor: $0)) }
    }

    func change(to settings: LivenessSettings) { commands.post(.change(settings)) }

    /// Stops the exchange, so that this node no longer replies pings. Call `join` afterwards.
    func beginStop() { commands.post(.stop) }

    func join() { thread.join() }
}
