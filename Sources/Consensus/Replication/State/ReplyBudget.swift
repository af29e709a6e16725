/// The memory that a node has for the replies that a replica produces between two deliveries.
///
/// Applying an entry cannot wait for clients, and a few kilobytes of commands can yield gigabytes of replies. So beyond the budget,
/// replies are discarded, and their clients disconnected. The commands take effect all the same.
public struct ReplyBudget {
    /// The state of the replies that are queued for peers.
    public enum PeerBacklog {
        case low
        /// Peers must take replies from their own replicas, if they have any.
        case high
        /// Only short replies may be added.
        case full
    }

    /// Replies up to this many bytes are never discarded.
    private static let shortReplyBytes = 1024
    /// The budget when clients hold all their memory. The largest of them are evicted after the delivery.
    public static let bytesMin = 16 << 20

    let replyLimit: Int
    private let bytes: Int
    private let peers: PeerBacklog
    private var total: Int { max(bytes, Self.bytesMin) }

    /// - Parameters:
    ///   - replyLimit: the longest reply, in bytes.
    ///   - bytes: what is left for all replies together.
    public init(replyLimit: Int, bytes: Int, peers: PeerBacklog) {
        self.replyLimit = replyLimit
        self.bytes = bytes
        self.peers = peers
    }

    /// The longest reply, in bytes, that may follow `used` bytes of other replies.
    ///
    /// - Parameter isPipelined: whether the client has an earlier command in flight. Such commands get three quarters of the
    ///   budget, so that a deep pipeline leaves space for other clients.
    func limit(after used: Int, isPipelined: Bool, isLocal: Bool) -> Int {
        guard used <= (isPipelined ? total / 4 * 3 : total), isLocal || peers != .full else {
            return Self.shortReplyBytes
        }
        return min(replyLimit, max(ReplicationLimits.replyLimitMin, bytes - used))
    }

    /// Whether a reply of `count` bytes is kept for an origin that has a replica. The origin needs it only if a snapshot
    /// replaces the entry there.
    func relays(_ count: Int, after used: Int, isLeader: Bool) -> Bool {
        count <= Self.shortReplyBytes || isLeader && peers == .low && used <= total / 2
    }
}
