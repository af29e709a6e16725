// Checks that involve several directives.

internal import Bytes
public import Settings

extension Configuration {
    /// Contradictory directives, with the reason.
    struct Conflict {
        let directives: [String]
        let reason: String
    }

    var conflicts: [Conflict] {
        [
            heartbeatConflict, busyConflict, portConflict, redirectConflict, httpConflict,
            joinConflict, nameConflict, addressConflict, witnessConflict, etcdConflict,
        ]
        .compactMap(\.self) + securityConflicts
    }

    private var heartbeatConflict: Conflict? {
        guard heartbeatInterval + heartbeatInterval >= electionTimeout else { return nil }
        return Conflict(
            directives: ["heartbeat-interval", "election-timeout"],
            reason: "heartbeat-interval (\(heartbeatInterval.milliseconds) ms) must be less "
                + "than half of election-timeout (\(electionTimeout.milliseconds) ms)")
    }

    private var witnessConflict: Conflict? {
        guard witness else { return nil }
        if foundsAlone {
            return Conflict(
                directives: ["witness", "initial-cluster", "join"],
                reason: "a witness cannot be a cluster by itself: set initial-cluster or join")
        }
        guard appendfsync != .always else { return nil }
        return Conflict(
            directives: ["witness", "appendfsync"],
            reason:
                "a witness needs appendfsync always: it forgets what the others have acknowledged")
    }

    private var busyConflict: Conflict? {
        guard busyLimit < electionTimeout else { return nil }
        return Conflict(
            directives: ["busy-limit", "election-timeout"],
            reason: "busy-limit (\(busyLimit.milliseconds) ms) must not be less than "
                + "election-timeout (\(electionTimeout.milliseconds) ms)")
    }

    private var portConflict: Conflict? {
        if !(1...65535).contains(peerPort) {
            return Conflict(
                directives: ["port", "cluster-port"],
                reason: "port + 10000 is above 65535; set cluster-port")
        }
        if clusterPort == 0, clientPort == 0 {
            return Conflict(
                directives: ["port", "cluster-port"],
                reason: "without a port for clients, cluster-port must be set")
        }
        if port == peerPort {
            return Conflict(
                directives: ["port", "cluster-port"],
                reason: "clients and peers need ports of their own")
        }
        return nil
    }

    private var redirectConflict: Conflict? {
        guard redirectPort != 0, [port, peerPort].contains(redirectPort) else { return nil }
        return Conflict(
            directives: ["redirect-port", "port", "cluster-port"],
            reason: "redirect-port needs a port of its own")
    }

    private var httpConflict: Conflict? {
        guard !httpPorts.isEmpty else { return nil }
        if clientPort == 0 {
            return Conflict(
                directives: ["http-port", "port"],
                reason: "http-port needs a port for clients, because HTTP is served through it")
        }
        guard httpPorts.contains(where: [port, peerPort, redirectPort].contains) else { return nil }
        return Conflict(
            directives: ["http-port", "port", "cluster-port", "redirect-port"],
            reason: "HTTP, clients and peers need ports of their own")
    }

    private var joinConflict: Conflict? {
        guard join, initialCluster.count > 1 else { return nil }
        return Conflict(
            directives: ["join", "initial-cluster"],
            reason:
                "a node founds a cluster with others (initial-cluster) or joins one (join yes), not both"
        )
    }

    private var nameConflict: Conflict? {
        guard !initialCluster.isEmpty, !initialCluster.contains(where: { $0.name == nodeName })
        else { return nil }
        return Conflict(
            directives: ["node-name", "initial-cluster"],
            reason: "node-name '\(nodeName)' is not in initial-cluster")
    }

    /// Checks that the other members find this node at its address in `initial-cluster`.
    private var addressConflict: Conflict? {
        guard let own = initialCluster.first(where: { $0.name == nodeName }) else { return nil }
        if own.port != peerPort {
            return Conflict(
                directives: ["initial-cluster", "port", "cluster-port"],
                reason: "initial-cluster says that '\(nodeName)' listens for peers on port "
                    + "\(own.port), but cluster-port is \(peerPort)")
        }
        guard initialCluster.count > 1, BindAddress.isOuter(own.host),
            bind.allSatisfy(\.isLoopback)
        else { return nil }
        return Conflict(
            directives: ["initial-cluster", "bind"],
            reason: "initial-cluster says that '\(nodeName)' is at \(own.host), but it listens on "
                + "\(bind.map(\.text).joined(separator: " ")) only (bind): the other nodes cannot reach it"
        )
    }

    /// Why this node must not found a cluster; nil if it may. A stock redis.conf has `appendfsync everysec`, so that line
    /// alone does not show that its author wants to give up durability.
    public var objectionToRelaxedFounding: String? {
        guard appendfsync != .always, !allowsWriteLoss else { return nil }
        return "a new cluster with 'appendfsync \(appendfsync.rawValue)' could lose acknowledged "
            + "writes in a power failure. Delete that line to keep every write, or add "
            + "'allow-write-loss yes' to accept the loss"
    }

    /// Warnings for the start, one line each: directives without effect, and risky settings.
    public var warnings: [String] {
        let ignored =
            "these directives have no effect in Skein: " + ignoredDirectives.joined(separator: ", ")
        return (ignoredDirectives.isEmpty ? [] : [ignored]) + risks + securityRisks
    }

    private var risks: [String] {
        var risks: [String] = []
        let condition = allowsWriteLoss ? "" : ". A new cluster also needs 'allow-write-loss yes'"
        switch appendfsync {
        case .always: break
        case .everysec:
            risks.append(
                "appendfsync everysec: ACKNOWLEDGED WRITES OF THE LAST SECOND CAN BE LOST when a "
                    + "majority of nodes crashes at the same time\(condition)")
        case .no:
            risks.append(
                "appendfsync no: ACKNOWLEDGED WRITES CAN BE LOST when a majority of nodes crashes "
                    + "at the same time\(condition)")
        }
        if !protectedMode, requirepass.isEmpty, access.users.isEmpty, access.file.isEmpty,
            bind.contains(where: { !$0.isLoopback })
        {
            risks.append(
                "protected-mode no: everybody who reaches this machine can read and change all data"
            )
        }
        if !requirepass.isEmpty,
            access.users.contains(where: {
                $0.first == Array("default".utf8) && $0.contains(Array("nopass".utf8))
            })
        {
            risks.append(
                "requirepass: it has no effect, because the rules of the user default have nopass")
        }
        if eviction.prefixes.contains(where: { $0.hasSuffix("*") }) {
            risks.append("maxmemory-evict-prefixes: * is no wildcard here, but part of the prefix")
        }
        if initialCluster.count > 0, initialCluster.count % 2 == 0 {
            risks.append(
                "initial-cluster: \(initialCluster.count) nodes survive the loss of no more nodes "
                    + "than \(initialCluster.count - 1) do")
        }
        if clientOutputBufferLimit.normal.hardBytes == 0 {
            risks.append(
                "client-output-buffer-limit normal 0: one client that does not read can take all "
                    + "of the memory")
        }
        return risks
    }
}
