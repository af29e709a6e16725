internal import Bytes
internal import Commands
internal import RESP

/// Decides which replies the replicas keep until their origins confirm them.
///
/// The reply to a write may hold the only copy of what the write has removed. If the leader fails before the client's node has
/// that reply, another replica must repeat it. So every replica writes and keeps it, within these bounds:
///
/// 1. Each entry carries an allowance, which the leader derives from the memory that clients and the group may use. It limits
///    the long replies that the entry's commands write together, and the `OverflowReplies` of all origins together.
/// 2. A reply that holds nothing unique is kept only if it is short, so that reading gigabytes costs the other replicas nothing.
///    That applies to a transaction or a waiter that only reads, and to a step, which its coordinator repeats.
/// 3. All replicas keep the same replies, whatever they do for their own clients.
struct ReplyRetention {
    /// The cluster version that introduced allowances and `CommandKind.confirmation`.
    static let since: UInt32 = 8

    /// Of the current entry, in bytes; 0 if it has none.
    private(set) var allowance = 0
    /// What its long replies have left of the allowance.
    private var bytesLeft = 0
    /// Whether the current command may use the allowance.
    var isGranted = false

    init(allowance: Int = 0) {
        self.allowance = allowance
        bytesLeft = allowance
    }

    /// The allowance of an entry that is proposed now.
    static func allowance(at moment: Moment) -> Int {
        guard let clients = moment.clientBytes else { return 0 }
        let bounds = ReplicationLimits.overflowReplyBytes
        return max(bounds.lowerBound, min(clients, moment.memory?.hard ?? .max, bounds.upperBound))
    }

    /// The longest reply to the current command that is kept.
    var replyBytesMax: Int { max(ReplicationLimits.keptReplyBytesMax, isGranted ? bytesLeft : 0) }

    /// The limit for writing that reply. The writer may cut a reply up to 64 bytes before its limit. With this margin a reply
    /// that it cuts is certainly too long to keep, so all replicas keep the same replies.
    var writerLimit: Int { replyBytesMax + 128 }

    /// Charges for the current command's reply, and returns whether it is kept.
    ///
    /// - Parameter length: nil if the reply is incomplete, or may differ between replicas.
    mutating func admit(length: Int?) -> Bool {
        guard let length, length <= replyBytesMax else {
            // Otherwise each further command of the entry could write as much in vain.
            if isGranted { bytesLeft = 0 }
            return false
        }
        if length > ReplicationLimits.keptReplyBytesMax { bytesLeft -= length }
        return true
    }
}

extension ReplicatedState {
    /// Lets the reply that begins now use the entry's allowance.
    mutating func allowLongReply() {
        retention.isGranted = true
        if context.reply.bytesLeft < retention.writerLimit {
            context.reply.limitReply(to: retention.writerLimit)
        }
    }

    /// Whether the reply to a request may hold data that exists nowhere else afterwards.
    func mayHoldOnlyCopy(_ request: Request, _ kind: CommandKind) -> Bool {
        // Other reads rarely come through the log, so they are not worth a lookup.
        guard kind.isTransaction || context.attempt != nil else { return kind != .step }
        var writes = false
        kind.forEachCommand(of: request, database: 0) { _, spec, _ in
            if spec.isWrite { writes = true }
        }
        return writes
    }

    /// Records that a command is finished, with its reply: the reply's bytes from `start` on.
    mutating func finish(_ number: UInt64, of origin: Origin, replyFrom start: Int) {
        let isUsable = !context.reply.isCut && context.nondeterministicReads != .used
        let isKept = retention.admit(length: isUsable ? context.reply.bytes.count - start : nil)
        deduplication.record(
            number, origin: origin, reply: context.reply.bytes, from: start, isKept: isKept,
            overflowBytesMax: retention.allowance)
    }
}
