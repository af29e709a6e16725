public import Bytes
public import NodeCore

extension CommandQueue {
    /// A pending command, without its bytes.
    public struct Item {
        public internal(set) var session: SessionID
        /// The command's position in its session's reply order (`ReplyOrder`).
        public internal(set) var ticket: UInt32
        /// Length of the encoded command. It is shorter than an entry, so 32 bits are enough and
        /// keep the item small.
        var encodedBytes: UInt32
        /// The index in the command table, for statistics; `CommandStatistics.none` for the engine's own commands.
        public internal(set) var command: UInt16
        /// The reply has arrived; the item stays queued behind earlier commands that are still pending.
        var hasReply = false
        /// A read that any replica may serve, so that it can be recalled.
        var isShared = false
        /// The distance back to the session's previous command; 0 if that command already had its reply when this one
        /// was queued.
        var behind: UInt32 = 0
        public internal(set) var queuedAt: Instant

        public init(
            session: SessionID, ticket: UInt32, encodedBytes: UInt32 = 0, command: UInt16,
            behind: UInt32 = 0, queuedAt: Instant
        ) {
            self.session = session
            self.ticket = ticket
            self.encodedBytes = encodedBytes
            self.command = command
            self.behind = behind
            self.queuedAt = queuedAt
        }

        var length: Int { Int(encodedBytes) }
    }
}
