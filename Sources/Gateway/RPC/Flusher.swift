public import NIOCore

/// Collects output during a turn of the event loop.
public protocol Flushable: AnyObject {
    func flushNow()
}

/// Flushes after the loop has handled all its ready sockets, so that the calls of a turn share their system calls.
public final class Flusher {
    public let loop: any EventLoop
    private var queue = CircularBuffer<any Flushable>()
    private var isScheduled = false

    public init(_ loop: any EventLoop) { self.loop = loop }

    /// Flushes `item` once at the end of this turn.
    public func add(_ item: any Flushable) {
        queue.append(item)
        guard !isScheduled else { return }
        isScheduled = true
        loop.assumeIsolated().execute { [self] in
            while let next = queue.popFirst() { next.flushNow() }
            isScheduled = false
        }
    }
}
