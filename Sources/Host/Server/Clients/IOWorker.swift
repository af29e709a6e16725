internal import Bytes
internal import UV

/// From the loop thread to an I/O thread. The number names a connection.
enum IOCommand: Sendable {
    /// The thread owns the descriptor from now on.
    case adopt(Int, descriptor: Int32)
    case socket(Int, Action)
    case stop

    enum Action: Sendable {
        case start(SocketSettings)
        /// Writes the message's payload.
        case write
        /// Writes a buffer that the thread takes out of the monitor, and confirms.
        case writeMoved(Monitor<ByteBuffer>)
        case setPaused(Bool)
        case refuse(String)
        case leave(LingeringSockets.Token)
        case end
    }
}

/// From an I/O thread to the loop thread. The number names a connection.
enum IOEvent: Sendable {
    /// The reply to each `adopt`.
    case adopted
    case socket(Int, Change)

    enum Change: Sendable {
        case handshakeEnded(HandshakeResult)
        /// The client sent the message's payload.
        case received
        case inputEnded
        /// The socket's queue holds `bytes`. `confirmed` more bytes of `writeMoved` have reached the queue or the kernel.
        case queued(bytes: Int, confirmed: Int)
        /// The socket is closed.
        case broke
    }
}

/// An I/O thread's loop and sockets. That thread only; `IOThread` is the loop thread's side.
final class IOWorker {
    private let loop: Loop
    private let events: BatchQueue<IOEvent>
    fileprivate var batch = MessageBatch<IOEvent>()
    /// A lingering socket is no longer here: its stream closes itself.
    fileprivate var sockets: [Int: WorkerSocket] = [:]

    private init(_ loop: Loop, _ events: BatchQueue<IOEvent>) {
        self.loop = loop
        self.events = events
    }

    /// The body of the thread. Returns after `IOCommand.stop`, with all sockets closed.
    static func run(_ commands: BatchQueue<IOCommand>, _ events: BatchQueue<IOEvent>) {
        do throws(UVError) {
            let loop = try Loop()
            loop.handshakesPerTurn = ServerLimits.handshakesPerTurn
            let worker = IOWorker(loop, events)
            try commands.attach(to: loop) { worker.carryOut($0, $1) }
            let turnEnd = Prepare(loop) {
                loop.resumeReads()
                worker.handOver()
            }
            loop.run()
            turnEnd.close()
            commands.close()
            withExtendedLifetime(worker) { loop.closeAllHandles() }
        } catch {
            // Its clients would wait forever.
            invariantFailed("an I/O thread cannot start: \(error)")
        }
    }

    /// Blocks while the loop thread is a full batch behind. That bounds the input between the threads for any number of
    /// clients; the rest stays in the kernel, as it does while a loop without I/O threads is busy.
    fileprivate func handOver() { events.post(&batch, blockingAt: ServerLimits.inputBatchBytes) }

    private func carryOut(_ command: IOCommand, _ payload: Span<UInt8>) {
        switch command {
        case .adopt(let number, let descriptor):
            batch.append(.adopted)
            guard let stream = try? TCPStream(loop, adopting: descriptor) else {
                return batch.append(.socket(number, .broke))
            }
            sockets[number] = WorkerSocket(self, number: number, stream)
        case .socket(let number, let action): sockets[number]?.carryOut(action, payload)
        case .stop: loop.stop()
        }
    }
}

/// A client's socket on an I/O thread. It stays in the worker's table until the loop thread lets it go.
private final class WorkerSocket: ClientSocket {
    private unowned let worker: IOWorker
    private let number: Int
    let stream: TCPStream
    private var hasInputEnded = false

    init(_ worker: IOWorker, number: Int, _ stream: TCPStream) {
        self.worker = worker
        self.number = number
        self.stream = stream
    }

    func carryOut(_ action: IOCommand.Action, _ payload: Span<UInt8>) {
        switch action {
        case .start(let settings): return start(settings)
        case .write: return write(payload)
        case .writeMoved(let moved):
            let output = moved.withLock { $0.take() }
            let count = output.count
            guard !stream.isClosing else { return }
            stream.write(output)
            return reportQueue(confirmed: count)
        case .setPaused(let isPaused):
            // The engine may have resumed reading before it learned of the end.
            if !hasInputEnded { setPaused(isPaused) }
            return
        case .refuse(let line): refuse(line)
        case .leave(let token): if !stream.isClosing { leave(token) }
        case .end: end()
        }
        worker.sockets[number] = nil
    }

    private func write(_ output: Span<UInt8>) {
        guard !stream.isClosing else { return }
        guard let written = try? stream.tryWrite(output) else { return broke() }
        if written < output.count {
            stream.write(ByteBuffer(copying: output.extracting(written..<output.count)))
        }
        if stream.queuedBytes > 0 { reportQueue() }
    }

    func handshakeEnded(_ result: HandshakeResult) { report(.handshakeEnded(result)) }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        worker.batch.payloads.unsafeTail(minimum: ServerLimits.clientReadBytes)
    }

    func stream(_: TCPStream, received count: Int) {
        worker.batch.payloads.commit(count)
        worker.batch.append(.socket(number, .received), payloadBytes: count)
        if worker.batch.payloads.count >= ServerLimits.inputBatchBytes { worker.handOver() }
    }

    func streamEnded(_: TCPStream) {
        hasInputEnded = true
        report(.inputEnded)
    }

    func queueShrank() { reportQueue() }

    func broke() {
        end()
        report(.broke)
    }

    private func reportQueue(confirmed: Int = 0) {
        report(.queued(bytes: stream.queuedBytes, confirmed: confirmed))
    }

    private func report(_ change: IOEvent.Change) { worker.batch.append(.socket(number, change)) }
}
