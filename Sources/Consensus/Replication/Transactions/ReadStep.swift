public import Bytes

/// What a coordinator asks of a replica without locks and without the log. It travels as a read of kind `step`, whose one
/// argument holds the requests of any number of transactions:
///
///     step:    (u8 action | length | body) ...
///     reply:   "=" | (u8 `StepVerdict` | u32 length | stamp | u32 length | reply) ...
///     stamp:   u64 term | u64 index | i64 due | u64 digest of a key ...
///
/// A stamp says that the keys were read after the entry with this term and index, and that the first of them or of their
/// fields expires at `due`, in log time. Coordinators only pass it on.
public enum ReadStep {
    public enum Action: UInt8, Sendable {
        /// Executes one `Operation` on any replica. The verdict is `changed` if a newer state may do, and `unavailable` if
        /// the operation needs locks.
        case read
        /// Asks the leader whether a stamp's keys are still as they were read: not written, not expired, and not locked
        /// for writing.
        case validate
        /// Executes a `TransactionStep` that prepares operations speculatively on any replica, and keeps nothing.
        case predict
    }

    static let replyMark = UInt8(ascii: "=")
    static let stampHeadBytes = 24

    public static func append(_ action: Action, _ body: Span<UInt8>, to step: inout ByteBuffer) {
        step.append(action.rawValue)
        step.append(lengthPrefixed: body)
    }

    static func forEach(in step: Span<UInt8>, _ body: (Action, Span<UInt8>) -> Void)
        throws(DecodeError)
    {
        var reader = ByteReader(step)
        while reader.remaining > 0 {
            let action: Action = try reader.readCase("step")
            body(action, try reader.readLengthPrefixed())
        }
    }

    /// The cluster version since which every replica can execute the step; nil if it is not sound.
    public static func version(of step: Span<UInt8>) -> UInt32? {
        var version = UInt32(1)
        var isSound = true
        let isRead: Void? = try? forEach(in: step) { action, body in
            let needed: UInt32? =
                switch action {
                case .read: Operation.version(of: body, mayWrite: false)
                case .validate: body.count >= stampHeadBytes && body.count % 8 == 0 ? 1 : nil
                case .predict: TransactionStep.version(of: body)
                }
            if let needed { version = max(version, needed) } else { isSound = false }
        }
        return isRead != nil && isSound ? version : nil
    }

    /// Calls `body` with the verdict, the stamp and the reply for each request, as far as they can be read.
    public static func forEachResult(
        in reply: Span<UInt8>, _ body: (StepVerdict, _ stamp: Span<UInt8>, Span<UInt8>) -> Void
    ) {
        var reader = ByteReader(reply)
        do throws(DecodeError) {
            guard try reader.read() == replyMark else { return }
            while reader.remaining > 0, let verdict = StepVerdict(rawValue: try reader.read()) {
                let stampBytes = Int(try reader.read(UInt32.self))
                let stamp = try reader.readBytes(stampBytes)
                let replyBytes = Int(try reader.read(UInt32.self))
                body(verdict, stamp, try reader.readBytes(replyBytes))
            }
        } catch {}
    }
}
