internal import RESP

/// The first broken rule in a tenant's history.
struct EtcdAnomaly: Error {
    enum Rule { case result, realTime, cause, watch, progress, compaction, lease, refusal }

    let rule: Rule
    let text: String

    init(_ rule: Rule, _ text: String, _ call: EtcdCall? = nil) {
        self.rule = rule
        self.text = text + (call.map { "\n    " + $0.summary } ?? "")
    }
}

/// Judges one tenant's history. Revisions give the order, so there is nothing to search.
///
/// 1. Each result is the one that `EtcdModel` computes at the reply's revision.
/// 2. A linearizable call sees at least the revision, term and compaction of every reply that arrived before it was sent.
/// 3. Each revision has a cause of its own, which makes exactly its changes: an acknowledged transaction, one of unknown
///    outcome that was sent in time, or the end of a lease. So nothing is lost, executed twice, or executed although refused.
/// 4. A watcher gets exactly the changes between its cursor and the next one, which is never beyond the tenant's history.
/// 5. A lease ends only when it is revoked or its time is over, takes its keys with it, and does not come back.
/// 6. Each error is right at some revision that the call may have met.
struct EtcdChecker {
    /// What a history contained, to show that the rules were put to the test.
    enum Occurrence: String, CaseIterable {
        case write = "acknowledged writes"
        case unknownWrite = "executed writes of unknown outcome"
        case historicalRead = "historical reads"
        case event = "watched events"
        case progress = "progress replies"
        case compaction = "compactions"
        case compactedWatch = "compacted watches"
        case renewal = "renewals"
        case expiry = "expiries with keys"
        case refusal = "justified errors"
    }

    let calls: [EtcdCall]
    private(set) var model = EtcdModel()
    private(set) var leases: EtcdLeases
    let revisions: HighWaterMark
    private let terms: HighWaterMark
    /// The compaction revision is at least that of the acknowledged compactions, and at most that of the requested ones.
    let compaction: (least: HighWaterMark, most: HighWaterMark)
    /// The revisions that acknowledged transactions made.
    private(set) var acknowledged: Set<Int64> = []
    var counts: [Occurrence: Int] = [:]

    /// Checks a history whose changes were read to the end.
    static func check(_ history: EtcdHistory, clock: EtcdLeases.Clock) throws(EtcdAnomaly)
        -> [Occurrence: Int]
    {
        var checker = EtcdChecker(history.calls, clock)
        try checker.load(history)
        for call in history.calls { try checker.checkResult(of: call) }
        // Only now is it known how long each lease has certainly lived.
        try checker.checkCauses()
        for call in history.calls {
            try checker.checkMissingLeases(of: call)
            try checker.checkRefusal(of: call)
        }
        return checker.counts
    }

    private init(_ calls: [EtcdCall], _ clock: EtcdLeases.Clock) {
        self.calls = calls
        leases = EtcdLeases(clock: clock)
        revisions = HighWaterMark(calls.map { ($0.returned, $0.result?.integer(0) ?? 0) })
        terms = HighWaterMark(calls.map { ($0.returned, $0.result?.integer(1) ?? 0) })
        let compactions = calls.compactMap { call -> (EtcdCall, Int64)? in
            guard case .compact(let revision) = call.request, call.mayHaveEffect else { return nil }
            return (call, revision)
        }
        compaction = (
            HighWaterMark(compactions.map { ($0.returned, $1) }),
            HighWaterMark(compactions.map { ($0.invoked, $1) })
        )
    }

    private mutating func load(_ history: EtcdHistory) throws(EtcdAnomaly) {
        var rest = history.changes[...]
        while model.revision < history.newest {
            let revision = model.revision + 1
            let changes = rest.prefix { $0.mod == revision }
            guard !changes.isEmpty else {
                throw EtcdAnomaly(.watch, "the events do not continue with revision \(revision)")
            }
            model.append(Array(changes))
            rest.removeFirst(changes.count)
        }
    }

    /// The compaction revision that a call must see.
    func leastCompaction(for call: EtcdCall) -> Int64 {
        call.request.isLinearizable ? compaction.least.value(before: call.invoked) : 0
    }

