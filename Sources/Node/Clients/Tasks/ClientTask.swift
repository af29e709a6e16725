internal import Bytes
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// A rare command that takes several round trips to groups or to the host, as a state machine. The command stays in its
/// client's input until the task has the reply.
protocol ClientTask {
    /// - Parameter replies: those to the previous step, in order. None is an error: an error ends the task.
    mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep
}

enum TaskStep {
    /// Commands for groups, all at once.
    case ask([GroupCall])
    /// The same. The signal notices every change that the replies may lack.
    case poll([GroupCall], ChangeSignal)
    /// The result is one bulk string.
    case host(HostRequest)
    /// Waits until the signal is raised or over. There are no replies.
    case wait(ChangeSignal)
    case reply((inout ReplyWriter) -> Void)

    static func error(_ text: String) -> TaskStep { .reply { $0.error(text: text) } }
}

struct GroupCall {
    let group: GroupID
    let database: Int
    let arguments: [[UInt8]]
    var isWrite = false
}

/// A task in progress.
final class TaskRun {
    private var task: any ClientTask
    private var requests: [GroupRequest] = []
    private var awaited: ChangeSignal?
    let startedAt: Instant

    init(_ task: any ClientTask, now: Instant) { (self.task, startedAt) = (task, now) }

    /// Returns the writer of the reply once there is one.
    func advance(
        _ session: inout Session, _ feeds: inout Feeds,
        _ hostRequests: inout [(session: SessionID, request: HostRequest)],
        _ router: inout Router, _ context: borrowing NodeContext
    ) -> ((inout ReplyWriter) -> Void)? {
        if let awaited, !awaited.isRaised, context.now.boot < awaited.deadline { return nil }
        awaited = nil
        var replies = requests.compactMap(\.reply)
        guard replies.count == requests.count else { return nil }
        if session.pipeline.hasAskedHost {
            switch session.pipeline.hostReply.take() {
            case nil: return nil
            case .done(let bytes): replies = [.bulk(bytes)]
            case .failed(let text): replies = [.error(text)]
            }
            session.pipeline.hasAskedHost = false
        }
        requests = []
        switch replies.lazy.compactMap(\.errorText).first.map(TaskStep.error)
            ?? task.next(after: replies, context)
        {
        case .reply(let write): return write
        case .host(let request):
            session.pipeline.hasAskedHost = true
            hostRequests.append((session.id, request))
        case .wait(let signal): awaited = signal
        case .poll(let calls, let signal):
            feeds.signals.add(signal, waking: session.id)
            send(calls, of: session.id, &feeds.requests, &router, context)
        case .ask(let calls): send(calls, of: session.id, &feeds.requests, &router, context)
        }
        return nil
    }

    private func send(
        _ calls: [GroupCall], of session: SessionID, _ table: inout GroupRequests,
        _ router: inout Router, _ context: borrowing NodeContext
    ) {
        invariant(!calls.isEmpty, "a task waits for nothing")
        for call in calls {
            requests.append(
                table.send(
                    call.arguments, to: call.group, in: call.isWrite ? .writes : .reads,
                    database: call.database, waking: session, &router, context))
        }
    }
}
