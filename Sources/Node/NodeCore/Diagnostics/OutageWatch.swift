internal import Bytes
internal import Raft

/// Logs when this node loses or regains a peer, and when groups stop or resume serving, as this node sees it.
struct OutageWatch {
    /// For this long after its start, a node expects to lack peers and leaders that it has not seen yet.
    private static let startTime = Interval.seconds(10)

    /// Nil for peers that have not been classified yet.
    private var isReached: [NodeID: Bool] = [:]
    private var hasStarted = false
    private var isAvailable: Bool?
    /// Consecutive checks that found a group unavailable. Every election causes one.
    private var failedChecks = 0

    /// Call about once a second.
    mutating func check(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> [LogLine]
    {
        guard context.whyNoMember == nil, !context.isShuttingDown else { return [] }
        let isStarting = context.now.boot - context.diagnostics.startedAt < Self.startTime
        var lines: [LogLine] = []
        let before = exchange(&isReached, with: [:])
        for peer in context.cluster.peers {
            let reaches = context.reaches(peer.id)
            // A node that was just added has no link yet either.
            guard reaches || before[peer.id] != nil || !isStarting && !hasStarted else { continue }
            isReached[peer.id] = reaches
            guard reaches != before[peer.id] ?? true else { continue }
            let name = context.name(of: peer.id)
            lines.append(
                reaches
                    ? LogLine(.notice, "node-reachable peer=\(name)")
                    : LogLine(.warning, "node-unreachable peer=\(name)"))
        }
        hasStarted = !isStarting

        let health = ClusterHealth(replicas, context)
        failedChecks = health.unavailableCount > 0 ? failedChecks + 1 : 0
        if failedChecks == 0 {
            if isAvailable == false { lines.append(LogLine(.notice, "groups-available")) }
            isAvailable = true
        } else if failedChecks > 1, isAvailable ?? !isStarting {
            let down = health.groups.filter { !$0.value.state.isAvailable }.keys.sorted()
            let names = down.prefix(8).map { "\($0)" } + (down.count > 8 ? ["..."] : [])
            lines.append(
                LogLine(
                    .warning,
                    "groups-unavailable count=\(down.count) groups=\(names.joined(separator: ","))")
            )
            isAvailable = false
        }
        return lines
    }
}

extension NodeContext {
    /// Logs the outages that have begun or ended. Call about once a second.
    public mutating func watchOutages(_ replicas: borrowing LocalReplicas) {
        var watch = diagnostics.outages
        for line in watch.check(replicas, self) { log(line.level, line.text) }
        diagnostics.outages = watch
    }
}