    private mutating func checkResult(of call: EtcdCall) throws(EtcdAnomaly) {
        if case .revoke(let id) = call.request, call.mayHaveEffect {
            leases.mayBeRevoked(id, by: call)
        }
        guard let reply = call.result else { return }
        let revision = reply.integer(0)
        guard revision > 0 else { throw EtcdAnomaly(.result, "there is no revision", call) }
        if call.request.isLinearizable { try checkIsCurrent(call, reply, seeing: revision) }
        switch call.request {
        case .transaction(let transaction, _): try check(transaction, call, reply)
        case .watch(let watch): try check(watch, call, reply)
        case .compact(let wanted):
            guard leastCompaction(for: call) < wanted, wanted <= revision else {
                throw EtcdAnomaly(.compaction, "it had to be refused", call)
            }
            counts[.compaction, default: 0] += 1
        case .grant(let wanted, let seconds):
            let id = reply.integer(2)
            guard id != 0, wanted == 0 || id == wanted, leases.seconds(of: id) == nil,
                reply.integer(3) == max(2, seconds)
            else { throw EtcdAnomaly(.lease, "another lease was granted", call) }
            leases.granted(id, seconds: reply.integer(3), by: call)
        case .renew(let ids): try checkRenewal(of: ids, call, reply)
        case .revoke(let id): try leases.found(id, by: call, at: revision - 1)
        case .timeToLive(let id): try checkTimeToLive(of: id, call, reply)
        }
    }

    func checkIsCurrent(_ call: EtcdCall, _ reply: ParsedReply, seeing revision: Int64)
        throws(EtcdAnomaly)
    {
        let known = (revisions.value(before: call.invoked), terms.value(before: call.invoked))
        guard revision >= known.0, reply.integer(1) >= known.1 else {
            throw EtcdAnomaly(.realTime, "revision and term were \(known) before", call)
        }
    }

    private mutating func check(
        _ transaction: EtcdTransaction, _ call: EtcdCall, _ reply: ParsedReply
    ) throws(EtcdAnomaly) {
        // It has either changed nothing, or made this revision.
        let revision = reply.integer(0)
        let candidates = [revision, revision - 1].lazy
            .map { [model] in EtcdExecution(transaction, on: model, at: $0) }
        guard
            let execution = candidates.first(where: {
                $0.revision == revision && $0.refusals.isEmpty && $0.result == reply[2]
            })
        else {
            let results = Array(candidates).map {
                "\($0.result.summary.prefix(1000)) \($0.refusals)"
            }
            throw EtcdAnomaly(.result, "expected " + results.joined(separator: " or "), call)
        }
        guard execution.oldestRead >= leastCompaction(for: call) else {
            throw EtcdAnomaly(.compaction, "it has read a compacted revision", call)
        }
        if execution.oldestRead < revision { counts[.historicalRead, default: 0] += 1 }
        guard !execution.changes.isEmpty else { return }
        guard acknowledged.insert(revision).inserted,
            execution.changes == model.changes(of: revision)
        else { throw EtcdAnomaly(.cause, "its revision has other changes", call) }
        try checkIsCurrent(call, reply, seeing: revision - 1)
        for id in execution.leases { try leases.found(id, by: call, at: revision) }
        counts[.write, default: 0] += 1
    }

    private mutating func checkRenewal(of ids: [Int64], _ call: EtcdCall, _ reply: ParsedReply)
        throws(EtcdAnomaly)
    {
        for (at, id) in ids.enumerated() where reply[2].integer(at) != 0 {
            guard reply[2].integer(at) == leases.seconds(of: id) else {
                throw EtcdAnomaly(.lease, "lease \(id) has another TTL", call)
            }
            try leases.found(id, by: call, at: reply.integer(0), renewing: true)
            counts[.renewal, default: 0] += 1
        }
    }

    private mutating func checkTimeToLive(of id: Int64, _ call: EtcdCall, _ reply: ParsedReply)
        throws(EtcdAnomaly)
    {
        guard reply.integer(2) != -1 else { return }
        try leases.found(id, by: call, at: reply.integer(0))
        let keys = model.keys(ofLease: id, at: reply.integer(0))
        guard reply.integer(3) == leases.seconds(of: id), reply[4].elements.map(\.string) == keys
        else { throw EtcdAnomaly(.lease, "expected the granted TTL and the keys \(keys)", call) }
    }
}
