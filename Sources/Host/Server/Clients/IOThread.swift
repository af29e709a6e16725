internal import Bytes
internal import DataFiles
internal import Engine
internal import NodeCore
internal import UV

/// The loop thread's side of a thread that reads, writes and encrypts for some clients. Loop thread only.
///
/// Both threads gather messages during a turn, and hand them over in one batch at its end. The loop thread never waits
/// for an I/O thread. Connections are named by numbers that are never reused, and each side ignores messages about a
/// connection that it has already let go.
///
/// Parsing stays on the loop thread: it costs less than the kernel and TLS, and needs the session's state. So do the links to
/// peers, which are few and have large writes.
final class IOThread {
    private unowned let host: NodeHost
    private let commands = BatchQueue<IOCommand>()
    private let events = BatchQueue<IOEvent>()
    private var thread: Thread?
    private var batch = MessageBatch<IOCommand>()
    /// Bytes of copied output that the thread was behind at the last handover.
    private var backlog = 0
    fileprivate var connections: [Int: ThreadedConnection] = [:]
    private var lastNumber = 0
    /// Descriptors that the thread has not confirmed yet.
    private var adoptions = 0

    init(_ host: NodeHost, name: String) throws(UVError) {
        self.host = host
        let commands = commands
        let events = events
        thread = try Thread(name: name) { IOWorker.run(commands, events) }
        try events.attach(to: host.loop) { [unowned self] in handle($0, $1) }
    }

    /// Ends the thread if the node fails to start.
    deinit { stop() }

    var connectionCount: Int { connections.count }

    /// Moves a new socket to the thread, and closes `stream`. Returns nil, and leaves the stream open, if the thread is too
    /// far behind or no descriptor is left.
    func adopt(_ stream: TCPStream, from origin: ClientOrigin) -> (any ClientConnection)? {
        guard adoptions < ServerLimits.adoptionsMax,
            let descriptor = try? stream.duplicateDescriptor()
        else { return nil }
        stream.close()
        var origin = origin
        origin.descriptor = descriptor
        lastNumber += 1
        adoptions += 1
        let connection = ThreadedConnection(host, self, number: lastNumber, origin)
        connections[lastNumber] = connection
        batch.append(.adopt(lastNumber, descriptor: descriptor))
        return connection
    }

    /// Hands this turn's commands to the thread.
    func endTurn() {
        // An empty batch tells nothing about the backlog.
        if !batch.isEmpty { backlog = commands.post(&batch) }
    }

    /// Lets the thread carry out the remaining commands and close its sockets, and waits for that.
    func stop() {
        guard let thread = thread.take() else { return }
        events.close()
        batch.append(.stop)
        endTurn()
        thread.join()
    }

    fileprivate func send(_ action: IOCommand.Action, to number: Int) {
        batch.append(.socket(number, action))
    }

    fileprivate func canCopy(_ count: Int) -> Bool {
        count <= ServerLimits.copiedOutputBytes
            && backlog + batch.payloads.count + count <= ServerLimits.outputBatchBytes
    }

    fileprivate func copy(_ output: Span<UInt8>, to number: Int) {
        batch.payloads.append(output)
        batch.append(.socket(number, .write), payloadBytes: output.count)
    }

    private func handle(_ event: IOEvent, _ payload: Span<UInt8>) {
        switch event {
        case .adopted: adoptions -= 1
        case .socket(let number, let change): connections[number]?.handle(change, payload)
        }
    }
}

/// A connection whose socket is on an I/O thread. Loop thread only.
///
/// Small output is copied into the thread's batch, and counts as written, like bytes in the kernel's buffer. So the usual
/// request needs no confirmation. All other output is moved, and counts as queued until the thread has written it. So the
/// engine's backpressure and limits apply when the client or the thread falls behind.
private final class ThreadedConnection: ClientConnection {
    private unowned let host: NodeHost
    private unowned let thread: IOThread
    private let number: Int
    let origin: ClientOrigin
    var session = SessionID.none
    /// Bytes that were moved to the thread, and that it has not confirmed yet.
    private var movedBytes = 0
    /// Bytes in the socket's queue, as last reported.
    private var queuedBytes = 0

    init(_ host: NodeHost, _ thread: IOThread, number: Int, _ origin: ClientOrigin) {
        self.host = host
        self.thread = thread
        self.number = number
        self.origin = origin
    }

    func handle(_ change: IOEvent.Change, _ payload: Span<UInt8>) {
        switch change {
        case .handshakeEnded(let result): host.clients.handshakeEnded(self, result)
        case .received:
            let now = SystemClock.reading()
            guard !host.clients.closeIfAbandoned(self, now: now.boot) else { return }
            host.engine.receive(payload, from: session, now: now)
        case .inputEnded: host.engine.inputEnded(session, now: SystemClock.reading())
        case .queued(let bytes, let confirmed):
            queuedBytes = bytes
            movedBytes -= confirmed
            reportQueue()
        case .broke where session == .none:
            host.clients.handshakeEnded(self, .failed(reason: "the connection broke"))
        case .broke: host.clients.lost(session)
        }
    }

    func flush() -> Bool {
        let count = host.engine.output(of: session)
        guard count > 0 else { return true }
        if queuedBytes == 0, thread.canCopy(count) {
            host.engine.writeOutput(of: session) { output in
                thread.copy(output, to: number)
                return output.count
            }
        } else {
            thread.send(.writeMoved(Monitor(host.engine.takeOutput(of: session))), to: number)
            movedBytes += count
            reportQueue()
        }
        return true
    }

    func start(_ settings: SocketSettings) { thread.send(.start(settings), to: number) }
    func setPaused(_ isPaused: Bool) { thread.send(.setPaused(isPaused), to: number) }
    func refuse(_ line: String) { finish(with: .refuse(line)) }
    func leave(_ token: LingeringSockets.Token) { finish(with: .leave(token)) }
    func end() { finish(with: .end) }

    private func finish(with action: IOCommand.Action) {
        thread.send(action, to: number)
        thread.connections[number] = nil
    }

    private func reportQueue() {
        host.engine.outputQueued(movedBytes + queuedBytes, for: session, now: SystemClock.reading())
    }
}
