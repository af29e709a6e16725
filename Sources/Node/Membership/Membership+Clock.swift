internal import Bytes
internal import Commands
public import NodeCore
internal import Peers
public import Raft
internal import Replication
internal import Store

/// Maintains the cluster clock, once a second. It provides the time for everything that concerns
/// expiry. The rules are in `ClusterClock`.
extension Membership {
    /// Notes that a replica has applied entries up to log time `time`, in milliseconds.
    public mutating func noteLogTime(_ time: Int64, _ context: borrowing NodeContext) {
        clusterClock.noteLogTime(time, at: context.now.boot)
    }

    // MARK: Once a second

    mutating func watchClocks(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard context.now.boot >= clusterClock.checkAt, map != nil,
            control.replicas.contains(.system)
        else {
            return
        }
        let own = context.now.wall - context.now.boot.milliseconds
        let dates = peers.all.map {
            (node: $0.id, dates: context.liveness.dates(of: $0.id, now: context.now.boot))
        }
        let walls = [own...own] + dates.compactMap { $0.dates?.wall }
        if knowsSystemGroup(control.replicas) {
            leadClock(
                walls, running: dates.compactMap { $0.dates?.clusterClock }, &control, peers,
                &context)
        } else {
            let leader = control.replicas[.system].core.leader
            let running = dates.filter { $0.dates?.clusterClock != nil }
            let chosen =
                running.first { $0.node == leader }
                ?? (clusterClock.offset == nil ? running.first : nil)
            if let clock = chosen?.dates?.clusterClock { clusterClock.follow(clock) }
        }
        for group in control.replicas.ids {
            clusterClock.reach(
                control.replicas[group].state.context.keyspace.logTime, at: context.now.boot)
        }
        context.liveness.clusterClock = clusterClock.offset
        context.cluster.clockOffset = clusterClock.offset
        guard clusterClock.compared(at: context.now.boot) else { return }
        reportClock(of: id, own...own, &context)
        for (node, dates) in dates {
            if let wall = dates?.wall { reportClock(of: node, wall, &context) }
        }
    }

    /// Whether this node leads the system group and has applied everything that earlier leaders
    /// logged.
    private func knowsSystemGroup(_ replicas: borrowing LocalReplicas) -> Bool {
        replicas[.system].core.committedInTerm
            && replicas[.system].state.applied >= replicas[.system].core.termStartIndex
    }

    private mutating func leadClock(
        _ walls: [ClosedRange<Int64>], running: [ClosedRange<Int64>],
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        if clusterClock.offset == nil {
            if let clock = running.first {
                clusterClock.follow(clock)
            } else {
                startClock(walls, now: context.now.boot, control.replicas, peers, &context)
            }
        }
        let next = clusterClock.compare(walls, of: peers.count + 1, ahead: context.cluster.ahead)
        context.cluster.clockOffset = clusterClock.offset
        guard next != context.cluster.ahead,
            control.proposeDate(ahead: next, context.moment)
        else { return }
        context.log(
            .warning,
            "date-changed ms=\(context.cluster.ahead - next) reason=\"the wall clocks of a majority were set\" effect=\"keys keep their remaining time to live\""
        )
    }

    private mutating func startClock(
        _ walls: [ClosedRange<Int64>], now: Instant, _ replicas: borrowing LocalReplicas,
        _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        let mayGuess = now - context.diagnostics.startedAt >= EngineLimits.clockTimeout
        var newest = Int64.min / 2
        for group in replicas.ids {
            // Entries that are not applied yet may have a later time. The clock would jump to it, and keys that were
            // written meanwhile would expire early.
            guard mayGuess || replicas[group].state.applied >= replicas[group].core.lastIndex else {
                return
            }
            newest = max(newest, replicas[group].state.context.keyspace.logTime - now.milliseconds)
        }
        // In the end, the voters that elected this leader must suffice, even if read replicas or replaced nodes are down.
        let voters = replicas[.system].core.members.voters
        let absent = peers.all.count {
            mayGuess && !voters.contains($0.id) && !context.reaches($0.id)
        }
        clusterClock.start(
            walls, of: max(walls.count, peers.count + 1 - absent), ahead: context.cluster.ahead,
            newest: newest,
            mayGuess: mayGuess)
        if clusterClock.offset != nil {
            context.log(.notice, "clock-started wall-clocks=\(walls.count) of=\(peers.count + 1)")
        }
    }

    // MARK: Reports

    private mutating func reportClock(
        of node: NodeID, _ wall: ClosedRange<Int64>, _ context: inout NodeContext
    ) {
        let distance = clusterClock.distance(of: wall, ahead: context.cluster.ahead)
        guard clusterClock.noteWall(of: node, distance: distance) else { return }
        if clusterClock.isOff(node) {
            context.log(
                .warning,
                "wall-clock-off node=\(context.name(of: node)) ms=\(distance) effect=\"ignored for expiry, correct this clock\""
            )
        } else {
            context.log(.notice, "wall-clock-corrected node=\(context.name(of: node))")
        }
    }

    /// `ok`, `pace` (it runs faster or slower than this node's clock, and is ignored for leases),
    /// or `wall` (its date differs from the majority's).
    public func clockState(of peer: NodeID, _ context: borrowing NodeContext) -> String {
        if context.liveness.clockDisagrees(with: peer) { return "pace" }
        return clusterClock.isOff(peer) ? "wall" : "ok"
    }

    /// For INFO: this node's wall clock relative to the cluster's date, and how far log time is
    /// ahead of the date.
    public func clockLines(_ context: borrowing NodeContext) -> [String] {
        guard let time = clusterClock.time(at: context.now.boot) else { return ["raft_clock:none"] }
        return [
            "raft_clock:\(clusterClock.isOff(id) ? "wall" : "ok")",
            "raft_clock_wall_ahead_ms:\(context.now.wall - (time - context.cluster.ahead))",
            "raft_log_time_ahead_ms:\(context.cluster.ahead)",
        ]
    }
}
