internal import Bytes
internal import NodeCore
internal import NodeWAL
internal import Raft

/// Keeps `NodeRecord.promised` at or above the length of every promise that may still bind this node, so that its
/// silence after a restart covers them all (L7 in `PairLiveness`).
///
///     raising:   write the record  ->  it is synced           ->  allow longer promises
///     lowering:  shorten promises  ->  the longer ones ended  ->  write the record
struct PromiseLimit {
    /// The record is a multiple of this, so that jitter causes no writes.
    private static let step = Interval.milliseconds(250)

    /// The value of the newest record, and how long a replica that starts neither votes nor campaigns.
    private(set) var recorded: Interval
    /// When the promises of earlier processes have ended.
    private var inheritedUntil: Instant
    /// The batch with a raised record, until it is synced.
    private var raisedIn: UInt64?
    private var lowering: (target: Interval, after: Instant)?

    init(_ history: NodeHistory, _ context: borrowing NodeContext) {
        let configured = context.liveness.promise
        recorded = max(history.promised ?? configured, configured)
        inheritedUntil = context.now.boot + recorded
    }

    /// - Parameter wasCut: the WAL was truncated at damage, perhaps before a raised record.
    mutating func start(_ history: NodeHistory, wasCut: Bool, now: Instant, _ wal: inout NodeLog) {
        if wasCut {
            recorded = max(recorded, PairLiveness.timeoutMax)
            inheritedUntil = now + recorded
        }
        if recorded != history.promised { record(recorded, &wal) }
    }

    /// Takes the next step towards the length that the most distant peer needs.
    mutating func adjust(_ liveness: PairLiveness, now: Instant, _ wal: inout NodeLog) {
        guard raisedIn == nil else { return }
        let wanted = wanted(liveness)
        if wanted > recorded {
            lowering = nil
            record(wanted, &wal)
            wal.requireSync()
            raisedIn = wal.openBatch
            return
        }
        let boundUntil = liveness.limitPromises(to: wanted)
        if lowering?.target != wanted {
            lowering = wanted < recorded ? (wanted, max(boundUntil, inheritedUntil)) : nil
        }
        guard let after = lowering?.after, now > after else { return }
        lowering = nil
        record(wanted, &wal)
    }

    /// The WAL is on disk up to `batch`.
    mutating func synced(upTo batch: UInt64, _ liveness: PairLiveness) {
        guard let raised = raisedIn, batch >= raised else { return }
        raisedIn = nil
        liveness.limitPromises(to: recorded)
    }

    private func wanted(_ liveness: PairLiveness) -> Interval {
        let longest = liveness.longestTimeout
        guard longest > liveness.promise else { return longest }
        let step = Self.step.nanoseconds
        let rounded = Interval(nanoseconds: (longest.nanoseconds + step - 1) / step * step)
        return rounded + Self.step == recorded ? recorded : rounded
    }

    private mutating func record(_ length: Interval, _ wal: inout NodeLog) {
        recorded = length
        wal.write(NodeRecord.promised(UInt32(clamping: length.milliseconds)))
    }
}
