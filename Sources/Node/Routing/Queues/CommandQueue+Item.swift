public import Bytes
public import NodeCore

extension CommandQueue {
    /// An unanswered command, without its bytes.
    public struct Item {
        public internal(set) var session: SessionID
        /// The command's place among those of its session (`ReplyOrder`).
        public internal(set) var ticket: UInt32
        /// Length of the encoded command. It is shorter than an entry, so 32 bits are enough and
        /// keep the item small.
        var encodedBytes: UInt32
        /// Its place in the command table, for the statistics; `CommandStatistics.none` for the
        /// engine's own commands.
        public internal(set) var command: UInt16
        /// It is answered, and stays until the commands before it are.
        var isAnswered = false
        /// How far back the session's previous command is; 0 if that was answered when this one was
        /// queued.
        var behind: UInt32 = 0
        public internal(set) var queuedAt: Instant

        public init(
            session: SessionID, ticket: UInt32, encodedBytes: UInt32, command: UInt16,
            isAnswered: Bool = false, behind: UInt32 = 0, queuedAt: Instant
        ) {
            self.session = session
            self.ticket = ticket
            self.encodedBytes = encodedBytes
            self.command = command
            self.isAnswered = isAnswered
            self.behind = behind
            self.queuedAt = queuedAt
        }

        public var length: Int { Int(encodedBytes) }
    }
}
