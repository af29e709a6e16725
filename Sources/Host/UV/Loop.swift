public import Bytes
internal import CLibuv

/// A libuv event loop.
///
/// A loop and everything opened on it belong to the thread that created it. Other threads can reach
/// it only through a `Mailbox`.
public final class Loop {
    let raw: UnsafeMutablePointer<uv_loop_t>
    /// The number of the turn, incremented by `resumeReads`; for `TCPStream.readBytesPerTurn`.
    private(set) var readTurn: UInt64 = 1
    private var held: [TCPStream] = []
    /// The most steps of TLS handshakes in one turn; the other streams wait for the next. If this is set, `resumeReads` must
    /// be called.
    public var handshakesPerTurn = Int.max
    private var handshakesInTurn = 0
    private var handshaking: [TCPStream] = []
    /// For all TLS streams: each read is decrypted before the next begins. Its pages are untouched without TLS.
    let ciphertextBuffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: 64 << 10, alignment: 16)

    /// Throws if the process is out of file descriptors.
    public init() throws(UVError) {
        raw = .allocate(capacity: 1)
        let status = uv_loop_init(raw)
        guard status == 0 else {
            raw.deallocate()
            throw UVError(code: status, operation: "create an event loop")
        }
    }

    deinit {
        // Every open handle refers to its loop, so none can exist here.
        let status = uv_loop_close(raw)
        invariant(status == 0, "an event loop freed with open handles")
        ciphertextBuffer.deallocate()
        raw.deallocate()
    }

    /// Runs until `stop` is called or no open handle is left.
    public func run() { uv_run(raw, UV_RUN_DEFAULT) }

    /// Runs one turn, and sleeps until there is something to do.
    public func runOnce() { uv_run(raw, UV_RUN_ONCE) }

    /// Runs one turn without sleeping. Returns whether any open handle is left.
    @discardableResult
    public func runWithoutWaiting() -> Bool { uv_run(raw, UV_RUN_NOWAIT) != 0 }

    /// Makes `run` return after this turn.
    public func stop() { uv_stop(raw) }

    /// The clock for timers, as of the start of this turn. Not for leases: it may be outdated, and
    /// it stops during suspend.
    public var now: Interval { .milliseconds(Int64(uv_now(raw))) }

    /// Updates that clock, so that a timer started late in a long turn does not fire too early.
    public func updateNow() { uv_update_time(raw) }

    /// Resumes the streams that reached `TCPStream.readBytesPerTurn`. Call it once per turn.
    public func resumeReads() {
        readTurn += 1
        handshakesInTurn = 0
        guard !held.isEmpty else { return }
        for stream in held { stream.resumeRead() }
        held.removeAll(keepingCapacity: true)
    }

    func hold(_ stream: TCPStream) { held.append(stream) }

    func handshakeBegan(_ stream: TCPStream) { handshaking.append(stream) }

    func handshakeEnded(_ stream: TCPStream) { handshaking.removeAll { $0 === stream } }

    func handshakeWorked() {
        handshakesInTurn += 1
        guard handshakesInTurn == handshakesPerTurn else { return }
        for stream in handshaking { stream.holdUntilNextTurn() }
    }

    /// Closes all open handles, and runs the loop until libuv has released them.
    public func closeAllHandles() {
        held = []
        uv_walk(raw, onWalked, nil)
        while uv_run(raw, UV_RUN_DEFAULT) != 0 {}
    }
}
