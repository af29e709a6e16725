internal import Bytes

/// A queue from any thread to a loop, which handles the messages in order.
///
/// The queue has no limit: its users bound it, because each message replies to one of a limited number
/// of requests.
public final class Mailbox<Message: Sendable>: Sendable {
    private struct State {
        var incoming: [Message] = []
        /// Set while the mailbox is attached. Other threads call only `wake`.
        var wakeup: Wakeup?
    }

    private let state = Monitor(State())

    public init() {}

    /// Starts delivery on `loop`; earlier messages are delivered first. Loop thread only.
    public func attach(to loop: Loop, onMessage: @escaping (Message) -> Void) throws(UVError) {
        let state = state
        // Swapped with `incoming`, so that neither array is allocated again.
        var handled: [Message] = []
        let wakeup = try Wakeup(loop) {
            state.withLock { swap(&$0.incoming, &handled) }
            for message in handled {
                // A message may have called `detach`.
                guard state.withLock({ $0.wakeup != nil }) else { break }
                onMessage(message)
            }
            handled.removeAll(keepingCapacity: true)
        }
        state.withLock { state in
            invariant(state.wakeup == nil, "a mailbox attached twice")
            state.wakeup = wakeup
            if !state.incoming.isEmpty { wakeup.wake() }
        }
    }

    /// Stops delivery; later messages are kept, but not handled. Loop thread only.
    public func detach() {
        let detached = state.withLock { $0.wakeup.take() }
        detached?.close()
    }

    /// Queues `message` for the loop. Any thread.
    public func post(_ message: Message) {
        state.withLock { state in
            state.incoming.append(message)
            // Wake only for the first message: the loop then takes all that have arrived.
            if state.incoming.count == 1 { state.wakeup?.wake() }
        }
    }
}
