public import Bytes
internal import CommandTasks
internal import Coordination
internal import NodeCore
internal import Raft
internal import Replication
internal import Routing

/// A session's commands that are in flight, and what it waits for.
public struct Pipeline: ~Copyable {
    /// What the session waits for before it can continue.
    enum Wait: Equatable {
        case nothing
        /// The groups' replies to `inProgress`.
        case replies
        /// The groups' replies to a command that was sent to all of them.
        case gather
        /// The next poll of the groups' leaders: WAIT.
        case replicas
        /// The fragments of a large command to this group are still being sent or applied.
        case largeCommand(GroupID)
        /// A blocking command with this number waits for elements of the group's keys.
        case elements(GroupID, UInt64)
        /// The group's reply to a transaction that also has commands for this node to run.
        case transaction
        /// The other nodes' acknowledgement of a subscription change.
        case subscription
        /// A blocking command on keys of several groups.
        case coordinatedElements
    }
    var wait = Wait.nothing
    /// The number of commands without a reply, or with one that must wait for earlier ones. A
    /// gathered command does not count.
    var inFlight = 0
    var inProgress = InFlightCommands()
    var order = ReplyOrder()
    var work = WorkWindow()
    /// The number of commands refused while earlier ones were in flight. Their errors follow the earlier replies.
    var refusedBehind = 0
    var gather: Gather?
    /// The number of commands that reached a group that no longer owns their keys, and wait to be resent
    /// (`MovedCommands`). No later command may overtake them.
    var moved = 0
    /// The coordinator's job for the session's cross-group command. No later command may overtake it.
    var job: UInt64?
    /// The commands that share that job. Without a job, the dispatcher is still collecting them.
    var batch: PipelineBatch?
    /// The state of WAIT between two polls.
    var replicaWait: ReplicaWait?
    /// When the command in flight began, if no queue entry records that.
    var startedAt: Instant?
    /// The commands of the transaction in flight, as ids in the command table.
    var executing: [UInt16] = []
    /// For the reply to the oldest command in flight.
    var listingFilter: ListingFilter?
    /// The transaction in flight, if the node must add replies of its own commands.
    var completing: TransactionQueue?
    /// When the session began to wait for space in a queue.
    public internal(set) var blockedSince: Instant?
    /// The error for the next command, which waited too long for space.
    var refusal: String?
    /// The large command in progress runs a script.
    var sendsScript = false
    /// A script in the log whose reply tells whether it has written: see `ScriptWriteStatistics`.
    var observedScript: (slot: UInt8, ticket: UInt32)?
    /// The current command waits for its change of the cluster's settings, and the connection closes after its reply.
    var changesSettings = false, closesAfterCommand = false
    /// The current command has asked the host for something, and what the host has replied.
    var hasAskedHost = false
    var hostReply: HostReply?
    /// The current command's progress, if it is a `CommandTask`.
    var task: TaskRun?
    /// The current command has begun something, such as a snapshot or a change of the map, and waits for its end.
    public internal(set) var hasBegun = false
    /// The arguments of the coordinator's job, for the slow log: see `CommandLog.abbreviate`.
    var abbreviated: [UInt8] = []
    /// The client's last blocking command, to check it again when permissions change.
    var blockedIn: [[UInt8]] = [] { didSet { blockedBytes = blockedIn.heldBytes } }
    private(set) var blockedBytes = 0

    /// Whether the client waits in a blocking command.
    var isBlocked: Bool {
        switch wait {
        case .elements, .coordinatedElements, .replicas: true
        case .gather: gather?.merge == .replicas
        default: false
        }
    }

    /// The group and number of the client's wait for elements. Nil if there is none, or while it moves to another group.
    var waiter: (group: GroupID, number: UInt64)? {
        guard case .elements(let group, let number) = wait, moved == 0 else { return nil }
        return (group, number)
    }

