internal import Access
public import Bytes
internal import Groups
public import NodeCore
internal import Replication
internal import Sessions

/// The host's interface for clients.
extension Engine {
    /// Accepts a client connection. Returns nil when there are `maxclients` already: the host then replies
    /// `-ERR max number of clients reached` and closes the connection.
    ///
    /// - Parameters:
    ///   - isInClusterMode: whether the client connected to `redirect-port`.
    ///   - isFrontEnd: whether it connected to the etcd front end's port, which has a limit of its own.
    public mutating func open(
        address: String, local: String, descriptor: Int32, isInClusterMode: Bool = false,
        isSecure: Bool = false, isFrontEnd: Bool = false,
        now: ClockReading
    ) -> SessionID? {
        context.now = now
        return clients.open(
            address: address, local: local, descriptor: descriptor,
            isInClusterMode: isInClusterMode, isSecure: isSecure, isFrontEnd: isFrontEnd, &context)
    }

    /// Whether the etcd front end is connected.
    public var hasFrontEnd: Bool { clients.frontEndCount > 0 }

    /// When it has last sent a command; nil if it is not connected.
    public var frontEndHeardAt: Instant? { clients.frontEndHeardAt }

    /// Whether clients need not authenticate, so that `protected-mode` applies.
    public var admitsAnonymous: Bool { context.access.users.anonymous != nil }

    /// The verified certificate of a new connection names this user.
    public mutating func logIn(_ session: SessionID, byCertificate name: [UInt8]) {
        clients.logIn(session, byCertificate: name, &context)
    }

    /// Delivers the result of one of the outbox's `hostRequests`.
    public mutating func hostReplied(_ reply: HostReply, to session: SessionID) {
        clients.hostReplied(reply, to: session)
        context.hasMoreWork = true
    }

    /// The client's socket is gone. Commands in flight may still take effect.
    public mutating func close(_ session: SessionID) { clients.close(session, &router, &context) }

    /// Free space at the end of the session's input for the host to read into. The host then calls `received`.
    @unsafe
    public mutating func inputTail(of session: SessionID, minimum: Int)
        -> UnsafeMutableRawBufferPointer
    {
        unsafe clients.inputTail(of: session, minimum: minimum)
    }

    /// The host read `count` bytes into `inputTail`.
    public mutating func received(_ count: Int, from session: SessionID, now: ClockReading) {
        guard let index = clients.commitInput(count, from: session) else { return }
        beginFrequent(now)
        accept(count, index)
    }

    /// Copies in bytes that a client sent.
    public mutating func receive(_ bytes: Span<UInt8>, from session: SessionID, now: ClockReading) {
        guard let index = clients.appendInput(bytes, from: session) else { return }
        beginFrequent(now)
        accept(bytes.count, index)
    }

    private mutating func accept(_ count: Int, _ index: Int) {
        context.diagnostics.count(.clientReads)
        context.diagnostics.count(.clientBytesReceived, count)
        groups.applyAllowance.noteInput(count)
        run(index, mayRead: true)
        clients.boundInput(index, &context)
    }

    /// The client closed its side of the connection. The engine executes what it sent and replies, then tells the host
    /// to close the session.
    public mutating func inputEnded(_ session: SessionID, now: ClockReading) {
        beginFrequent(now)
        clients.inputEnded(session, &router, &context)
    }

    /// The client's socket broke. If this returns true, the session still has commands to finish: the host discards its
    /// output until the engine closes it. Otherwise the host calls `close`.
    public mutating func outlivesSocket(_ session: SessionID) -> Bool {
        clients.outlivesSocket(session, &router, &context)
    }

    /// Whether the session is open and has a user.
    public func isAuthenticated(_ session: SessionID) -> Bool { clients.isAuthenticated(session) }

    /// Number of output bytes of the session. The host sends them with `writeOutput` or `takeOutput`.
    public func output(of session: SessionID) -> Int { clients.output(of: session) }

    /// Lends the session's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(of session: SessionID, _ body: (Span<UInt8>) -> Int) {
        clients.writeOutput(of: session, &context, body)
    }

    /// Moves the rest of the session's output out, for the host to queue.
    public mutating func takeOutput(of session: SessionID) -> ByteBuffer {
        clients.takeOutput(of: session, &context)
    }

    /// Reports how many bytes the host has queued for the session.
    public mutating func outputQueued(_ bytes: Int, for session: SessionID, now: ClockReading) {
        context.now = now
        clients.outputQueued(bytes, for: session, &context)
    }
}
