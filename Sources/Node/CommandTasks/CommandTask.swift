public import Bytes
public import NodeCore
public import RESP
public import Raft
internal import Replication
public import Routing
internal import Settings

/// A rare command that takes several round trips to groups or to the host, as a state machine. The command stays in its
/// client's input until the task has the reply.
public protocol CommandTask {
    /// - Parameter replies: those to the previous step, in order. None is an error: an error ends the task.
    mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep
    /// The previous step has met a split or a merge. Returns whether the task can continue without its replies; by default not.
    mutating func discardStep() -> Bool
    /// The last step, after a group has replied with an error. By default that error is the reply.
    func finish(after error: String) -> TaskStep
    /// The memory that counts as its client's, in bytes. By default 0.
    var heldBytes: Int { get }
    /// Whether it changes nothing, and may take long: it is then cancelled if its client has gone. By default not.
    var isCancellable: Bool { get }
}

extension CommandTask {
    public func discardStep() -> Bool { false }
    public func finish(after error: String) -> TaskStep { .error(error) }
    public var heldBytes: Int { 0 }
    public var isCancellable: Bool { false }
}

/// What a task does next.
public enum TaskStep {
    /// Commands for groups, all at once.
    case ask([GroupCall])
    /// Like `ask`, with a wakeup that is raised by every change that the replies may have missed.
    case poll([GroupCall], WatchWakeup)
    /// The result is one bulk string.
    case host(HostRequest)
    /// Waits until the wakeup is raised or over. There are no replies.
    case wait(WatchWakeup)
    /// Continues after other clients have had their turn. There are no replies.
    case yield
    case reply((inout ReplyWriter) -> Void)

    public static func error(_ text: String) -> TaskStep { .reply { $0.error(text: text) } }
}

/// A command that a task sends to one group.
public struct GroupCall {
    let group: GroupID
    let database: Int
    let arguments: [[UInt8]]
    let isWrite: Bool

    public init(group: GroupID, database: Int, arguments: [[UInt8]], isWrite: Bool = false) {
        self.group = group
        self.database = database
        self.arguments = arguments
        self.isWrite = isWrite
    }
}

/// Tells a waiting task that a key with its prefix may have changed. It is only a hint to read again.
public final class WatchWakeup {
    public let prefix: [UInt8]
    public let deadline: Instant
    public var isRaised = false

    public init(prefix: [UInt8], deadline: Instant) {
        self.prefix = prefix
        self.deadline = deadline
    }
}

/// A task in progress.
public final class TaskRun {
    private var task: any CommandTask
    private var requests: [GroupRequest] = []
    private var awaited: WatchWakeup?
    private var awaitsHost = false
    /// Since when all steps have met a split or a merge.
    private var movedSince: Instant?
    public let startedAt: Instant

    /// The flags with which the task's writes are logged.
    private let flags: LoggedCommand.Flags

    public var heldBytes: Int { task.heldBytes }

    /// Whether to cancel it, given that its client has closed the connection. A client that has only half-closed it looks the
    /// same, and gets the reply of a task that takes less than a second.
    public func mayBeCancelled(now: Instant) -> Bool {
        task.isCancellable && now - startedAt > .seconds(1)
    }

    /// - Parameter importID: that of the client, if it is an importer.
    public init(_ task: any CommandTask, importID: UInt32? = nil, now: Instant) {
        self.task = task
        flags = LoggedCommand.Flags(importID: importID ?? 0)
        startedAt = now
    }

    /// Takes the task's next step, and sends its commands to the groups. Returns nil while the last step is in progress.
    /// The caller does the rest: it replies, asks the host, or registers the wakeup of a poll.
    public func advance(
        for session: SessionID, hostReply: HostReply?, _ router: inout Router,
        _ context: borrowing NodeContext
    ) -> TaskStep? {
        if let awaited, !awaited.isRaised, context.now.boot < awaited.deadline { return nil }
        awaited = nil
        var replies = requests.compactMap(\.reply)
        guard replies.count == requests.count else { return nil }
        if awaitsHost {
            switch hostReply {
            case nil: return nil
            case .done(let bytes): replies = [.bulk(bytes)]
            case .failed(let text): replies = [.error(text)]
            }
            awaitsHost = false
        }
        requests = []
        if awaitsNewerMap(after: replies, context) { return nil }
        let step =
            replies.lazy.compactMap(\.errorText).first.map(task.finish(after:))
            ?? task.next(after: replies, context)
        switch step {
        case .reply, .yield: break
        case .host: awaitsHost = true
        case .wait(let wakeup): awaited = wakeup
        case .ask(let calls), .poll(let calls, _):
            invariant(!calls.isEmpty, "a task waits for nothing")
            for call in calls {
                requests.append(
                    router.send(
                        call.arguments, to: call.group, in: call.isWrite ? .writes : .reads,
                        flags: call.isWrite ? flags : [], database: call.database, waking: session,
                        context))
            }
        }
        return step
    }

    /// Whether a step is discarded, to be repeated at the next call. That continues for `request-timeout` at most.
    private func awaitsNewerMap(after replies: [ParsedReply], _ context: borrowing NodeContext)
        -> Bool
    {
        guard replies.contains(.error(GroupRequest.movedError)) else {
            if !replies.isEmpty { movedSince = nil }
            return false
        }
        let since = movedSince ?? context.now.boot
        movedSince = since
        return context.now.boot - since < context.configuration.requestTimeout && task.discardStep()
    }
}
