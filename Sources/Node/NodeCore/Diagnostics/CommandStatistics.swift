public import Bytes
public import Commands

/// Statistics by command, for INFO commandstats, errorstats and latencystats.
///
/// **Where commands count.** A command counts once, at its origin: the node of its client, when the
/// reply arrives. The leader that executes it for another node does not count it. So the sum over
/// all nodes is the cluster's total, whoever leads.
///
/// **What counts.** As in Redis: `calls` are commands that were executed (or may have been), `failed_calls` are those
/// of them that returned an error, and `rejected_calls` were not executed. A transaction counts as EXEC and as each of
/// its commands, and so does a script. Error replies count by their code, even those that belong to no command.
///
/// **Time.** The engine has no clock. The host passes a clock reading with every event and one at
/// the end of the turn; the statistics take no further ones. The time between two readings is a
/// *slice*: one client's pipeline, one frame of a peer, or one completed WAL write. A
/// command takes a *step* when it is parsed, and executed or queued. A queued command takes another
/// step when its reply arrives. The time of a slice is divided evenly among its steps, and a
/// command's `usec` is the sum over its steps. It is time of this node's loop. It excludes waiting
/// for disks and peers, work of a remote leader, and everything that a turn does after its last
/// reading (WAL batch, frames, sockets). Steps for other nodes' commands take their share of a
/// slice, but are not reported. One slow command also makes the other commands of its slice look
/// slower.
///
/// **Latency** is how long the client waits for this node. (In Redis it is the execution alone.) It
/// runs from the reading at which the command was parsed to the one at which its reply arrived,
/// including log and replication. For a command that is served immediately, it runs to the end of
/// the turn. Commands in a transaction have no latency of their own, only EXEC has. Replies after
/// the last reading of a turn have none either.
///
/// **Reads under the lease** are provisional until the end of the turn, when the lease is
/// confirmed. If it is not, they are executed again. So they count only once they are confirmed.
///
/// Counting allocates no memory, except for a histogram at a command's first latency.
public struct CommandStatistics: ~Copyable {
    /// Means no command: for requests that the engine itself creates.
    public static let none = UInt16.max

    public struct Row {
        public internal(set) var calls: Int64 = 0
        public internal(set) var rejected: Int64 = 0
        public internal(set) var failed: Int64 = 0
        public internal(set) var nanoseconds: Int64 = 0
        // In the current slice:
        public internal(set) var steps: Int32 = 0
        /// Served immediately, with a final reply.
        public internal(set) var replied: Int32 = 0
        /// Served immediately; valid only if the lease still holds at the end of the turn.
        var provisional: Int32 = 0
        var provisionalFailures: Int32 = 0
    }

    /// Calls of one command that were served immediately in the same slice. Their latency is known
    /// at the end of the turn.
    private struct Sample {
        var command: UInt16
        var isProvisional: Bool
        var count: Int32
        var failures: Int32
        /// Nil if the slice began after the last reading of a turn.
        var since: Instant?
    }

    /// Indexed by command id.
    public private(set) var rows = Slab<Row>()
    public private(set) var histograms: [LatencyHistogram]
    /// Calls of all commands.
    public private(set) var calls: Int64 = 0
    public private(set) var errors = ErrorCounts()
    /// Errors of provisional reads.
    private var provisionalErrors = ErrorCounts()

    /// When the current slice began; nil after the last reading of a turn.
    private var sliceStart: Instant?
    /// All steps of the current slice, including those for other nodes.
    private var steps = 0
    /// Commands that have steps in the current slice.
    private var touched: [UInt16] = []
    private var samples: [Sample] = []

    init() {
        let count = CommandTable.all.count
        invariant(count < Int(Self.none), "too many commands to be counted")
        for _ in 0..<count { rows.append(Row()) }
        histograms = Array(repeating: LatencyHistogram(), count: count)
        touched.reserveCapacity(64)
        samples.reserveCapacity(256)
    }

    /// CONFIG RESETSTAT.
    public mutating func reset() {
        var fresh = CommandStatistics()
        fresh.sliceStart = sliceStart
        self = fresh
    }

    // MARK: Counting

    /// Counts a step of a command that has no reply yet.
    public mutating func step(_ command: Int) {
        if rows[command].steps == 0 { touched.append(UInt16(command)) }
        rows[command].steps += 1
        steps += 1
    }

    /// Counts steps for other nodes' commands.
    public mutating func stepForOthers(_ count: Int = 1) { steps += count }

    /// Counts a command that was served immediately.
    public mutating func servedInPlace(
        _ command: Int, _ kind: ReplyKind, isProvisional: Bool = false
    ) {
        step(command)
        if isProvisional {
            rows[command].provisional += 1
            if kind != .success { rows[command].provisionalFailures += 1 }
            return
        }
        if kind != .rejection { rows[command].replied += 1 }
        count(command, kind)
    }

    /// Counts a command that was refused while earlier ones of its connection are pending. Its
    /// reply comes later.
    public mutating func refusedBehind(_ command: Int) {
        step(command)
        rows[command].rejected += 1
        errors.count(Self.tryAgain.span)
    }

