internal import NIOCore
internal import NIOHTTP1
public import SwiftProtobuf

/// A connection, as its calls and the server see it.
protocol Carrier: AnyObject {
    /// The call has output, or may want input. Nothing is written before the end of the turn.
    func schedule(_ call: Call)
    /// Enforces the deadlines of its calls.
    func expire(now: NIODeadline)
}

/// One request or stream, in gRPC or JSON, over either version of HTTP. Event loop only.
///
/// An error that one of its handlers throws ends it. After the end, input and output are dropped.
public final class Call {
    public let head: CallHead
    public let peer: Peer
    /// Whether the response is a stream. Set it before the first output.
    public var isStreaming = false
    /// While set, no message is delivered, and the caller gets backpressure.
    public var isPaused = false { didSet { if oldValue, !isPaused { schedule() } } }
    /// Called when `isWritable` has become true again.
    public var onWritable: (() throws -> Void)?
    public private(set) var hasEnded = false

    let stream: Int32
    private(set) var failure: Status?
    private(set) var httpStatus = HTTPResponseStatus.ok
    private(set) var contentType = "application/json"
    private(set) var isTrusted = false
    private(set) var hasInputEnded = false
    /// For the carrier: whether it has sent the response's head and end, and the input for which it owes a window update.
    var hasSentHead = false, hasSentEnd = false, unacknowledgedBytes = 0

    private let budget: Budget
    /// Nil once the stream is closed.
    private var carrier: (any Carrier)?
    private var isScheduled = false
    private var reader: MessageReader
    private var onMessage: ((ByteBuffer) throws -> Void)?
    private var onInputEnd: (() throws -> Void)?
    private var cleanups: [(Status?) -> Void] = []
    private var hasReceived = false, hasOutput = false, wasBlocked = false
    private var output: [ByteBuffer] = []
    private var unsentBytes = 0, heldBytes = 0, chargedBytes = 0
    private var lingersUntil: NIODeadline?

    init(
        _ head: CallHead, from peer: Peer, stream: Int32 = 0, on carrier: any Carrier,
        _ budget: Budget
    ) {
        self.head = head
        self.peer = peer
        self.stream = stream
        self.carrier = carrier
        self.budget = budget
        reader = MessageReader(isGRPC: head.isGRPC)
    }

    /// Lifts the limits of unauthenticated callers.
    public func trust() {
        isTrusted = true
        peer.isTrusted = true
    }

    /// Runs `body` unless the call has ended, and ends the call if it throws.
    public func attempt(_ body: () throws -> Void) {
        guard !hasEnded else { return }
        do { try body() } catch { end(Status(error)) }
    }

    /// Adds a function that gets the call's failure, if any, also when the caller has gone. It never runs within `send` or `end`.
    /// The call must not have ended.
    public func onEnd(_ cleanup: @escaping (Status?) -> Void) { cleanups.append(cleanup) }

    /// Declares how many bytes the call's handler keeps from now on. Throws if the server cannot afford them.
    public func hold(bytes: Int) throws {
        heldBytes = bytes
        try charge()
    }

    // MARK: Input

    /// Delivers the first message.
    public func receiveOne<Request: Message>(_ handle: @escaping (Request) throws -> Void) {
        onMessage = { [self] bytes in
            onMessage = nil
            try handle(Request(request: bytes, isGRPC: head.isGRPC))
        }
        deliver()
    }

    /// Delivers all messages, and then their end.
    public func receiveEach<Request: Message>(
        _ handle: @escaping (Request) throws -> Void, end: @escaping () throws -> Void
    ) {
        onMessage = { [self] in try handle(Request(request: $0, isGRPC: head.isGRPC)) }
        onInputEnd = end
        deliver()
    }

    /// A caller that does not read its responses must not cause more.
    var wantsInput: Bool { onMessage != nil && !isPaused && isWritable }

    func received(_ bytes: ByteBuffer?, isLast: Bool) {
        hasInputEnded = isLast
        guard !hasEnded, onMessage != nil || !hasReceived else { return }
        if let bytes { reader.append(bytes) }
        deliver()
    }

    private func deliver() {
        attempt {
            let bytesMax = isTrusted ? Limits.messageBytesMax : Limits.untrustedMessageBytesMax
            while wantsInput, let handle = onMessage {
                guard let message = try reader.next(bytesMax: bytesMax) else {
                    if hasInputEnded { try endInput(handle) }
                    break
                }
                hasReceived = true
                try handle(message)
            }
            try charge()
            if unacknowledgedBytes >= Limits.streamWindow / 8, wantsInput { schedule() }
        }
    }

    private func endInput(_ handle: (ByteBuffer) throws -> Void) throws {
        onMessage = nil
        guard reader.bufferedBytes == 0, onInputEnd != nil || !head.isGRPC else {
            throw Status(head.isGRPC ? .internal : .invalidArgument, "unexpected EOF")
        }
        if let onInputEnd { try onInputEnd() } else { try handle(ByteBuffer(string: "{}")) }
    }

