internal import Bytes
internal import Cluster
internal import Configuration

/// How far the host has come with its part of a node's first growth.
enum FirstGrowth: Equatable {
    case notAsked, wanted
    case failed(String)
}

/// Before a node that has run alone adds another one, two things must change.
///
/// 1. It must never found a cluster again. If it lost its directory, it would serve an empty one under its old address. That
///    cannot be noted in the directory, so the host writes `join yes` into the configuration file.
/// 2. Other machines need an address for it. It takes the one at which the client has reached it.
extension Engine {
    /// Starts to look for a node at an address, as soon as this node is ready for that. Nil until then.
    mutating func meet(
        _ index: Int, host: String, clientPort: UInt16, peerPort: UInt16, now: ClockReading
    ) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        let members = node.roster.members
        if BindAddress.isLocal(host),
            let far = members.first(where: { BindAddress.isOuter($0.host) })
        {
            return reply(
                index,
                "ERR The member at \(far.host) cannot reach a node at \(host): join through an address that other machines can use"
            )
        }
        let needsAddress =
            members.count == 1 && BindAddress.isLocal(members[0].host) && BindAddress.isOuter(host)
        let address = Self.host(in: sessions[index].localAddress)
        if needsAddress, !BindAddress.isOuter(address) || !node.configuration.initialCluster.isEmpty
        {
            return reply(
                index,
                "ERR Other machines cannot reach this node at \(members[0].host): ask it at an address that they reach, or put 'initial-cluster \(node.configuration.nodeName)=HOST:\(node.configuration.peerPort)' into its configuration, beside 'join yes', and restart it"
            )
        }
        if node.configuration.foundsAlone {
            if case .failed(let problem) = firstGrowth {
                firstGrowth = .notAsked
                return reply(index, Self.wouldFound(because: problem))
            }
            guard !node.diagnostics.host.configurationFile.isEmpty else {
                return reply(index, Self.wouldFound(because: "it has no configuration file"))
            }
            firstGrowth = .wanted
        } else if needsAddress, let map = node.map {
            node.proposeOwnPlace(in: map, host: address, now: now)
        } else {
            return reply(
                index, node.meet(host: host, clientPort: clientPort, peerPort: peerPort, now: now))
        }
        node.waiting.block(&sessions[index], now: now.boot)
        return nil
    }

    private static func wouldFound(because problem: String) -> String {
        "ERR The member that was asked would found another cluster if it lost its data directory, and cannot change that (\(problem)): put 'join yes' into its configuration and restart it, then add nodes"
    }

    /// The host in `10.0.0.1:6379` or `[::1]:6379`.
    private static func host(in address: String) -> String {
        let end = address.lastIndex(of: ":") ?? address.endIndex
        return address[..<end].filter { $0 != "[" && $0 != "]" }
    }

    /// Whether the host is to open the cluster port, append `join yes` to the configuration file, and call `growthPrepared`.
    public var wantsToGrow: Bool { firstGrowth == .wanted }

    /// - Parameter problem: why that has failed; nil if it is done, and durable.
    public mutating func growthPrepared(problem: String?) {
        firstGrowth = problem.map { .failed($0) } ?? .notAsked
        guard problem == nil else { return }
        node.configuration.join = true
        node.log(
            .notice,
            "configuration-changed file=\(node.diagnostics.host.configurationFile) added=\"join yes\""
        )
    }
}
