internal import RESP

/// One request to a tenant, and how it ended.
struct EtcdCall {
    let request: EtcdRequest
    let invoked: Moment
    /// When the reply arrived, if there is one.
    var returned = Moment.never
    var outcome = Outcome.unknown

    /// The reply, unless it is an error.
    var result: ParsedReply? {
        if case .reply(let reply) = outcome, !reply.isError { reply } else { nil }
    }

    var mayHaveEffect: Bool { result != nil || outcome == .unknown }

    var summary: String {
        let command = request.command(for: "").summary
        let end = if case .reply(let reply) = outcome { reply.summary } else { "\(outcome)" }
        return "\(invoked)..\(returned) \(command.prefix(1000)) -> \(end.prefix(2000))"
    }
}

/// The calls to one tenant, and its changes as watchers of the whole tenant have reported them. `EtcdChecker` does not trust
/// these changes; they only spare it a search through the calls of unknown outcome.
struct EtcdHistory {
    /// In the order of their invocation.
    private(set) var calls: [EtcdCall] = []
    private(set) var changes: [EtcdPair] = []
    /// Where `changes` ends. Invariant: clients compact nothing beyond it, so no change is missing.
    private(set) var end = EtcdCursor(revision: 2)
    /// The highest revision of any reply.
    private(set) var newest: Int64 = 1

    /// The request that extends `changes`.
    var catchUp: EtcdRequest { .watch(EtcdWatch(cursor: end)) }

    var isCaughtUp: Bool { end.revision > newest }

    /// Returns the call's position.
    mutating func begin(_ request: EtcdRequest, now: Moment) -> Int {
        calls.append(EtcdCall(request: request, invoked: now))
        return calls.count - 1
    }

    mutating func finish(_ position: Int, _ outcome: Outcome, now: Moment) {
        calls[position].outcome = outcome
        if case .reply = outcome { calls[position].returned = now }
        guard let reply = calls[position].result else { return }
        newest = max(newest, reply.integer(0))
        if case .watch(let watch) = calls[position].request, watch.ranges.isEmpty,
            watch.cursor == end
        {
            let slice = EtcdSlice(reply)
            changes += slice.events.map { EtcdPair($0[0]) }
            end = slice.next
        }
    }
}

/// A number that only rises, such as a revision, as it became known over time.
struct HighWaterMark {
    private var steps: [(at: Moment, value: Int64)] = []

    init(_ observations: [(at: Moment, value: Int64)]) {
        for step in observations.sorted(by: { $0.at < $1.at })
        where step.value > steps.last?.value ?? 0 {
            steps.append(step)
        }
    }

    /// The highest value that was known before a moment; 0 if none was.
    func value(before moment: Moment) -> Int64 { steps.last { $0.at < moment }?.value ?? 0 }

    func moment(reaching value: Int64) -> Moment { steps.first { $0.value >= value }?.at ?? .never }
}
