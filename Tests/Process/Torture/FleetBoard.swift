import Simulator
import Synchronization

/// State shared by the clients' thread and the thread that injects faults.
final class FleetBoard: Sendable {
    /// A member's latest report about the data group.
    struct Sighting: Sendable {
        var heard: Moment?
        var leads = false
        var term: UInt64 = 0
        var applied: UInt64 = 0
    }

    /// What clients had to endure since the last query.
    struct Waits: Sendable {
        /// The longest time without a reply that needs a majority, in seconds.
        var silence = 0.0
        /// The longest time in which no member claimed to lead, in seconds.
        var leaderless = 0.0
        /// New terms.
        var terms: UInt64 = 0
    }

    struct Totals: Sendable {
        var replied = 0
        var rejected = 0
        var unknown = 0
        /// How often, and for how long in total, this program itself was not scheduled.
        var stalls = 0
        var stalledSeconds = 0.0
    }

    /// The checkers' findings at the end.
    struct Verdict: Sendable {
        var violations: [String] = []
        var undecided = 0
        var objects: [String] = []
    }

    private struct State {
        var isEnding = false
        var sightings: [Sighting]
        var lastReply = TrueTime.now
        var lastLeader = TrueTime.now
        var waits = Waits()
        var maxTerm: UInt64 = 0
        var termBefore: UInt64 = 0
        var totals = Totals()
        var verdict: Verdict?
    }

    private let state: Mutex<State>

    init(members: Int) {
        state = Mutex(State(sightings: Array(repeating: Sighting(), count: members)))
    }

    // MARK: The clients' side

    /// Called when a call has ended.
    func note(_ outcome: Outcome, at now: Moment) {
        state.withLock { state in
            switch outcome {
            case .reply:
                state.totals.replied += 1
                let silence = now.seconds - state.lastReply.seconds
                state.waits.silence = max(state.waits.silence, silence)
                state.lastReply = now
            case .rejected: state.totals.rejected += 1
            case .unknown: state.totals.unknown += 1
            }
        }
    }

    /// Called when a member has reported its state.
    func note(_ sighting: Sighting, of member: Int, at now: Moment) {
        state.withLock { state in
            state.sightings[member] = sighting
            state.maxTerm = max(state.maxTerm, sighting.term)
            guard sighting.leads, sighting.term >= state.maxTerm else { return }
            let wait = now.seconds - state.lastLeader.seconds
            state.waits.leaderless = max(state.waits.leaderless, wait)
            state.lastLeader = max(state.lastLeader, now)
        }
    }

    /// This program did not run for a while, so probably no process did. A machine that stands
    /// still says nothing about the cluster, so waits are counted from the end of the stall.
    func noteStall(since begin: Moment, at now: Moment) {
        state.withLock { state in
            state.totals.stalls += 1
            state.totals.stalledSeconds += now.seconds - begin.seconds
            state.lastReply = max(state.lastReply, now)
            state.lastLeader = max(state.lastLeader, now)
        }
    }

    var isEnding: Bool { state.withLock { $0.isEnding } }

    func finish(_ verdict: Verdict) { state.withLock { $0.verdict = verdict } }

    // The side that injects faults

    /// Ends new calls: calls in flight finish, everything
    /// is read once more, and the checkers judge.
    func beginEnd() { state.withLock { $0.isEnding = true } }

    var verdict: Verdict? { state.withLock { $0.verdict } }
    var totals: Totals { state.withLock { $0.totals } }
    var sightings: [Sighting] { state.withLock { $0.sightings } }

    /// The member that leads in the highest term, numbered from 1.
    var leader: Int? {
        state.withLock { state in
            state.sightings.indices.filter { state.sightings[$0].leads }
                .max { state.sightings[$0].term < state.sightings[$1].term }
                .map { $0 + 1 }
        }
    }

    /// The waits since the last query, including one that still lasts.
    func takeWaits() -> Waits {
        state.withLock { state in
            let now = TrueTime.now.seconds
            var waits = state.waits
            waits.silence = max(waits.silence, now - state.lastReply.seconds)
            waits.leaderless = max(waits.leaderless, now - state.lastLeader.seconds)
            waits.terms = state.maxTerm - state.termBefore
            state.termBefore = state.maxTerm
            state.waits = Waits()
            return waits
        }
    }
}
