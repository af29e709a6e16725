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
    /// That request waits for the end of CLIENT PAUSE.
    var isPostponed = false
    var search = WriteSearch()
    /// The client has closed its side. It gets the replies to what it sent, then the connection
    /// closes.
    var hasEnded = false
    /// The permission check has refused the last command, so monitors must not see it.
    var wasDenied = false
    /// The host was told to stop reading from the socket.
    var isPaused = false
}
