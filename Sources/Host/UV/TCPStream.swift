public import Bytes
internal import CLibuv
internal import Glibc

/// Receives the events of a `TCPStream`. Loop thread only; no event comes after `close()`.
public protocol TCPStreamOwner: AnyObject {
    /// Returns memory for the next bytes from the socket. It must stay valid until `received` or
    /// another event of this stream. Empty memory makes the read fail with ENOBUFS.
    func readBuffer(for stream: TCPStream) -> UnsafeMutableRawBufferPointer
    /// `count` bytes were written to the start of the last read buffer.
    func stream(_ stream: TCPStream, received count: Int)
    /// The other side will send no more, but may still read.
    func streamEnded(_ stream: TCPStream)
    /// Queued bytes were sent; `stream.queuedBytes` is the number left.
    func streamWrote(_ stream: TCPStream)
    /// The connection broke. Called only once; the owner must then call `close()`.
    func stream(_ stream: TCPStream, failed error: UVError)
}

/// A TCP connection. Loop thread only.
///
/// The owner sets `owner`, starts reading, writes first with `tryWrite` and the rest with `write`,
/// and finally closes the stream. Transport.swift describes how the bytes move.
///
/// The kernel sizes the socket's buffers. `SO_SNDBUF` would turn off its tuning, and has a much lower cap.
public final class TCPStream: Handle {
    /// Receives the events; a strong reference, released by `close()`.
    public var owner: (any TCPStreamOwner)?
    /// Whether the connection is established.
    public private(set) var isConnected = false
    /// Whether bytes are being read from the socket.
    public private(set) var isReading = false
    /// The maximum number of bytes to read in one turn. The rest stays in the kernel until the next
    /// turn, so that one busy sender does not delay the others. If this is set, `Loop.resumeReads`
    /// must be called.
    public var readBytesPerTurn = Int.max
    private var readTurn: UInt64 = 0
    private var readInTurn = 0
    private var isHeld = false
    var hasFailed = false
    /// Input is neither decrypted nor delivered: see `closeLingering`.
    var discardsInput = false
    var secure: SecureChannel?

    init(_ loop: Loop) throws(UVError) {
        super.init(loop: loop, type: UV_TCP)
        try check(uv_tcp_init(loop.raw, pointer()), "create a socket")
        opened()
    }

    /// Takes over a connected socket, for example one that another loop accepted. The stream then
    /// owns the descriptor, even if this throws.
    public convenience init(_ loop: Loop, adopting descriptor: Int32) throws(UVError) {
        do throws(UVError) {
            try self.init(loop)
        } catch {
            Glibc.close(descriptor)
            throw error
        }
        let status = uv_tcp_open(pointer(), descriptor)
        guard status == 0 else {
            Glibc.close(descriptor)
            close()
            throw UVError(code: status, operation: "adopt descriptor \(descriptor)")
        }
        becameConnected()
    }

    func becameConnected() { isConnected = true }

    /// Starts or resumes reading. Without reading, neither the end nor a reset of the connection is
    /// noticed.
    public func startReading() {
        guard !isReading, !isClosing, isConnected else { return }
        isReading = true
        // A held stream resumes at the end of the turn.
        if !isHeld { startRead() }
    }

    private func startRead() {
        let status = uv_read_start(pointer(), onReadBufferNeeded, onRead)
        if status < 0 { fail(status, "read") }
    }

    /// The number of bytes that may still be read in this turn; positive, because a stream that
    /// reached the limit is held.
    var readAllowance: Int {
        readTurn == loop.readTurn ? readBytesPerTurn - readInTurn : readBytesPerTurn
    }

    /// Counts bytes read, and holds the stream until the next turn when it reaches the limit.
    func countRead(_ count: Int) {
        if readTurn != loop.readTurn {
            readTurn = loop.readTurn
            readInTurn = 0
        }
        readInTurn += count
        if readInTurn >= readBytesPerTurn { holdUntilNextTurn() }
    }

    func holdUntilNextTurn() {
        guard !isHeld else { return }
        isHeld = true
        uv_read_stop(pointer())
        loop.hold(self)
    }

    func resumeRead() {
        invariant(isHeld, "a stream resumed that was not held")
        isHeld = false
        if isReading, !isClosing { startRead() }
    }

    /// Stops reading, so that the kernel's buffers fill up and the other side must wait.
    public func pauseReading() {
        guard isReading else { return }
        isReading = false
        uv_read_stop(pointer())
    }

    /// Sends small writes at once instead of waiting for more data (TCP_NODELAY).
    public func setNoDelay() { uv_tcp_nodelay(pointer(), 1) }

    /// Probes an idle connection after `seconds`, to notice a peer that disappeared.
    public func setKeepAlive(after seconds: UInt32) { uv_tcp_keepalive(pointer(), 1, seconds) }

    /// Breaks the connection if sent bytes stay unacknowledged for this long (TCP_USER_TIMEOUT).
    /// Without it a connection survives a partition, and then waits for a retransmission that TCP
    /// has delayed by about the length of the partition.
    public func setUnacknowledgedTimeout(_ timeout: Interval) {
        var milliseconds = UInt32(clamping: timeout.milliseconds)
        setsockopt(
            descriptor, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, &milliseconds,
            socklen_t(MemoryLayout<UInt32>.size))
    }

    /// The socket's own address.
    public var localAddress: Address? {
        Address.reading { uv_tcp_getsockname(pointer(), $0, $1) }
    }

    /// The other side's address; nil if the connection is gone.
    public var peerAddress: Address? {
        Address.reading { uv_tcp_getpeername(pointer(), $0, $1) }
    }

    /// The socket's file descriptor; -1 if there is none.
    public var descriptor: Int32 {
        var descriptor: uv_os_fd_t = -1
        return uv_fileno(pointer(), &descriptor) == 0 ? descriptor : -1
    }

    /// A second descriptor of the same connection, for another loop. Closing this stream then does
    /// not end the connection.
    public func duplicateDescriptor() throws(UVError) -> Int32 {
        let duplicate = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
        guard duplicate >= 0 else {
            throw UVError(code: -errno, operation: "duplicate a socket")
        }
        return duplicate
    }

    /// Closes with a reset: queued bytes are dropped, and the other side sees ECONNRESET.
    public func reset() {
        guard !isClosing else { return }
        closesWithReset = true
        close()
    }

    private var closesWithReset = false

    override func willClose() {
        if let secure { closeTLS(secure) }
        isReading = false
        isConnected = false
        guard closesWithReset else { return }
        // Do not call uv_tcp_close_reset: it closes the handle, which `Handle.close` does, too. Set
        // the option that turns any close into a reset.
        var linger = linger(l_onoff: 1, l_linger: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<linger>.size))
    }

    override func dropOwner() { owner = nil }

    /// Reports a broken connection, but only once.
    func fail(_ status: Int32, _ operation: StaticString) {
        fail(UVError(code: status, operation: "\(operation)"))
    }

    func fail(_ error: UVError) {
        guard !isClosing, !endHandshake(error), !hasFailed else { return }
        hasFailed = true
        pauseReading()
        owner?.stream(self, failed: error)
    }
}
