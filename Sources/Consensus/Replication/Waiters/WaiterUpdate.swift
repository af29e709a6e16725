public import Bytes

/// What a node tells the leader of a group about its clients that wait in blocking commands.
///
///     news:   epoch | replied | record ...
///     record: u8 kind | number | only of a beginning: microseconds waited | command, length first
///
/// `replied` are the waiters that need no reply any more (`NumberSet`). The command is encoded as in a
/// run.
///
/// A node tells everything again when another node leads, over a new link, and what has had no reply for
/// long. So a leader ignores what it knows. The first two begin a new epoch: a reply that ends a wait names
/// the epoch, because the next leader may serve a client whose wait an earlier one ended.
public enum WaiterUpdate: UInt8 {
    /// A client waits.
    case begins = 0
    /// The time is over, or CLIENT UNBLOCK was called. The leader replies when it is certain that no entry
    /// gives the client anything.
    case ends = 1
    /// The client is gone. There is no reply.
    case isGone = 2
    /// The reply to an offer: the node is responsive, and the client still waits.
    case accepts = 3
    /// Like `ends`, but the client has lost its permission. It gets only what an entry has been proposed for already.
    case isRevoked = 4

    public static func encodeBeginning(
        of number: UInt64, waited: Interval, _ command: Span<UInt8>, into bytes: inout ByteBuffer
    ) {
        bytes.append(WaiterUpdate.begins.rawValue)
        bytes.append(varint: number)
        bytes.append(varint: UInt64(max(0, waited.nanoseconds / 1000)))
        bytes.append(lengthPrefixed: command)
    }

    public func encode(_ number: UInt64, into bytes: inout ByteBuffer) {
        invariant(self != .begins, "a waiter begins without a command")
        bytes.append(rawValue)
        bytes.append(varint: number)
    }
}
