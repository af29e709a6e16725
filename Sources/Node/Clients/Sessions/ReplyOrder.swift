internal import Bytes
internal import DequeModule
internal import NodeCore

/// Delivers a session's replies in the order of its commands, whatever order they arrive in.
///
/// Each command in flight has a ticket: the previous command's plus one.
struct ReplyOrder {
    /// The ticket of the oldest command without a reply.
    private(set) var next: UInt32 = 0
    /// The replies to the commands behind it that have already arrived; nil for the others.
    private var early = Deque<SharedBytes?>()
    private(set) var earlyBytes = 0
    /// The number of replies that have already arrived.
    var earlyCount: Int { early.count { $0 != nil } }

    /// How many commands may be in flight across groups. One slow group holds back the replies of all others, so the
    /// window grows only while the buffered replies are small.
    private(set) var window = EngineLimits.inFlightAcrossGroupsMin

    /// Shrinks the window when the pipeline drains, since the next pipeline may have larger replies.
    mutating func resetWindow() { window = EngineLimits.inFlightAcrossGroupsMin }

    /// Buffers a reply until all earlier commands have theirs.
    mutating func keep(_ reply: consuming ByteBuffer, for ticket: UInt32) {
        invariant(ticket != next, "the reply that is due is kept back")
        let position = Int(ticket &- next) - 1
        while early.count <= position { early.append(nil) }
        invariant(early[position] == nil, "a command answered twice")
        earlyBytes += reply.count
        let fitting = EngineLimits.earlyReplyBytes / max(1, reply.count)
        window = max(EngineLimits.inFlightAcrossGroupsMin, min(window + 1, fitting))
        early[position] = SharedBytes(reply)
    }

    /// Advances past the oldest command, which has its reply. Returns the next command's reply if it has already
    /// arrived.
    mutating func advance() -> SharedBytes? {
        next &+= 1
        guard let reply = early.popFirst() ?? nil else { return nil }
        earlyBytes -= reply.count
        return reply
    }

    func checkInvariants(inFlight: Int) {
        invariant(
            early.isEmpty || early.count < inFlight, "an early reply to no command in flight")
        let bytes = early.reduce(0) { $0 + ($1?.count ?? 0) }
        invariant(bytes == earlyBytes, "early answers hold \(bytes) bytes, not \(earlyBytes)")
    }
}
