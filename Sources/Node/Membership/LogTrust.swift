internal import Bytes
internal import PeerProtocol

/// Whether this node's log may lack entries that it has acknowledged, because its machine went down while `appendfsync` was
/// relaxed. The node does not vote then.
public struct LogTrust {
    public private(set) var mayLackEntries: Bool
    /// The members that lacked entries when this node gave up waiting for the others, itself included.
    private(set) var gaveUpWith: [Gap] = []

    public init(mayLackEntries: Bool) { self.mayLackEntries = mayLackEntries }

    /// All groups have what their leaders had committed.
    mutating func caughtUp() {
        invariant(mayLackEntries, "a complete log has caught up")
        mayLackEntries = false
    }

    /// So many members may lack entries that the others are no majority: waiting would never end.
    mutating func giveUp(with gaps: [Gap]) {
        invariant(mayLackEntries, "a complete log was given up")
        invariant(!gaps.isEmpty, "a node gave up its log without a gap")
        mayLackEntries = false
        gaveUpWith = gaps
    }
}
