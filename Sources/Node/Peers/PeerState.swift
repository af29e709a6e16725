public import Bytes
public import NodeCore
public import PeerProtocol
public import Raft

/// What this node knows of one peer, across links.
public struct PeerState {
    public let id: NodeID
    public let name: String
    public internal(set) var host: String
    public internal(set) var port: Int
    /// A newer member, or this node, has the same name and address. Dials to that member find whichever of the two runs.
    public var isShadowed = false
    /// The member that replied at this peer's address, for as long as it stays linked. The map may spell its address differently.
    var occupant: NodeID?
    /// When the link was lost, or when the peer was added if it has never had one.
    public internal(set) var unlinkedSince: Instant
    /// The admitted link.
    public internal(set) var link: LinkID?
    /// The peer's last admitted hello.
    public internal(set) var hello: Hello? {
        didSet { space = hello.flatMap { LogSpace(rawValue: $0.logSpace) } ?? .ample }
    }
    /// How much space its disk has, according to that hello.
    public private(set) var space = LogSpace.ample
    /// How well its disk responds, according to that hello.
    public var disk: DiskCondition { hello?.disk ?? .ok }
    /// Whether its disk has space and responds promptly.
    public var isDiskHealthy: Bool { space == .ample && disk == .ok }
    /// When to dial next; nil if no dial is scheduled.
    var dialAt: Instant?
    /// How long to wait after the next failure.
    var backoff = PeerState.backoffMin
    /// When this node last dialed a peer with a lower id, which should have dialed itself.
    var lookedForAt = Instant(nanoseconds: .min)
    /// The last refusal, by the peer or by this node, so that each reason is logged once.
    public internal(set) var lastRefusal = ""
    /// The reason for the last refusal, without the rest of the log line.
    public internal(set) var connectionError = ""
    /// No snapshot is sent to the peer before this time: it had no space for the last one.
    public internal(set) var snapshotRetryAt = Instant(nanoseconds: .min)
    /// Until this time the peer catches up from the log where possible, because it failed to store the last snapshot.
    public internal(set) var prefersLogUntil = Instant(nanoseconds: .min)
    /// Totals over all links to the peer.
    public internal(set) var (bytesSent, bytesReceived) = (0, 0)
    /// Results of the checks that run once a second.
    public internal(set) var watch = PeerWatch()

    static let backoffMin = Interval.milliseconds(50)
    public static let backoffMax = Interval.seconds(1)

    public init(id: NodeID, name: String, host: String, port: Int, now: Instant) {
        unlinkedSince = now
        self.id = id
        self.name = name
        self.host = host
        self.port = port
    }
}