    // MARK: Output

    /// Whether a stream should send more.
    public var isWritable: Bool { !hasEnded && !wasBlocked }

    /// Sends the only message, and ends the call.
    public func reply(_ message: some Message) {
        send(message)
        end()
    }

    /// Replies to a plain HTTP request.
    public func reply(status: Int = 200, type: String = "text/plain", body: String) {
        httpStatus = HTTPResponseStatus(statusCode: status)
        contentType = type
        attempt { try enqueue(ByteBuffer(string: body)) }
        end()
    }

    public func send<Response: Message>(_ message: Response) {
        attempt {
            guard !head.isGRPC else {
                return send(Response.self, encoded: [try message.serializedBytes(partial: true)])
            }
            var options = JSONEncodingOptions()
            options.preserveProtoFieldNames = true
            var chunk = ByteBuffer(string: isStreaming ? #"{"result":"# : "")
            chunk.writeBytes(try message.jsonUTF8Bytes(options: options) as [UInt8])
            if isStreaming { chunk.writeString("}\n") }
            try enqueue(chunk)
        }
    }

    /// Sends one message with the fields of all `parts`, which are encoded messages of that type. So calls can share an encoding.
    public func send<Response: Message>(_ type: Response.Type, encoded parts: [[UInt8]]) {
        attempt {
            guard head.isGRPC else {
                return send(try Response(serializedBytes: parts.flatMap { $0 }))
            }
            let length = parts.reduce(0) { $0 + $1.count }
            try count(unsent: 5 + length)
            let isShared =
                output.last.map { $0.readableBytes + length < Limits.smallCallBytes } ?? false
            var chunk =
                isShared ? output.removeLast() : ByteBufferAllocator().buffer(capacity: 5 + length)
            chunk.writeInteger(UInt8(0))
            chunk.writeInteger(UInt32(length))
            for part in parts { chunk.writeBytes(part) }
            output.append(chunk)
        }
    }

    /// Ends the call behind what it has sent. Only the first end counts.
    public func end(_ failure: Status? = nil) {
        guard !hasEnded else { return }
        hasEnded = true
        self.failure = failure
        if let failure, !head.isGRPC {
            if !hasOutput { httpStatus = failure.http }
            output.append(ByteBuffer(string: failure.json(inStream: isStreaming)))
        }
        schedule()
    }

    private func enqueue(_ chunk: ByteBuffer) throws {
        try count(unsent: chunk.readableBytes)
        output.append(chunk)
    }

    private func count(unsent bytes: Int) throws {
        if !isStreaming { heldBytes = 0 }
        unsentBytes += bytes
        do { try charge() } catch {
            unsentBytes -= bytes
            throw error
        }
        hasOutput = true
        if unsentBytes >= budget.unsentBytesMax { wasBlocked = true }
        schedule()
    }

    private func charge() throws {
        let bytes = carrier == nil ? 0 : reader.bufferedBytes + heldBytes + unsentBytes
        try budget.change(from: chargedBytes, to: bytes)
        chargedBytes = bytes
    }

    private func schedule() {
        guard !isScheduled else { return }
        isScheduled = true
        carrier?.schedule(self)
    }

    // MARK: For the carrier

    /// Lets the handlers continue, and returns the chunks to write. Nil if the response is over.
    func takeOutput() -> [ByteBuffer]? {
        guard carrier != nil, !hasSentEnd else { return nil }
        if wasBlocked, unsentBytes <= budget.unsentBytesMax / 2 {
            wasBlocked = false
            attempt { try onWritable?() }
        }
        deliver()
        if hasEnded { release() }
        isScheduled = false
        return exchange(&output, with: [])
    }

    /// A part of a stream's output has left.
    func sent(bytes: Int) {
        unsentBytes = max(0, unsentBytes - bytes)
        try? charge()
        if wasBlocked { schedule() }
    }

    /// Ends the call at its deadline. Returns whether the carrier should give up its stream.
    func expire(now: NIODeadline) -> Bool {
        if now >= head.deadline { end(.deadlineExceeded) }
        guard hasEnded else { return false }
        let limit = lingersUntil ?? now + (isTrusted ? Limits.linger : Limits.untrustedLinger)
        lingersUntil = limit
        return now >= limit
    }

    /// The stream is gone, with or without a complete response.
    func close() {
        carrier = nil
        end(.canceled)
        output = []
        release()
    }

    /// The handlers refer to the call, so they must be dropped.
    private func release() {
        (onMessage, onInputEnd, onWritable) = (nil, nil, nil)
        if reader.bufferedBytes > 0 { reader = MessageReader(isGRPC: head.isGRPC) }
        heldBytes = 0
        try? charge()
        for cleanup in exchange(&cleanups, with: []) { cleanup(failure) }
    }
}
