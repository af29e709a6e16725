internal import NIOCore

/// When a command may be sent again without knowing what became of it.
enum Repetition: Sendable {
    /// Always: it changes nothing.
    case harmless
    /// Always, because it goes through `SKEIN.ONCE`.
    case once
    /// Only if it was certainly not executed.
    case never
}

/// A command or a transaction on its way to a reply, which may take several attempts.
struct Job {
    enum Work {
        case command(Command)
        case transaction([Command])
    }

    let work: Work
    let repetition: Repetition
    /// Identifies it to the server if it is executed once.
    var number: (session: String, sequence: UInt64)?
    /// Copies sent so far under the present number.
    private var copies = 0
    /// A copy may have been executed, and its reply is lost.
    private var isUncertain = false
    /// The server does not know the session any more: the job needs another number.
    private(set) var needsSession = false
    /// The node that replied last can execute nothing now.
    private(set) var shouldChangeNode = false
    /// Why there is no reply yet.
    private var reason = "no node was reached in time"
    private(set) var outcome: Result<Reply, SkeinError>?

    init(_ work: Work, _ repetition: Repetition) {
        self.work = work
        self.repetition = repetition
    }

    var replyCount: Int {
        switch work {
        case .command: 1
        case .transaction(let commands): commands.count + 2
        }
    }

    var writesAllKeys: Bool {
        guard case .command(let command) = work else { return false }
        return Self.writesToAllKeys.contains(command.name)
    }

    private static let writesToAllKeys: Set = ["FLUSHALL", "FLUSHDB", "SWAPDB"]

    mutating func number(_ session: String, _ sequence: UInt64) {
        number = (session, sequence)
        copies = 0
        needsSession = false
    }

    /// - Parameter tag: a command without a reply that goes right before the one that matters.
    mutating func encode(into output: inout ByteBuffer, tag: Command? = nil) {
        copies += 1
        shouldChangeNode = false
        let prefix = number.map { ["SKEIN.ONCE", $0.session, "\($0.sequence)"] } ?? []
        switch work {
        case .command(let command):
            tag?.encode(into: &output)
            Command.encode(prefix, command.words, into: &output)
        case .transaction(let commands):
            Command("MULTI").encode(into: &output)
            for command in commands { command.encode(into: &output) }
            tag?.encode(into: &output)
            Command.encode(prefix, Command("EXEC").words, into: &output)
        }
    }

    /// Takes the replies to one copy; too few of them if the connection closed.
    mutating func take(_ replies: ArraySlice<Reply>, failure: String?) {
        guard replies.count == replyCount, let last = replies.last else {
            lose(failure ?? "the connection was closed")
            return
        }
        guard case .error(let error) = last else {
            outcome = .success(last)
            return
        }
        // A command that was refused when it was queued says more than EXECABORT.
        var cause = error
        if error.code == "EXECABORT" {
            for case .error(let earlier) in replies.dropLast() {
                cause = earlier
                break
            }
        }
        judge(cause)
    }

    private mutating func judge(_ error: ServerError) {
        reason = error.message
        switch error.code {
        // This copy was not executed, and the server hopes to execute another one soon.
        case "TRYAGAIN": return
        case "CLUSTERDOWN", "LOADING": shouldChangeNode = true
        case "UNCERTAIN": lose(error.message)
        case "ONCEEXPIRED":
            if copies > 1 || isUncertain {
                outcome = .failure(.unknownOutcome(error.message))
            } else {
                needsSession = true
            }
        case "ONCEDONE":
            outcome = .failure(.unknownOutcome("executed once, but the reply is lost"))
        // An earlier copy may have been executed, and only another attempt can tell.
        case _ where isUncertain && repetition == .once && Self.mayFollow.contains(error.code):
            return
        default: outcome = .failure(.refused(error))
        }
    }

    /// Refusals that say nothing about earlier copies.
    private static let mayFollow: Set = ["OOM", "MISCONF", "EXECABORT"]

    /// The reply to a copy is lost.
    private mutating func lose(_ reason: String) {
        self.reason = reason
        switch repetition {
        case .harmless: return
        case .once: isUncertain = true
        case .never: outcome = .failure(.unknownOutcome(reason))
        }
    }

    /// There is no time for another attempt.
    mutating func giveUp() {
        guard outcome == nil else { return }
        outcome = .failure(isUncertain ? .unknownOutcome(reason) : .notExecuted(reason))
    }

    /// No copy could be sent now.
    mutating func wait(because error: SkeinError) {
        guard outcome == nil else { return }
        switch error {
        case .closed:
            outcome = .failure(isUncertain ? .unknownOutcome("the client was shut down") : .closed)
        case .refused where !isUncertain: outcome = .failure(error)
        case .notExecuted(let why): reason = why
        default: reason = error.description
        }
    }
}
