public import Bytes

/// A queue from any thread to a loop, which handles the messages in order.
///
/// The queue has no limit: its users bound it, because each message replies to one of a limited number
/// of requests.
public final class Mailbox<Message: Sendable>: Sendable {
    @usableFromInline let incoming = Monitor<[Message]>([])
    /// Set while the mailbox is attached. Other threads call only `wake`. Under a lock of its own: the woken loop takes
    /// the messages' lock at once, and would have to sleep again.
    @usableFromInline let wakeup = Monitor<Wakeup?>(nil)

    public init() {}

    /// Starts delivery on `loop`; earlier messages are delivered first. Loop thread only.
    @inlinable
    public func attach(to loop: Loop, onMessage: @escaping (Message) -> Void) throws(UVError) {
        let incoming = incoming
        // Swapped with `incoming`, so that neither array is allocated again.
        var handled: [Message] = []
        // Closing the handle releases its closure, which ends this cycle.
        var handle: Wakeup?
        handle = try Wakeup(loop) {
            incoming.withLock { swap(&$0, &handled) }
            // A message may call `detach`.
            for message in handled where handle?.isClosing == false { onMessage(message) }
            handled.removeAll(keepingCapacity: true)
        }
        wakeup.withLock {
            invariant($0 == nil, "a mailbox attached twice")
            $0 = handle
        }
        if incoming.withLock({ !$0.isEmpty }) { handle?.wake() }
    }

    /// Stops delivery; later messages are kept, but not handled. Loop thread only.
    public func detach() { wakeup.withLock { $0.take() }?.close() }

    /// Queues `message` for the loop. Any thread.
    @inlinable
    public func post(_ message: Message) {
        let isFirst = incoming.withLock {
            $0.append(message)
            return $0.count == 1
        }
        // Wake only for the first message: the loop then takes all that have arrived.
        if isFirst { wakeup.withLock { $0?.wake() } }
    }
}