    /// How long the next command has been blocked.
    func waited(now: Instant) -> Interval { now - (blockedSince ?? now) }

    /// A node command has its reply, and waits no more.
    mutating func endNodeCommand() {
        blockedSince = nil
        changesSettings = false
        hasAskedHost = false
        hostReply = nil
        task = nil
        hasBegun = false
    }

    /// Records one more command in flight to a group.
    mutating func begin(_ queue: OriginQueue, _ group: GroupID) {
        invariant(
            wait == .nothing ? inFlight == 0 : wait == .replies && inFlight > 0,
            "a command is sent behind one that goes alone")
        inProgress.begin(queue, group)
        inFlight += 1
        wait = .replies
    }

    mutating func beginLargeCommand(to group: GroupID) {
        invariant(wait == .nothing, "a large command is not alone")
        begin(.writes, group)
        wait = .largeCommand(group)
    }

    mutating func beginTransaction(in group: GroupID) {
        invariant(wait == .nothing, "a transaction is not alone")
        begin(.writes, group)
        if completing != nil { wait = .transaction }
    }

    mutating func beginWait(for group: GroupID, _ number: UInt64) {
        invariant(wait == .nothing, "a blocking command is not alone")
        begin(.waiters, group)
        wait = .elements(group, number)
    }

    /// Starts a scatter-gather command. No other command may be in flight.
    mutating func begin(_ gather: Gather) {
        invariant(wait == .nothing && inFlight == 0, "a gathered command is not alone")
        self.gather = gather
        wait = .gather
    }

    /// The gathered command, once all parts have arrived.
    mutating func takeGathered() -> Gather? {
        guard let gather, gather.remaining == 0 else { return nil }
        self.gather = nil
        wait = .nothing
        return gather
    }

    /// WAIT pauses, and then asks again.
    mutating func pause(_ replicaWait: ReplicaWait) {
        invariant(wait == .nothing && inFlight == 0, "WAIT is not alone")
        self.replicaWait = replicaWait
        wait = .replicas
    }

    mutating func endPause() -> ReplicaWait? {
        guard wait == .replicas else { return nil }
        wait = .nothing
        return replicaWait.take()
    }

    /// CLIENT UNBLOCK for WAIT. False if the client does not wait for replicas.
    mutating func endReplicaWait(_ end: BlockedClients.End) -> Bool {
        if replicaWait != nil {
            replicaWait?.end = end
        } else if gather?.replicaWait != nil {
            gather?.replicaWait?.end = end
        } else {
            return false
        }
        return true
    }

    /// A blocking command waits for keys that another group has now.
    mutating func waitMoved(to group: GroupID, _ number: UInt64) {
        guard case .elements = wait else { invariantFailed("a wait that was not") }
        wait = .elements(group, number)
    }

    /// Records that the coordinator has taken over the oldest in-flight command.
    mutating func coordinated(as job: UInt64, isBlocking: Bool) {
        invariant(self.job == nil && inFlight > 0, "a cross-group command is not alone")
        self.job = job
        if isBlocking { wait = .coordinatedElements }
    }

    /// A large command must be sent again, because another group has its keys now.
    mutating func largeCommandMoved(to group: GroupID) {
        invariant(
            wait == .replies || wait == .transaction, "a large command that was not in progress")
        wait = .largeCommand(group)
    }

    /// All fragments of the large command are applied. From now on it is a write like any other.
    mutating func largeCommandQueued(as write: UInt64) {
        guard case .largeCommand(let group) = wait else { return }
        wait = completing == nil ? .replies : .transaction
        inProgress.queued(write, for: group)
    }

    /// The ticket for a command that starts now.
    var nextTicket: UInt32 { order.next &+ UInt32(inFlight) }

    func isNext(_ ticket: UInt32) -> Bool {
        let ahead = ticket &- order.next
        invariant(ahead < UInt32(inFlight), "a reply without a command")
        return ahead == 0
    }
}
