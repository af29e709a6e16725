internal import Bytes
internal import NodeCore

/// Backpressure from a client that reads its replies more slowly than it sends commands.
struct OutputFlow {
    /// Output bytes that the host has taken but not written yet.
    var queuedInHost = 0
    /// Whether commands are paused until the client reads more of its output.
    var isHeld = false
    /// Commands wait while more output than this is unsent, in bytes.
    var allowance = EngineLimits.heldOutputBytesMax
    /// Whether the client has read any output since the session was held or last checked.
    var hasRead = false
    /// Replies were discarded, so later ones must be, too: the client would match them with the wrong commands.
    var isDiscarding = false
    /// The bytes that this session contributes to `ClientMemory`.
    var countedBytes = 0
    /// When the unsent output exceeded the soft limit.
    var softLimitSince: Instant?
}
