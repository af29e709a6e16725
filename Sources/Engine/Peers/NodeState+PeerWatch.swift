internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// What a node records about a peer once a second.
struct PeerWatch {
    /// Since when the peer has been healthy, over one link to one process; nil when it is not.
    var wellSince: Instant?
    /// The link over which it has been healthy.
    var link: LinkID?
    /// How long it must have been healthy before leadership is transferred to it.
    var calm = EngineLimits.calmTime
    /// Whether its clock was found to run at a different speed.
    var clockDisagrees = false
}

/// Checks once a second whether promises of earlier starts have expired, whether the peers' clocks
/// are reliable, and whether a peer should lead instead of this node.
///
/// A preference is a hint (`leader-priority`): elections ignore it, and a leader transfers
/// leadership when all is calm. Every node sends its own priority in its pings, so all nodes see
/// the same order and leadership does not wander. A preferred member that cannot keep the
/// leadership gets it back later each time.
extension NodeState {
    mutating func watchPeers(now: ClockReading) {
        guard peers.beginWatch(now: now.boot) else { return }
        liveness.priority = configuration.leaderPriority
        for at in peers.indices {
            watchClock(at)
            watchHealth(at, now: now.boot)
        }
        tellAwaited(now: now.boot)
        considerPreference(now: now)
        spreadLeaders(now: now)
        considerPromises(now: now.boot)
    }

    /// Whether this node leads a group although a peer has a higher priority. Then the check runs
    /// once a second even when nothing else happens.
    var prefersPeer: Bool {
        guard !shutdown.hasBegun else { return false }
        for at in peers.indices
        where liveness.priority(of: peers[at].id) > configuration.leaderPriority {
            for group in replicas.ids where replicas[group].isLeader {
                return true
            }
        }
        return false
    }

    private mutating func watchClock(_ at: Int) {
        let disagrees = liveness.clockDisagrees(with: peers[at].id)
        guard peers.noteClock(at, disagrees: disagrees) else { return }
        if disagrees {
            log(
                .warning,
                "clock-disagrees peer=\(peers[at].name) limit=\(configuration.clockDriftLimit)% effect=\"leases do not rely on it\""
            )
        } else {
            log(.notice, "clock-agrees peer=\(peers[at].name)")
        }
    }

    /// A peer is healthy if it answers over the same link as before, has room on its disk, lacks no
    /// entry that it acknowledged, has a clock that agrees with this node's, and has loaded its data.
    private mutating func watchHealth(_ at: Int, now: Instant) {
        let peer = peers[at]
        let isWell =
            peers.isLinked(peer.id) && liveness.isUp(peer.id, now: now)
            && peer.space == .ample && peer.hello?.mayLackEntries == false
            && !peer.watch.clockDisagrees && !liveness.isLoading(peer.id)
        peers.noteHealth(at, isWell: isWell, now: now)
    }

    private mutating func considerPreference(now: ClockReading) {
        guard prefersPeer, room.onDisk == .ample else { return }
        // A peer that gets several groups at once must wait longer next time, but not for the
        // second group.
        var handedTo: [Int] = []
        let moment = moment(now)
        for group in replicas.ids where replicas[group].isLeader {
            guard let at = preferredPeer(for: group, now: now.boot) else { continue }
            guard replicas[group].transferLeadership(to: peers[at].id, moment) else { continue }
            if !handedTo.contains(at) { handedTo.append(at) }
            log(
                .notice,
                "leader-transfer group=\(group) to=\(peers[at].name) reason=leader-priority"
            )
        }
        for at in handedTo { peers.preferred(at) }
    }

    /// The peer that should lead a group instead of this node: the one with the highest priority
    /// among those that have been healthy for long enough and lack almost no entries. nil if this
    /// node should continue to lead.
    private func preferredPeer(for group: GroupID, now: Instant) -> Int? {
        var best: (at: Int, priority: Int)?
        for follower in replicas[group].followersWithKeys
        where map?.member(follower.id.raw)?.isDrained != true {
            guard canTakeOver(follower, group, now: now), let at = peers.index(of: follower.id)
            else { continue }
            let priority = liveness.priority(of: follower.id)
            if priority > best?.priority ?? configuration.leaderPriority { best = (at, priority) }
        }
        return best?.at
    }
}
