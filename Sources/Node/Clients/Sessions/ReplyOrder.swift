internal import Bytes
internal import DequeModule
internal import NodeCore

/// Delivers a session's answers in the order of its commands, whatever order they arrive in.
///
/// Each command in flight has a ticket: the previous command's plus one.
public struct ReplyOrder {
    /// The ticket of the oldest unanswered command.
    public private(set) var next: UInt32 = 0
    /// The answers to the commands behind it that have already arrived; nil for the others.
    private var early = Deque<SharedBytes?>()
    private(set) var earlyBytes = 0
    /// The number of answers that have already arrived.
    var earlyCount: Int { early.count { $0 != nil } }

    /// Commands for several groups that may be in flight. One slow group holds back the answers of all others, so it grows
    /// only while those are short.
    private(set) var window = EngineLimits.inFlightAcrossGroupsMin

    /// Everything is answered, and the next pipeline may have longer answers.
    mutating func resetWindow() { window = EngineLimits.inFlightAcrossGroupsMin }

    /// Keeps an answer until all earlier commands are answered.
    mutating func keep(_ reply: consuming ByteBuffer, for ticket: UInt32) {
        invariant(ticket != next, "the answer that is due is kept back")
        let position = Int(ticket &- next) - 1
        while early.count <= position { early.append(nil) }
        invariant(early[position] == nil, "a command answered twice")
        earlyBytes += reply.count
        let fitting = EngineLimits.earlyAnswerBytes / max(1, reply.count)
        window = max(EngineLimits.inFlightAcrossGroupsMin, min(window + 1, fitting))
        early[position] = SharedBytes(reply)
    }

    /// Moves on to the next command after the oldest one was answered. Returns the next command's
    /// answer if it has already arrived.
    mutating func advance() -> SharedBytes? {
        next &+= 1
        guard let reply = early.popFirst() ?? nil else { return nil }
        earlyBytes -= reply.count
        return reply
    }

    public func checkInvariants(inFlight: Int) {
        invariant(
            early.isEmpty || early.count < inFlight, "an early answer to no command in flight")
        let bytes = early.reduce(0) { $0 + ($1?.count ?? 0) }
        invariant(bytes == earlyBytes, "early answers hold \(bytes) bytes, not \(earlyBytes)")
    }
}
