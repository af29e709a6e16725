internal import Bytes
internal import PeerProtocol

/// Whether this node's log may lack entries that it has acknowledged, because its machine went down while `appendfsync`
/// was relaxed. Such a node does not vote.
struct LogTrust {
    private(set) var mayLackEntries: Bool
    /// The members that lacked entries when this node gave up waiting for the others, itself included.
    private(set) var gaveUpWith: [Gap] = []

    init(mayLackEntries: Bool) { self.mayLackEntries = mayLackEntries }

    /// Every local replica has caught up with its leader's committed entries.
    mutating func caughtUp() {
        invariant(mayLackEntries, "a complete log has caught up")
        mayLackEntries = false
    }

    /// Stops waiting to catch up: the members with complete logs are not a majority, so the wait would never end.
    mutating func giveUp(with gaps: [Gap]) {
        invariant(mayLackEntries, "a complete log was given up")
        invariant(!gaps.isEmpty, "a node gave up its log without a gap")
        mayLackEntries = false
        gaveUpWith = gaps
    }
}
