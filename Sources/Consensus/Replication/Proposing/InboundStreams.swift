internal import Bytes
public import PeerProtocol
public import Raft

/// How far a leader has received the streams of commands that other nodes forward to it.
public struct InboundStreams {
    private var origins: [(node: NodeID, writes: InboundStream, reads: InboundStream)] = []
    /// The streams of stale reads, which followers receive, too.
    public var nearReads: [NodeID: NearReadSource] = [:]

    private mutating func position(of node: NodeID) -> Int {
        if let at = origins.firstIndex(where: { $0.node == node }) { return at }
        origins.append((node, InboundStream(), InboundStream()))
        return origins.count - 1
    }

    /// Checks the next frame of a peer's stream, as leader in the term that the frame names.
    ///
    /// - Parameter boot: the peer's process.
    public mutating func judge(
        _ header: ForwardHeader, from node: NodeID, boot: UInt64, isRead: Bool
    ) -> StreamVerdict {
        let at = position(of: node)
        return isRead
            ? origins[at].reads.judge(header, boot: boot)
            : origins[at].writes.judge(header, boot: boot)
    }

    /// The frame that was just accepted could not be used: the peer must begin its stream again.
    public mutating func spoil(_ node: NodeID, isRead: Bool) {
        guard let at = origins.firstIndex(where: { $0.node == node }) else {
            invariantFailed("a stream is given up that never began")
        }
        if isRead { origins[at].reads.spoil() } else { origins[at].writes.spoil() }
    }

    mutating func spoilWrites() {
        for at in origins.indices { origins[at].writes.spoil() }
    }

    mutating func forget(_ node: NodeID) {
        origins.removeAll { $0.node == node }
        nearReads[node] = nil
    }

    /// The stream that is being received from a peer.
    public func current(of node: NodeID, isRead: Bool) -> UInt64 {
        guard let origin = origins.first(where: { $0.node == node }) else { return 0 }
        return isRead ? origin.reads.current : origin.writes.current
    }

    func checkInvariants() {
        for origin in origins {
            invariant(
                origins.count { $0.node == origin.node } == 1,
                "the streams of \(origin.node) are there twice")
            origin.writes.checkInvariants()
            origin.reads.checkInvariants()
        }
    }
}

public enum StreamVerdict {
    case take
    /// Accepted before, or part of a stream that was given up.
    case ignore
    /// An earlier frame is missing: the origin must begin again.
    case gap
}

/// One stream. Its frames are accepted in order, each once.
struct InboundStream {
    private var boot: UInt64 = 0
    private var term: Term = 0
    private var stream: UInt64 = 0
    /// The stream that is being received.
    var current: UInt64 { stream }
    private var next: UInt64 = 0

    /// Classifies the next frame, in the receiver's current term.
    mutating func judge(_ header: ForwardHeader, boot: UInt64) -> StreamVerdict {
        if boot < self.boot { return .ignore }
        let isKnown = boot == self.boot && header.term == term && header.stream == stream
        if !isKnown {
            let isOlder =
                boot == self.boot
                && (header.term < term || (header.term == term && header.stream < stream))
            if isOlder { return .ignore }
            guard header.position == 0 else { return .gap }
            self.boot = boot
            term = header.term
            stream = header.stream
            next = 1
            return .take
        }
        if header.position < next || next == .max { return .ignore }
        if header.position > next { return .gap }
        next += 1
        return .take
    }

    /// The frame that was just accepted could not be used: the origin must begin again.
    mutating func spoil() { next = .max }

    func checkInvariants() { invariant(term == 0 || next > 0, "a stream without its first frame") }
}
