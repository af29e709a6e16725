internal import Bytes

/// All limits of the host, with their reasons and what happens when they are reached.
enum ServerLimits {
    /// Minimum buffer for one read from a client: Redis's size. A busy client's buffer may offer
    /// more.
    static let clientReadBytes = 16 * 1024
    /// Buffer for one read from a peer: four full frames. All links share it.
    static let linkReadBytes = 256 * 1024
    /// Bytes read from one client or peer per turn; the rest waits in the kernel for the next turn.
    /// Peers with a large value sent 4 MB a turn, which took a follower up to 45 ms.
    static let readBytesPerTurn = 256 * 1024
    /// Time for a closed session's client to take its queued output; then the connection is cut.
    static let lingerTime = Interval.seconds(10)
    /// Replaces `lingerTime` while the node is shutting down.
    static let exitLingerTime = Interval.seconds(1)
    /// Connections at the cluster port without a greeting; beyond this the oldest is closed. A peer
    /// needs two.
    static let greetingsMax = 128
    /// Time for such a connection to send its greeting.
    static let greetingTime = Interval.seconds(3)
    /// Steps of TLS handshakes in one turn, each up to a millisecond with RSA; the others wait for the next turn.
    static let handshakesPerTurn = 8
    /// Time for a client to complete its TLS handshake.
    static let clientHandshakeTime = Interval.seconds(10)
    /// Clients in their TLS handshake, each with up to 150 KB in OpenSSL; beyond this the oldest is closed.
    static let clientHandshakesMax = 1024

    /// Input at which an I/O thread hands its batch over before the end of its turn. While so much waits for the loop
    /// thread, the I/O thread blocks. With the batches that are being filled and handled, at most 2 MB are between them.
    static let inputBatchBytes = 256 * 1024
    /// The most output of a session that is copied into an I/O thread's batch; more is moved, which costs allocations.
    static let copiedOutputBytes = 64 * 1024
    /// Copied output in the batch for an I/O thread, with what the thread is behind. Further output is moved, and counts
    /// against its session's limits.
    static let outputBatchBytes = 1 << 20
    /// A batch keeps this much memory for its next use; a larger buffer is freed.
    static let idleBatchBytes = 2 << 20
    /// New sockets on their way to an I/O thread; further ones stay on the loop thread. Otherwise refused connections could
    /// use up the descriptors while the I/O thread is busy.
    static let adoptionsMax = 1024
    /// Descriptors of an I/O thread's event loop.
    static let ioThreadDescriptors = 6

    /// Time limit for an attempt to connect to a peer.
    static let connectTime = Interval.seconds(2)
    /// Time limit for an attempt to connect if another member can relay the connection. A lost SYN is repeated after a
    /// second.
    static let connectTimeWithRelay = Interval.milliseconds(1200)
    /// The first attempt to reconnect to a distant peer may take a round trip and this long. Then a relay is asked.
    static let directConnectMargin = Interval.milliseconds(30)
    /// Time between two requests to relay a connection to one peer.
    static let relayAttemptInterval = Interval.milliseconds(500)
    /// Time between two attempts to replace a relayed connection by a direct one.
    static let directProbeInterval = Interval.seconds(3)
    /// Connections that this node relays, two for each pair of members; further requests are refused.
    static let relaysMax = 64
    /// Buffer for one read from a relayed connection. At most this much waits for each direction.
    static let relayReadBytes = 64 * 1024
    /// An idle relayed connection is probed after this time, so that one whose ends are gone does not stay.
    static let relayKeepAliveSeconds: UInt32 = 10
    /// Threads of libuv's pool; half of them do name lookups. Two loops look up each peer's name.
    static let lookupThreads = 32
    /// If sent bytes stay unacknowledged for this long, the link to a peer is closed and made
    /// again.
    static let unacknowledgedTime = Interval.seconds(2)
    /// The loop turns at least this often, so that its time stamp shows that it is alive.
    static let idleTurn = Interval.milliseconds(500)
    /// Time after SIGTERM for the engine to transfer its leaderships.
    static let shutdownTime = Interval.seconds(3)
    /// Time for the rest of the shutdown after the log is closed.
    static let partingTime = Interval.milliseconds(300)
    /// A gateway that ran for longer than this is started again at once.
    static let gatewayProbationTime = Interval.seconds(10)
    /// The time between two starts of a gateway that keeps exiting: at first a tenth of a second, then
    /// twice the time before, at most five seconds.
    static func longerGatewayPause(after pause: Interval) -> Interval {
        min(max(.milliseconds(100), pause + pause), .seconds(5))
    }
    /// Descriptors reserved for other uses than clients, as in Redis.
    static let reservedDescriptors = 32
    /// Size of the disk reserve in log segments: one for the log to continue, and two for a snapshot
    /// that lets more of the log go. That is 192 MiB with the default `wal-max-size`. A snapshot
    /// that needs more fails on a full disk and is retried.
    static let reserveSegments = 3
    /// The reserve takes at most a sixteenth of the file system, so that a small one has space for
    /// data.
    static let reserveShare = 16
    /// Diagnostic log lines written per second; further ones are only counted.
    static let logLinesPerSecond = 500
    /// Bytes of diagnostic log lines that may wait to be written: some seconds of a flood. Further
    /// lines are dropped and counted.
    static let logBacklogBytes = 256 * 1024
    /// Time to write the last lines of the diagnostic log; its reader may be gone.
    static let logPartingTime = Interval.milliseconds(200)
}
