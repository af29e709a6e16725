public import Bytes
public import CommandTasks
internal import Commands
public import NodeCore
public import Raft
internal import Replication
public import Routing

/// A client whose read waits for a `ReadCondition`.
public final class DeferredRead {
    /// Between two questions to the leader, on a node without a usable replica.
    private static let pollInterval = Interval.milliseconds(10)
    /// How soon a wait notices a split or merge, a lost replica or permission, or a client that is gone.
    fileprivate static let recheckInterval = Interval.milliseconds(200)

    /// The number of commands that the client had sent before this one.
    public let ordinal: Int64
    private let session: SessionID
    fileprivate let condition: any ReadCondition
    private let deadline: Instant
    /// The group whose local replica it follows. It is nil while the wait polls, and once the wait is over: if backpressure
    /// then delays the read, the session is woken as for any other read.
    fileprivate var followed: GroupID?
    fileprivate var wakeAt = Instant.distantFuture
    private var poll: GroupRequest?

    public init(of session: SessionID, ordinal: Int64, _ condition: any ReadCondition, now: Instant)
    {
        self.session = session
        self.ordinal = ordinal
        self.condition = condition
        deadline = now + condition.timeout
    }

    /// - Parameter mayReadStale: see `Login.mayReadStale`.
    public func advance(
        in group: GroupID, mayReadStale: Bool, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> DeferredReadStep {
        let now = context.now.boot
        followed = nil
        guard now < deadline else { return .readLinearizably }
        wakeAt = min(deadline, now + Self.recheckInterval)
        if mayReadStale, replicas.keeps(group), replicas[group].hasState {
            let step = condition.step(on: replicas[group].state.context.keyspace)
            if step == .wait { followed = group }
            return step
        }
        if let poll {
            guard let reply = poll.reply else { return .wait }
            // An error may pass with the split or the election. If not, the last read reports it.
            if condition.isMet(by: reply) { return .readLinearizably }
            guard poll.sentAt + Self.pollInterval <= now else {
                wakeAt = min(deadline, poll.sentAt + Self.pollInterval)
                return .wait
            }
        }
        poll = router.send(condition.poll, to: group, waking: session, context)
        return .wait
    }
}

/// All deferred reads of this node. Sessions are returned in no repeatable order.
public struct DeferredReads {
    private var waits: [SessionID: DeferredRead] = [:]
    /// When `takeDue` is next worth calling.
    public private(set) var deadline = Instant.distantFuture

    public var isEmpty: Bool { waits.isEmpty }

    /// Set it again after each `DeferredRead.advance`.
    public subscript(session: SessionID) -> DeferredRead? {
        get { waits[session] }
        set {
            waits[session] = newValue
            deadline = waits.isEmpty ? .distantFuture : min(deadline, newValue?.wakeAt ?? deadline)
        }
    }

    /// The sessions whose condition the local replica of a group now meets. Each is returned once per `DeferredRead.advance`.
    public func takeReady(in group: GroupID, _ replicas: borrowing LocalReplicas) -> [SessionID] {
        var ready: [SessionID] = []
        for (session, wait) in waits where wait.followed == group && replicas[group].hasState {
            let step = wait.condition.step(on: replicas[group].state.context.keyspace)
            guard step != .wait else { continue }
            wait.followed = nil
            ready.append(session)
        }
        return ready
    }

    /// The sessions whose timer has run out.
    public mutating func takeDue(now: Instant) -> [SessionID] {
        var due: [SessionID] = []
        deadline = .distantFuture
        for (session, wait) in waits {
            if wait.wakeAt <= now {
                due.append(session)
                wait.wakeAt = now + DeferredRead.recheckInterval
            }
            deadline = min(deadline, wait.wakeAt)
        }
        return due
    }
}
