public import Bytes
public import PeerProtocol

/// What a replica knows of a process that sends it stale reads.
///
/// A client must see its own writes, but the moment at which they ended is on its node's clock. So each frame states when it
/// was sent. Whatever had ended by then had ended before the frame arrived, and that is a moment on this node's clock. No
/// clock rate is involved.
public struct NearReadSource {
    /// A frame's departure on the sender's clock, and its arrival on this node's.
    private struct Crossing {
        let sent: Instant
        let arrived: Instant
    }

    private var boot: UInt64 = 0
    private var stream = InboundStream()
    private var latest: Crossing?
    /// The last crossing that the replica has caught up with, and the one that it is catching up with. The latter stays until
    /// then, or a stream of writers would keep all of them waiting.
    private var reached: Crossing?
    private var awaited: Crossing?

    public init() {}

    /// Checks the next frame of the process `boot`.
    public mutating func admit(_ header: ForwardHeader, boot: UInt64, sent: Instant, now: Instant)
        -> StreamVerdict
    {
        if boot > self.boot {
            self = NearReadSource()
            self.boot = boot
        }
        let verdict = stream.judge(header, boot: boot)
        if verdict == .take { latest = Crossing(sent: sent, arrived: now) }
        return verdict
    }

    /// Whether the replica has the writes that had ended at a moment on the sender's clock.
    ///
    /// - Parameter isFresh: the same for a moment on this node's clock. If not, it requests a proof.
    public mutating func hasWrites(endedAt moment: Instant, isFresh: (Instant) -> Bool) -> Bool {
        if let reached, moment <= reached.sent { return isFresh(reached.arrived) }
        for _ in 0..<2 {
            awaited = awaited ?? latest
            guard let next = awaited, isFresh(next.arrived) else { return false }
            (reached, awaited) = (next, nil)
            if moment <= next.sent { return true }
        }
        return false
    }
}
