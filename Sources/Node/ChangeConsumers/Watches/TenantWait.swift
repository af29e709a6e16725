public import Bytes
internal import Commands
public import NodeCore
internal import RESP
public import Raft
internal import Replication
public import Routing
internal import Store
internal import Tenants

/// A client in `SKEIN.ETCD WAIT`: decides when its read is worth executing. The history has all events, so waking too early or
/// too late loses none.
public final class TenantWait {
    /// What the client does next.
    public enum Step { case wait, readLocally, readLinearizably }

    /// Between two questions to the leader, on a node without a usable replica.
    private static let pollInterval = Interval.milliseconds(10)
    /// How soon a wait notices a split or merge, a lost replica or permission, or a client that is gone.
    fileprivate static let recheckInterval = Interval.milliseconds(200)

    /// The number of commands that the client had sent before this one.
    public let ordinal: Int64
    private let session: SessionID
    private let tenant: [UInt8]
    private let revision: Int64
    private let deadline: Instant
    /// The group whose local replica it follows; nil while it polls.
    fileprivate var followed: GroupID?
    fileprivate var wakeAt = Instant.distantFuture
    private var poll: GroupRequest?

    public init(
        of session: SessionID, ordinal: Int64, tenant: [UInt8], revision: Int64,
        until deadline: Instant
    ) {
        self.session = session
        self.ordinal = ordinal
        self.tenant = tenant
        self.revision = revision
        self.deadline = deadline
    }

    /// - Parameter mayReadStale: see `Login.mayReadStale`.
    public func advance(
        in group: GroupID, mayReadStale: Bool, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Step {
        let now = context.now.boot
        guard now < deadline else { return .readLinearizably }
        wakeAt = min(deadline, now + Self.recheckInterval)
        if mayReadStale, replicas.keeps(group), replicas[group].hasState {
            followed = group
            return step(on: replicas[group].state.context.keyspace[TenantTable.self])
        }
        followed = nil
        if let poll {
            guard let reply = poll.reply else { return .wait }
            // An error may pass with the split or the election. If not, the last read reports it.
            if let reached = reply.elements.first?.number, reached >= revision {
                return .readLinearizably
            }
            guard poll.sentAt + Self.pollInterval <= now else {
                wakeAt = min(deadline, poll.sentAt + Self.pollInterval)
                return .wait
            }
        }
        poll = router.send(
            [Array("SKEIN.ETCD".utf8), Array("STATUS".utf8), tenant], to: group, waking: session,
            context)
        return .wait
    }

    fileprivate func step(on tenants: TenantTable) -> Step {
        let found = tenants[tenant]
        guard found?.revision ?? 1 >= revision else { return .wait }
        // A lagging replica must not report an import that is over.
        return found?.phase == .serving ? .readLocally : .readLinearizably
    }
}

/// All clients of this node that are in `SKEIN.ETCD WAIT`. Sessions are returned in no repeatable order.
public struct TenantWaits {
    private var waits: [SessionID: TenantWait] = [:]
    /// When `takeDue` is next worth calling.
    public private(set) var deadline = Instant.distantFuture

    public var isEmpty: Bool { waits.isEmpty }

    /// Set it again after each `TenantWait.advance`.
    public subscript(session: SessionID) -> TenantWait? {
        get { waits[session] }
        set {
            waits[session] = newValue
            deadline = waits.isEmpty ? .distantFuture : min(deadline, newValue?.wakeAt ?? deadline)
        }
    }

    /// The sessions whose revision the local replica of a group has reached.
    public func ready(in group: GroupID, _ replicas: borrowing LocalReplicas) -> [SessionID] {
        guard waits.values.contains(where: { $0.followed == group }), replicas[group].hasState
        else { return [] }
        let tenants = replicas[group].state.context.keyspace[TenantTable.self]
        return waits.compactMap { $1.followed == group && $1.step(on: tenants) != .wait ? $0 : nil }
    }

    /// The sessions whose timer has run out.
    public mutating func takeDue(now: Instant) -> [SessionID] {
        var due: [SessionID] = []
        deadline = .distantFuture
        for (session, wait) in waits {
            if wait.wakeAt <= now {
                due.append(session)
                wait.wakeAt = now + TenantWait.recheckInterval
            }
            deadline = min(deadline, wait.wakeAt)
        }
        return due
    }
}
