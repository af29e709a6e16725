internal import Bytes
internal import Commands
public import Replication

/// What became of a step.
public enum StepReply: Equatable {
    case verdict(StepVerdict)
    case replies([[UInt8]])
    /// The step was refused with this error, which is for the client.
    case error([UInt8])
    /// No reply came in time, or it was lost. The step may have taken effect, or still do so.
    case unknown

    /// Of all replies to one transaction. Beyond it, the client gets an error, and nothing has happened.
    static let bytesMax = 512 << 20
    static let tooLongError = "ERR The answer is too long for keys of several groups"
    public static var tooLong: StepReply { .error(.error(tooLongError)) }
    public static var outOfMemory: StepReply { .error(.error("\(AllocationBudget.error)")) }

    var byteCount: Int {
        if case .replies(let replies) = self { replies.reduce(0) { $0 + $1.count } } else { 0 }
    }

    /// Reads a group's reply.
    public init(_ reply: Span<UInt8>) {
        if reply.count < 2 {
            self = .unknown
        } else if reply[0] == UInt8(ascii: ":") {
            self =
                StepVerdict(rawValue: reply[1] &- UInt8(ascii: "0")).map { .verdict($0) }
                ?? .unknown
        } else if reply[0] == UInt8(ascii: "*") {
            self = .replies(Reply.elements(of: reply))
        } else {
            self = .error(reply.copied)
        }
    }
}
