internal import Bytes
internal import Engine
internal import NodeCore
internal import UV

/// The cluster port: accepts connections and passes each on according to its greeting. Loop thread
/// only.
final class ClusterListener {
    private unowned let host: NodeHost
    private var listeners: [TCPListener] = []
    /// Connections whose greeting has not arrived, oldest first.
    private var unidentified: [GreetingReader] = []

    init(_ host: NodeHost, _ listeners: [TCPListener]) {
        self.host = host
        add(listeners)
    }

    /// Accepts connections from these, too. A node that runs alone has none at first.
    func add(_ listeners: [TCPListener]) {
        self.listeners += listeners
        for listener in listeners {
            listener.onConnection = { [unowned self] in accept($0) }
            listener.onFailure = { [unowned self] error in
                self.host.say(.warning, "peer-not-accepted error=\"\(error)\"")
            }
        }
    }

    private func accept(_ stream: TCPStream) {
        // Drop the connection that has been silent longest. Peers send their greeting at once, so
        // nobody can keep them out by holding connections open.
        if unidentified.count == ServerLimits.greetingsMax { unidentified.removeFirst().giveUp() }
        stream.setNoDelay()
        unidentified.append(
            GreetingReader(stream, within: ServerLimits.greetingTime) {
                [unowned self] reader, stream, greeting in
                unidentified.removeAll { $0 === reader }
                identified(stream, as: greeting)
            })
    }

    private func identified(_ stream: TCPStream, as greeting: ConnectionGreeting?) {
        switch greeting {
        case .peerLink:
            host.links.open(stream, dialed: nil)
        case .liveness:
            do throws(UVError) {
                host.livenessThread.adopt(descriptor: try stream.duplicateDescriptor())
            } catch {
                host.say(.warning, "liveness-not-accepted error=\"\(error)\"")
            }
            // Closes only this loop's descriptor; the liveness thread has a duplicate.
            stream.close()
        case .relay(let node):
            host.relays.open(stream, to: node)
        case nil:
            let address = stream.peerAddress?.description ?? "unknown"
            host.say(.notice, "unknown-protocol-at-cluster-port addr=\(address)")
            stream.close()
        }
    }

    /// Stops accepting connections.
    func close() {
        for listener in listeners { listener.close() }
    }
}
