internal import Settings
internal import UV

/// The parsed addresses of the `bind` directive.
struct BindAddresses: Sendable {
    private struct Entry: Sendable {
        var address: Address
        /// Skipped if the machine does not have this address.
        var isOptional: Bool
    }

    private let entries: [Entry]

    /// Throws if a word is not an address.
    init(_ words: [BindAddress]) throws(UVError) {
        var entries: [Entry] = []
        for word in words {
            entries.append(
                Entry(
                    address: try Address(host: word.address, port: 0), isOptional: word.isOptional))
        }
        self.entries = entries
    }

    /// Listens on `port` of every address. Connections are accepted once the loop runs.
    func listen(port: UInt16, backlog: Int, on loop: Loop) throws(UVError) -> [TCPListener] {
        var listeners: [TCPListener] = []
        for entry in entries {
            do throws(UVError) {
                listeners.append(
                    try TCPListener(
                        loop, address: entry.address.with(port: port),
                        backlog: Int32(clamping: backlog)))
            } catch {
                let isAbsent = error.name == "EADDRNOTAVAIL" || error.name == "EAFNOSUPPORT"
                if entry.isOptional, isAbsent { continue }
                for listener in listeners { listener.close() }
                throw error
            }
        }
        return listeners
    }

    /// The local address for connections to `remote`: the first `bind` address of the same family,
    /// so that firewalls can identify the node by it. Nil if the system should choose.
    func source(for remote: Address) -> Address? {
        let candidates = entries.map(\.address).filter { $0.isIPv6 == remote.isIPv6 }
        guard let first = candidates.first, !first.isWildcard else { return nil }
        // A loopback address cannot reach other machines.
        if first.isLoopback, !remote.isLoopback {
            return candidates.first { !$0.isLoopback && !$0.isWildcard }
        }
        return first
    }
}
