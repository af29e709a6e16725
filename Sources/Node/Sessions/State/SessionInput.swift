internal import Bytes
internal import RESP

/// The bytes that a client has sent, and how far they are parsed.
struct SessionInput: ~Copyable {
    var bytes = ByteBuffer()
    /// Executed bytes at the front of `bytes`, kept while lease reads are provisional.
    var cursor = 0
    var parser: RequestParser
    /// Whether `parser` holds a complete request that could not be executed yet.
    var isParsed = false
    /// Whether the parsed request is waiting for CLIENT PAUSE to end.
    var isPostponed = false
    /// When the current pause first held a command. Clients resume in this order.
    var postponedAt = Instant.distantFuture
    /// Whether the parsed request is waiting for the `LoopShare`.
    var awaitsLoop = false
    var search = WriteSearch()
    /// The client has closed its side. It gets the replies to what it sent, then the connection
    /// closes.
    var hasEnded = false
    /// The permission check has refused the last command, so monitors must not see it.
    var wasDenied = false
    /// Of the last command.
    var mayBeSlow = false
    /// The time of the commands that were executed in place since the session last yielded, and the turn in which it did.
    var usedTime = Interval(nanoseconds: 0)
    var yieldedInTurn = 0
    /// The host was told to stop reading from the socket.
    var isPaused = false
}
