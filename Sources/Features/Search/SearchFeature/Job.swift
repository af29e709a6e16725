internal import NodeCore
internal import RESP
internal import Search

/// What is particular to one `FT.*` command, once its index is known. `IndexTask` drives it, and starts it over if that index
/// turns out to have changed.
protocol Job: AnyObject {
    /// The index whose data it reads.
    var entry: IndexCatalog.Entry? { get }
    /// The client's limit for the whole command, in milliseconds; 0 for none.
    var timeout: Int64 { get }
    var byteCount: Int { get }

    /// Takes a slice of the current round.
    func take(_ slice: SliceReply)
    /// - Parameter isRoundOver: the slices have covered all positions, or no round has begun.
    func next(isRoundOver: Bool, _ context: borrowing NodeContext) throws(SearchError) -> JobStep
}

extension Job {
    var entry: IndexCatalog.Entry? { nil }
    var timeout: Int64 { 0 }
    var byteCount: Int { 0 }
    func take(_ slice: SliceReply) {}
}

enum JobStep {
    case begin(Round)
    /// Continues the round.
    case proceed
    /// Lets other clients run first.
    case yield
    /// Waits for some tens of milliseconds.
    case pause
    /// Deletes documents of the job's index.
    case delete(keys: [[UInt8]])
    /// Logs a command in the primary catalog's group, and replies with OK.
    case change([[UInt8]])
    case reply((inout ReplyWriter) -> Void)
}

/// A job that the catalog suffices for.
final class SingleStep: Job {
    private let step: JobStep

    init(_ step: JobStep) { self.step = step }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) -> JobStep { step }
}
