internal import Bytes
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import Raft

/// One link's part in pub/sub: the stream to the peer, the stream from it, and how much each of the
/// two knows of the other's subscriptions.
///
/// The receiver asks for the stream by a number (`listening`), which the frames repeat, and the
/// frames are numbered, too. If one is missing, the receiver asks for a new stream, which begins with
/// all subscriptions.
final class PubSubStream {
    let peer: NodeID

    init(to peer: NodeID) { self.peer = peer }

    // To the peer.

    /// The stream that the peer has asked for last; 0 before it does.
    private(set) var number: UInt64 = 0
    private var nextFrame: UInt64 = 0
    /// Records that were not sent yet (`PublishedRecord`).
    private(set) var output = ByteBuffer()
    /// Bytes that the peer has not taken up yet, besides `output`.
    private var inFlight = 0
    /// The longest message since everything was taken up. Others need not wait for it.
    private var longest = 0
    /// Bytes of the messages of this turn, and the most of any turn since everything was taken up.
    private var burst = 0
    private var largestBurst = 0
    /// The next of this node's topics to tell the peer; nil once it knows them all. Changes are told
    /// at once, whatever is still to come.
    private(set) var next: (kind: TopicKind, place: Int)?
    /// The last of this node's marks that the peer has seen in this stream.
    private(set) var seen: UInt64?
    private var firstMark: UInt64 = 0
    /// Messages that found no room.
    var dropped = 0

    // From the peer.

    private(set) var wanted: UInt64 = 0
    private var expected: UInt64 = 0
    private(set) var heardAt = Instant(nanoseconds: .min)
    /// The peer has told all its subscriptions.
    var isInformed = false
    /// What this node has not taken up yet: the beginning of a record, or more than this turn may
    /// deliver.
    var input = ByteBuffer()
    var isHeldBack = false
    /// Bytes of the peer's stream of which the peer does not know yet that they were taken up.
    private var untold = 0

    // MARK: To the peer

    var isOpen: Bool { number > 0 }

    /// Begins the stream that the peer asks for. Returns false if it has begun already.
    ///
    /// - Parameter mark: the next one.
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

    /// Tells the peer more of this node's subscriptions, as far as there is room. Returns whether it
    /// now knows them all.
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

    /// Bytes that the peer has not taken up, besides those of one turn. A transaction publishes all its messages in
    /// one turn, so however many they are, they do not show that the peer is slow.
    var lag: Int { output.count + inFlight - largestBurst }

    /// Bytes that the peer has not taken up, besides one long message.
    var backlog: Int { output.count + inFlight - longest }

    func peerTook(_ count: UInt64) {
        // After a new stream has begun, this may be about the old one.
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

    /// So many bytes have arrived. The peer hears of them when none are held back any more.
    func received(_ count: Int) {
        untold += count
        guard !isHeldBack, untold >= EngineLimits.takenNoticeBytes else { return }
        answer(.taken, UInt64(untold))
        untold = 0
    }

    /// Answers a record of the peer's stream, in the stream to it.
    func answer(_ kind: PublishedRecord.Kind, _ number: UInt64) {
        // Without a stream to it, the peer hears nothing. It will ask for one.
        if isOpen { PublishedRecord.encode(kind, number: number, into: &output) }
    }
}
