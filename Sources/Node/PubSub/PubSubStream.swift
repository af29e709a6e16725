internal import Bytes
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import Raft

/// The pub/sub state of one link: the outgoing stream, the incoming stream, and how much each side knows of the other's
/// subscriptions.
///
/// The receiver requests a stream by number (`listening`). Each frame carries the stream number and a sequence number.
/// On a gap, the receiver requests a new stream, which begins with all subscriptions.
final class PubSubStream {
    let peer: NodeID

    init(to peer: NodeID) { self.peer = peer }

    // To the peer.

    /// The stream that the peer has asked for last; 0 before it does.
    private(set) var number: UInt64 = 0
    private var nextFrame: UInt64 = 0
    /// Records that were not sent yet (`PublishedRecord`).
    private(set) var output = ByteBuffer()
    /// Bytes sent that the peer has not acknowledged yet.
    private var inFlight = 0
    /// The size of the largest message since the stream last drained. It does not count as backlog.
    private var longest = 0
    /// Message bytes in this turn, and the maximum of any turn since the stream last drained.
    private var burst = 0
    private var largestBurst = 0
    /// The next topic to send in the initial sync; nil once all are sent. Changes are sent immediately, even during the
    /// sync.
    private(set) var next: (kind: TopicKind, place: Int)?
    /// The last of this node's marks that the peer has seen in this stream.
    private(set) var seen: UInt64?
    private var firstMark: UInt64 = 0
    /// The number of messages dropped because the peer lagged too far.
    var dropped = 0

    // From the peer.

    private(set) var wanted: UInt64 = 0
    private var expected: UInt64 = 0
    private(set) var heardAt = Instant(nanoseconds: .min)
    /// Whether the peer has sent all its subscriptions.
    var isInformed = false
    /// Unprocessed input: a partial record, or records beyond this turn's delivery limit.
    var input = ByteBuffer()
    var isHeldBack = false
    /// Bytes received that this node has not acknowledged yet.
    private var untold = 0

    /// Whether it has something to send, to deliver or to ask for again.
    var isBusy: Bool { !output.isEmpty || next != nil || !isInformed || isHeldBack }

    // MARK: To the peer

    var isOpen: Bool { number > 0 }

    /// Begins the stream that the peer asks for. Returns false if it has begun already.
    ///
    /// - Parameter mark: the next mark that this node will send.
    func open(_ wanted: UInt64, before mark: UInt64) -> Bool {
        guard wanted > number else { return false }
        number = wanted
        nextFrame = 0
        output.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        (inFlight, longest, burst, largestBurst) = (0, 0, 0, 0)
        next = (.channel, 0)
        seen = nil
        firstMark = mark
        return true
    }

    /// Continues the initial sync of subscriptions, while there is buffer space. Returns whether it is complete.
    func tell(_ pubsub: borrowing PubSub) -> Bool {
        while let (kind, place) = next {
            guard output.count < EngineLimits.toldTopicBytes else { return false }
            guard place < pubsub[kind].topics.count else {
                next = TopicKind(rawValue: kind.rawValue + 1).map { ($0, 0) }
                continue
            }
            next = (kind, place + 1)
            let topic = pubsub[kind].topics[place]
            let name = topic.name
            if !topic.subscribers.isEmpty { tell(name.span, kind, topic.subscribers.count) }
        }
        return true
    }

    func tell(_ name: Span<UInt8>, _ kind: TopicKind, _ subscribers: Int) {
        PublishedRecord.encode(
            .subscribers, topic: kind.rawValue, number: UInt64(subscribers), name: name,
            into: &output)
    }

    func mark(_ number: UInt64) {
        invariant(next == nil, "a mark before the peer knows all subscriptions")
        PublishedRecord.encode(.mark, number: number, into: &output)
    }

    func hasSeen(_ mark: UInt64) {
        if mark >= firstMark { seen = max(seen ?? 0, mark) }
    }

    func send(_ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind) {
        if output.isEmpty, inFlight < EngineLimits.takenNoticeBytes {
            (longest, largestBurst) = (0, 0)
        }
        let before = output.count
        longest = max(longest, text.count)
        PublishedRecord.encode(
            .message, topic: kind.rawValue, name: channel, text: text, into: &output)
        burst += output.count - before
        largestBurst = max(largestBurst, burst)
    }

    func endTurn() { burst = 0 }

    /// Unacknowledged bytes, excluding the largest single-turn burst. A transaction publishes all its messages in one
    /// turn, so a burst of any size does not mean that the peer is slow.
    var lag: Int { output.count + inFlight - largestBurst }

    /// Unacknowledged bytes, excluding the largest message.
    var backlog: Int { output.count + inFlight - longest }

    func peerTook(_ count: UInt64) {
        // After a new stream has begun, the acknowledgement may be for the old stream.
        inFlight -= min(inFlight, Int(clamping: count))
    }

    /// Moves the next bytes into the body of a frame.
    func appendPiece(to body: inout ByteBuffer) {
        let count = min(output.count, PeerLimits.bodyBytesMax - 2 * 10)
        body.append(varint: number)
        body.append(varint: nextFrame)
        body.append(output.readable.extracting(0..<count))
        nextFrame += 1
        output.consume(count)
        inFlight += count
        if output.isEmpty { output.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes) }
    }

    // MARK: From the peer

    /// Asks for a new stream. Returns its number.
    func ask(now: Instant) -> UInt64 {
        wanted += 1
        expected = 0
        heardAt = now
        isInformed = false
        input.removeAll(keepingCapacityUpTo: 0)
        isHeldBack = false
        untold = 0
        return wanted
    }

    enum Arrival { case next, late, gap }

    func arrived(_ frame: UInt64, of stream: UInt64, now: Instant) -> Arrival {
        guard stream == wanted, frame >= expected else { return .late }
        guard frame == expected else { return .gap }
        expected += 1
        heardAt = now
        return .next
    }

    /// Counts received bytes, and acknowledges them in batches while no input is deferred.
    func received(_ count: Int) {
        untold += count
        guard !isHeldBack, untold >= EngineLimits.takenNoticeBytes else { return }
        respond(.taken, UInt64(untold))
        untold = 0
    }

    /// Replies to a record of the peer's stream, on the outgoing stream.
    func respond(_ kind: PublishedRecord.Kind, _ number: UInt64) {
        // Without an outgoing stream, the reply is dropped. The peer will request a stream.
        if isOpen { PublishedRecord.encode(kind, number: number, into: &output) }
    }
}
