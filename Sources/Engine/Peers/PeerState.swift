internal import Bytes
internal import PeerProtocol
internal import Raft
internal import Replication

/// What this node knows of one peer, across links.
struct PeerState {
    let id: NodeID
    let name: String
    var host: String
    var port: Int
    /// A newer node of the same name uses its address.
    var isReplaced = false
    /// Since when there has been no link.
    var unlinkedSince: Instant
    /// The admitted link.
    var link: LinkID?
    /// The peer's last admitted hello.
    var hello: Hello? {
        didSet { space = hello.flatMap { LogSpace(rawValue: $0.logSpace) } ?? .ample }
    }
    /// How much room its disk has, according to that hello.
    private(set) var space = LogSpace.ample
    /// When to dial next, and how long to wait after the next failure.
    var dialAt: Instant?
    var backoff = PeerState.backoffMin
    /// When this node last dialed a peer with a lower id, which should have dialed itself.
    var lookedForAt = Instant(nanoseconds: .min)
    /// The last refusal, by the peer or by this node, so that each reason is logged once.
    var lastRefusal = ""
    /// The reason of that refusal alone.
    var obstacle = ""
    /// No snapshot is sent to the peer before this time: it had no room for the last one.
    var snapshotRetryAt = Instant(nanoseconds: .min)
    /// Until then it gets no snapshot that the log can replace: it did not take the last one.
    var prefersLogUntil = Instant(nanoseconds: .min)
    /// Over all links to the peer.
    var (bytesSent, bytesReceived) = (0, 0)
    /// Results of the checks that run once a second.
    var watch = PeerWatch()

    static let backoffMin = Interval.milliseconds(50)
    static let backoffMax = Interval.seconds(1)

    init(id: NodeID, name: String, host: String, port: Int, now: Instant) {
        unlinkedSince = now
        self.id = id
        self.name = name
        self.host = host
        self.port = port
    }
}
