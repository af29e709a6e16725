internal import Bytes
internal import UV

/// Messages for another thread. Their payloads lie one after the other in one buffer, so that a message costs no allocation.
struct MessageBatch<Message>: ~Copyable {
    fileprivate var messages: [(message: Message, payloadBytes: Int)] = []
    var payloads = ByteBuffer()

    var isEmpty: Bool { messages.isEmpty }

    /// Adds a message whose payload is the last `payloadBytes` of `payloads`.
    mutating func append(_ message: Message, payloadBytes: Int = 0) {
        messages.append((message, payloadBytes))
    }

    fileprivate func forEach(_ body: (Message, Span<UInt8>) -> Void) {
        var offset = 0
        for (message, count) in messages {
            body(message, payloads.readable.extracting(offset..<offset + count))
            offset += count
        }
    }

    fileprivate mutating func append(contentsOf other: borrowing MessageBatch) {
        messages += other.messages
        payloads.append(other.payloads.readable)
    }

    fileprivate mutating func removeAll() {
        messages.removeAll(keepingCapacity: true)
        payloads.removeAll(keepingCapacityUpTo: ServerLimits.idleBatchBytes)
    }
}

/// Carries batches from one thread to another thread's loop, in order, for one lock and at most one wakeup each.
///
/// Three batches exist, and are swapped instead of allocated: the sender fills one, one waits, and the receiver handles one.
final class BatchQueue<Message: Sendable>: Sendable {
    private struct State: ~Copyable {
        var waiting = MessageBatch<Message>()
        var isClosed = false
    }

    private let state = Monitor(State())
    /// Under a lock of its own: the woken thread takes the state's lock at once, and would have to sleep again.
    private let wakeup = Monitor<Wakeup?>(nil)

    /// Starts delivery on `loop`; earlier messages are delivered first. Receiving thread only.
    func attach(to loop: Loop, onMessage: @escaping (Message, Span<UInt8>) -> Void) throws(UVError)
    {
        let state = state
        var handled = MessageBatch<Message>()
        let handle = try Wakeup(loop) {
            state.update { swap(&$0.waiting, &handled) }
            handled.forEach(onMessage)
            handled.removeAll()
        }
        wakeup.withLock { $0 = handle }
        handle.wake()
    }

    /// Stops delivery for good, and releases a sender that waits. Receiving thread only.
    func close() {
        wakeup.withLock { $0.take() }?.close()
        state.update { $0.isClosed = true }
    }

    /// Queues the messages of `batch`, and empties it. Sending thread only.
    ///
    /// - Parameter limit: the call blocks while so many bytes of payload wait for the receiver.
    /// - Returns: the bytes of payload that wait now; 0 if the receiver had taken all earlier batches, or `batch` is empty.
    @discardableResult
    func post(_ batch: inout MessageBatch<Message>, blockingAt limit: Int = .max) -> Int {
        guard !batch.isEmpty else { return 0 }
        var isFirst = false
        let backlog = state.wait { state -> Int? in
            guard !state.isClosed else { return 0 }
            guard state.waiting.payloads.count < limit else { return nil }
            isFirst = state.waiting.isEmpty
            guard !isFirst else {
                swap(&state.waiting, &batch)
                return 0
            }
            state.waiting.append(contentsOf: batch)
            return state.waiting.payloads.count
        }
        if isFirst { wakeup.withLock { $0?.wake() } }
        batch.removeAll()
        return backlog ?? 0
    }
}
