internal import DataFiles
internal import NodeCore
internal import UV

/// The cluster port: accepts connections and passes each on according to its greeting. Loop thread
/// only.
final class ClusterListener {
    private unowned let host: NodeHost
    private var listeners: [TCPListener] = []
    /// Connections whose greeting has not arrived, oldest first.
    private var unidentified: [GreetingReader] = []
    /// Connections in their TLS handshake, oldest first.
    private var unauthenticated: [TCPStream] = []
    private var refusals = RepeatedLines()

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
        let address = stream.peerAddress?.host ?? "unknown"
        let security = host.credentials.peers
        guard let greeting else {
            host.say(
                .notice,
                "unknown-protocol-at-cluster-port addr=\(stream.peerAddress?.description ?? address)"
            )
            return stream.close()
        }
        guard greeting.isSecure == (security != nil) else {
            let who = greeting.isSecure ? "this node" : "it"
            refuse(
                address, "\(who) has neither cluster-secret-file nor tls-cluster, and the other has"
            )
            return stream.close()
        }
        // The liveness thread runs its own handshakes: a busy loop here must not keep peers from it.
        guard let security, greeting.purpose != .liveness else {
            return passOn(stream, for: greeting.purpose)
        }
        if unauthenticated.count == ServerLimits.greetingsMax {
            unauthenticated.removeFirst().close()
        }
        unauthenticated.append(stream)
        stream.startTLS(security, as: .server, within: ServerLimits.greetingTime) {
            [unowned self] error in
            unauthenticated.removeAll { $0 === stream }
            if let error {
                refuse(address, error.reason)
            } else {
                passOn(stream, for: greeting.purpose)
            }
        }
    }

    private func refuse(_ address: String, _ reason: String) {
        let line = "peer-not-authenticated addr=\(address) reason=\"\(reason)\""
        guard refusals.admits(line, now: bootInstant()) else { return }
        host.say(.warning, line)
    }

    private func passOn(_ stream: TCPStream, for purpose: ConnectionGreeting.Purpose) {
        switch purpose {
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
            // The two ends run their own handshake through the relay.
            stream.stopTLS()
            host.relays.open(stream, to: node)
        }
    }

    /// Stops accepting connections.
    func close() {
        for listener in listeners { listener.close() }
    }
}