    private static let tryAgain = Array("-TRYAGAIN \r\n".utf8)

    /// Counts a queued command, parsed at `since`, that has its reply now.
    public mutating func replied(
        _ command: UInt16, _ kind: ReplyKind, since: Instant, now: Instant
    ) {
        guard command != Self.none else { return }
        step(Int(command))
        count(Int(command), kind)
        if kind != .rejection { histograms[Int(command)].record(now - since) }
    }

    /// Counts a command of a transaction.
    public mutating func repliedWithin(_ command: UInt16, _ kind: ReplyKind) {
        step(Int(command))
        count(Int(command), kind)
    }

    /// Counts the commands that a client's scripts called. Their time is part of the script's.
    public mutating func add(_ count: CallReport.Count) {
        rows[count.command].calls &+= Int64(count.calls)
        rows[count.command].failed &+= Int64(count.failed)
        rows[count.command].rejected &+= Int64(count.rejected)
        calls &+= Int64(count.calls)
    }

    private mutating func count(_ command: Int, _ kind: ReplyKind) {
        guard kind != .rejection else {
            rows[command].rejected += 1
            return
        }
        rows[command].calls += 1
        calls += 1
        if kind == .failure { rows[command].failed += 1 }
    }

    /// Classifies a reply, given all of it or its beginning, and counts errors by code.
    public mutating func judge(_ reply: Span<UInt8>, isProvisional: Bool = false) -> ReplyKind {
        guard !reply.isEmpty, reply[0] == UInt8(ascii: "-") else { return .success }
        if isProvisional {
            provisionalErrors.count(reply)
        } else {
            errors.count(reply)
        }
        return ReplyKind(ofError: reply)
    }

    /// Classifies and counts an error, given its text without the leading `-`.
    public mutating func judge(error: String) -> ReplyKind {
        judge(Array("-\(error)\r\n".utf8).span)
    }

    // MARK: Time

    /// Starts a slice: the host read its clock for an event.
    public mutating func advance(to now: Instant) {
        if let sliceStart, now <= sliceStart { return }
        closeSlice(at: now)
        sliceStart = now
    }

    /// Ends the turn, with its last clock reading. `leasesHold` confirms or discards provisional
    /// reads.
    public mutating func endTurn(now: Instant, leasesHold: Bool) {
        closeSlice(at: now)
        sliceStart = nil
        for at in samples.indices { settle(samples[at], now: now, leasesHold: leasesHold) }
        samples.clear()
        guard provisionalErrors.total > 0 else { return }
        if leasesHold { errors.add(provisionalErrors) }
        provisionalErrors.removeAll()
    }

    private mutating func settle(_ sample: Sample, now: Instant, leasesHold: Bool) {
        let command = Int(sample.command)
        if sample.isProvisional {
            guard leasesHold else { return }
            rows[command].calls += Int64(sample.count)
            rows[command].failed += Int64(sample.failures)
            calls += Int64(sample.count)
        }
        guard let since = sample.since else { return }
        histograms[command].record(now - since, times: Int(sample.count))
    }

    private mutating func closeSlice(at now: Instant) {
        guard steps > 0 else { return }
        let elapsed = sliceStart.map { Double(max(0, (now - $0).nanoseconds)) } ?? 0
        let share = elapsed / Double(steps)
        for at in touched.indices { closeSlice(of: touched[at], share: share) }
        touched.removeAll(keepingCapacity: true)
        steps = 0
    }

    private mutating func closeSlice(of command: UInt16, share: Double) {
        var row = rows[Int(command)]
        row.nanoseconds += Int64(share * Double(row.steps))
        if row.replied > 0 {
            samples.append(
                Sample(
                    command: command, isProvisional: false, count: row.replied, failures: 0,
                    since: sliceStart))
        }
        if row.provisional > 0 {
            samples.append(
                Sample(
                    command: command, isProvisional: true, count: row.provisional,
                    failures: row.provisionalFailures, since: sliceStart))
        }
        row.steps = 0
        row.replied = 0
        row.provisional = 0
        row.provisionalFailures = 0
        rows[Int(command)] = row
    }

    // MARK: Results

    /// Latency percentiles of a command, in microseconds; nil if it has none.
    public func latency(of command: Int, shares: [Double]) -> [Double]? {
        guard histograms[command].count > 0 else { return nil }
        return shares.map { histograms[command].percentile($0) }
    }

    /// Looks only at the commands of the current slice, as there are hundreds of others.
    public func checkInvariants() {
        var known = 0
        for command in touched {
            let row = rows[Int(command)]
            invariant(row.steps > 0, "a command without steps shares a slice's time")
            invariant(row.failed <= row.calls, "more calls of a command failed than were made")
            invariant(
                row.replied + row.provisional <= row.steps,
                "a command got more replies than it took steps")
            invariant(
                row.provisionalFailures <= row.provisional, "more reads failed than were served")
            known += Int(row.steps)
        }
        invariant(known <= steps, "commands took more steps than their slice has")
        errors.checkInvariants()
        provisionalErrors.checkInvariants()
    }
}
