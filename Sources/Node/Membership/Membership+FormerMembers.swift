internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import Raft
internal import Settings

/// Keeps founders whose directories are empty from founding a second cluster. Any one of them can prevent it by becoming
/// mute, because a bootstrap needs all. A founder learns of the first cluster in two ways:
///
/// 1. Its host has a record outside the directory (`Configuration.wasMember`).
/// 2. A surviving member connects. The founders do not know the nodes that joined later, so these keep dialing once they
///    have lost all founders, and the founders wait long enough for that (`Configuration.foundingDelay`).
extension Membership {
    /// The pause between two dials of a founder on this machine. Other machines are dialed with the usual backoff.
    private static let localRedialInterval = Interval.milliseconds(100)

    // MARK: On founders

    /// Mutes this node if its directory belongs to no cluster although `evidence` shows that there is one.
    mutating func refuseToFound(
        because evidence: String, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard status.membership == .empty, status.muteReason == nil else { return }
        becomeMute(
            "this node's data directory is empty, but \(evidence): this node waits to join again with a new node id",
            &context)
        // The other founders would be a majority without this one.
        sendHelloAgain(&peers, context)
    }

    /// Whether `hello` comes from a member of a cluster that was founded without this node's empty directory.
    func isFromExistingCluster(_ hello: Hello) -> Bool {
        status.membership == .empty && hello.membership == .bound
            && !hello.admitted.contains(identity.admitted)
    }

    /// Call it when another founder is admitted while this node's directory belongs to no cluster.
    mutating func founderLinked(
        _ hello: Hello, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        // The cluster that muted this node may be its own: nodes that joined later do not know the founders' directories.
        if status.mayEnter, hello.membership == .bound, hello.admitted.contains(identity.admitted) {
            status.unmute()
        }
        // That founder may have started just now, and survivors need the whole delay to find it.
        foundsAt = .distantFuture
        considerBootstrap(peers, &context)
    }

    /// Whether surviving members have had the time to connect. Call it while all founders report empty directories.
    mutating func hasAwaitedSurvivors(_ context: borrowing NodeContext) -> Bool {
        let due = min(foundsAt, context.now.boot + context.configuration.foundingDelay)
        foundsAt = due <= context.now.boot ? .distantFuture : due
        return due <= context.now.boot
    }

    // MARK: On nodes that joined later

    /// Whether this node joined later and has lost touch with all founders, so that they may all have lost their directories.
    /// A link alone proves nothing: it stays open if its other machine loses power.
    func hasLostFounders(_ peers: borrowing Peers, _ context: borrowing NodeContext) -> Bool {
        guard let map, !map.founders.contains(id.raw), status.expulsion == nil else { return false }
        return map.founders.allSatisfy {
            !peers.isLinked(NodeID($0)) || !context.liveness.isUp(NodeID($0), now: context.now.boot)
        }
    }

    /// Dials the peers without a connection if this node has lost all founders. `dialSoon` repeats the dials that fail.
    func lookForFounders(_ peers: inout Peers, _ context: borrowing NodeContext) {
        guard hasLostFounders(peers, context) else { return }
        let dialed = peers.links.openIndices.map { peers.links[$0].dialed }
        for at in peers.indices where peers[at].link == nil && !dialed.contains(peers[at].id) {
            peers.dial(at, at: context.now.boot)
        }
    }

    /// Dials a peer again before a founder at its address would stop waiting.
    func dialSoon(_ at: Int, _ peers: inout Peers, now: Instant) {
        if BindAddress.isLocal(peers[at].host) {
            peers.dial(at, at: now + Self.localRedialInterval)
        } else {
            peers.dialAgain(at, now: now)
        }
    }
}
