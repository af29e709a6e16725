public import Bytes
public import RESP

/// How a call ended, as far as its client knows.
public enum Outcome: Equatable, Sendable {
    /// A reply: a result, or an error that a correct store would give, too.
    case reply(ParsedReply)
    /// Certainly not executed, now or later: CLUSTERDOWN, TRYAGAIN and the like.
    case rejected(String)
    /// It may have been executed or not: UNCERTAIN, a lost connection, or a client that gave up.
    case unknown

    /// Classifies a reply.
    public init(of reply: ParsedReply) {
        guard case .error(let text) = reply else {
            self = .reply(reply)
            return
        }
        if text.hasPrefix("UNCERTAIN") {
            self = .unknown
        } else if Self.refusals.contains(where: { text.hasPrefix($0 + " ") }) {
            self = .rejected(text)
        } else {
            self = .reply(reply)
        }
    }

    private static let refusals = [
        "CLUSTERDOWN", "TRYAGAIN", "LOADING", "BUSY", "OOM", "MISCONF",
    ]
}

/// A call that a workload wants to make. `token` is passed back with its outcome.
public struct Call: Sendable {
    public var command: ClientCommand
    public var token: Int
    /// Commands that are sent right before it, and whose replies do not matter: MULTI.
    public var behind: [ClientCommand]
    /// Commands that are sent right after it, and whose replies do not matter.
    public var ahead: [ClientCommand]

    public init(
        _ command: ClientCommand, token: Int, behind: [ClientCommand] = [],
        ahead: [ClientCommand] = []
    ) {
        (self.behind, self.ahead) = (behind, ahead)
        self.command = command
        self.token = token
    }
}

/// A broken guarantee.
public struct Violation: Equatable, Sendable, CustomStringConvertible {
    /// The checker that found it.
    public var checker: String
    public var text: String
    /// Set if a history is not linearizable.
    public var counterexample: Counterexample?

    public init(_ checker: String, _ text: String) {
        self.checker = checker
        self.text = text
    }

    public var description: String { "\(checker): \(text)" }
}

/// What clients do, and how to check the replies afterwards.
///
/// `step` makes calls, `finish` receives their outcomes, `finalRead` reads every object once the
/// cluster has recovered, and `check` verifies the history. All client sessions share one workload.
public protocol Workload: AnyObject {
    var name: String { get }

    /// The next call of `session`, made at `now`.
    func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call

    /// The call with this token ended.
    func finish(_ token: Int, _ outcome: Outcome, now: Moment)

    /// Acknowledged writes may be lost from now on, so later calls are checked on their own.
    func beginAnew()

    /// The cluster restarted its clock from the wall clocks, because no member knew the time. The
    /// wall clocks may have been set since, so existing keys may expire too early or too late.
    func clocksStarted(at now: Moment)

    /// The final reads, made after all other calls have ended. Returns nil after the last one.
    func finalRead(_ number: Int, session: Int, now: Moment) -> Call?

    /// The violations, and how many objects could not be decided.
    func check() -> WorkloadVerdict
}

extension Workload {
    public func clocksStarted(at now: Moment) {}
}

/// A workload that can run beside other data: all its keys begin with a prefix of the caller's choice.
public protocol PrefixedWorkload: Workload {
    /// Every key that it may have written.
    var keys: [String] { get }
}

/// What a workload's check found.
public struct WorkloadVerdict: Sendable {
    public var violations: [Violation] = []
    /// Calls that got a reply.
    public var replied = 0
    /// Calls that were certainly not executed.
    public var rejected = 0
    /// Calls of unknown outcome.
    public var unknown = 0
    /// Objects whose history exceeded the search's step limit.
    public var undecided = 0
    /// How often the history contained each case that the workload counts.
    public var occurrences: [String: Int] = [:]

    public init() {}
}
