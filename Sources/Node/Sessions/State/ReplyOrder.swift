internal import Bytes
internal import DequeModule
internal import NodeCore

/// Delivers a session's replies in the order of its commands, whatever order they arrive in.
///
/// Each command in flight has a ticket: the previous command's plus one.
struct ReplyOrder {
    private enum EarlyReply {
        case short(Range<Int>)
        case long(SharedBytes)

        var count: Int {
            switch self {
            case .short(let place): place.count
            case .long(let bytes): bytes.count
            }
        }
    }

    /// Of `shortBytes`, which is emptied only when all its replies are delivered.
    private static let shortBytesMax = 8 << 10

    /// The ticket of the oldest command without a reply.
    private(set) var next: UInt32 = 0
    /// The replies to the commands behind it that have already arrived; nil for the others.
    private var early = Deque<EarlyReply?>()
    /// The bytes of the short ones, and how many those are. A cross-group pipeline would otherwise allocate for most
    /// of its replies.
    private var shortBytes: [UInt8] = []
    private var shortCount = 0
    private(set) var earlyBytes = 0
    /// The number of replies that have already arrived.
    var earlyCount: Int { early.count { $0 != nil } }

    /// How many commands may be in flight across groups. One slow group holds back the replies of all others, so the
    /// window grows only while the buffered replies are small.
    private(set) var window = EngineLimits.inFlightAcrossGroupsMin

    /// Shrinks the window when the pipeline drains, since the next pipeline may have larger replies.
    mutating func resetWindow() { window = EngineLimits.inFlightAcrossGroupsMin }

    /// Buffers a reply until all earlier commands have theirs.
    mutating func keep(_ reply: Span<UInt8>, for ticket: UInt32) {
        let place = shortBytes.count..<shortBytes.count + reply.count
        guard place.upperBound <= Self.shortBytesMax else {
            return keep(ByteBuffer(copying: reply), for: ticket)
        }
        unsafe reply.withUnsafeBufferPointer { unsafe shortBytes.append(contentsOf: $0) }
        shortCount += 1
        keep(.short(place), for: ticket)
    }

    mutating func keep(_ reply: consuming ByteBuffer, for ticket: UInt32) {
        keep(.long(SharedBytes(reply)), for: ticket)
    }

    private mutating func keep(_ reply: EarlyReply, for ticket: UInt32) {
        invariant(ticket != next, "the reply that is due is kept back")
        let position = Int(ticket &- next) - 1
        while early.count <= position { early.append(nil) }
        invariant(early[position] == nil, "a command gets two replies")
        earlyBytes += reply.count
        let fitting = EngineLimits.earlyReplyBytes / max(1, reply.count)
        window = max(EngineLimits.inFlightAcrossGroupsMin, min(window + 1, fitting))
        early[position] = reply
    }

    /// Advances past the oldest command, which has its reply. Returns whether the next command's reply has already arrived.
    ///
    /// - Parameter isVisible: whether to append that reply to `output`.
    mutating func advance(into output: inout ByteBuffer, isVisible: Bool) -> Bool {
        next &+= 1
        guard let reply = early.popFirst() ?? nil else { return false }
        earlyBytes -= reply.count
        switch reply {
        case .long(let bytes): if isVisible { output.append(bytes.span) }
        case .short(let place):
            if isVisible { output.append(shortBytes.span.extracting(place)) }
            shortCount -= 1
            if shortCount == 0 { shortBytes.removeAll(keepingCapacity: true) }
        }
        return true
    }

    func checkInvariants(inFlight: Int) {
        invariant(
            early.isEmpty || early.count < inFlight, "an early reply to no command in flight")
        let bytes = early.reduce(0) { $0 + ($1?.count ?? 0) }
        invariant(bytes == earlyBytes, "early answers hold \(bytes) bytes, not \(earlyBytes)")
    }
}
