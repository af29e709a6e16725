/// Limits of a client's input. A client that exceeds one gets a protocol error, and the connection
/// is closed.
public struct RESPLimits: Sendable, Equatable {
    /// The longest argument, in bytes (`proto-max-bulk-len`).
    public var bulkBytesMax: Int
    /// The maximum number of arguments of a command. This is the limit of Redis before 7.0; 7.0
    /// accepts 2^31 - 1. Every argument takes 16 bytes here, so a command with empty arguments
    /// takes at most 16 MB.
    public var argumentsMax: Int
    /// The maximum length of an inline command or header line, in bytes without the line end.
    public var inlineBytesMax: Int
    /// Whether the client must still log in. Until then a request has at most `unauthenticatedArgumentsMax`
    /// arguments of `unauthenticatedBulkBytesMax` bytes, so that unauthenticated clients cannot fill the memory.
    public var isUnauthenticated = false

    static let unauthenticatedArgumentsMax = 10
    static let unauthenticatedBulkBytesMax = 16 << 10

    public init(
        bulkBytesMax: Int = 512 << 20, argumentsMax: Int = 1 << 20, inlineBytesMax: Int = 64 << 10
    ) {
        self.bulkBytesMax = bulkBytesMax
        self.argumentsMax = argumentsMax
        self.inlineBytesMax = inlineBytesMax
    }

    /// A bulk string from this length on counts as big: the receiver may want a separate buffer for
    /// it.
    public static let bigBulkBytes = 32 << 10

    /// The number of ranges for which a parser or decoder keeps memory between commands. More
    /// memory is freed, so that one large command does not use a session's memory forever.
    static let keptRanges = 256

    /// Bytes of unescaped inline arguments for which a parser keeps memory between commands.
    static let keptScratchBytes = 1024
}

/// The protocol version of a session: 2 until HELLO chooses another.
public enum RESPVersion: UInt8, Sendable {
    case two = 2
    case three = 3
}
