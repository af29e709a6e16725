public import Bytes
public import Raft
public import Replication
internal import Routing

/// A session's commands that are in flight, and what it waits for.
public struct Pipeline: ~Copyable {
    /// What the session waits for before it can continue.
    enum Wait: Equatable {
        case nothing
        /// The groups' answers to `underWay`.
        case answers
        /// The groups' answers to a command that was sent to all of them.
        case gather
        /// The next time that the groups' leaders are asked: WAIT.
        case replicas
        /// The fragments of a large command to this group are still being sent or applied.
        case largeCommand(GroupID)
        /// A blocking command with this number waits for elements of the group's keys.
        case elements(GroupID, UInt64)
        /// The group's reply to a transaction that also has commands for this node to run.
        case transaction
        /// The other nodes, which are told of changed subscriptions.
        case subscription
        /// A blocking command on keys of several groups.
        case coordinatedElements
    }
    var wait = Wait.nothing
    /// The number of commands without an answer, or with one that must wait for earlier ones. A
    /// gathered command does not count.
    var inFlight = 0
    var underWay = CommandsUnderWay()
    public internal(set) var order = ReplyOrder()
    /// Commands refused while others were in flight. Their errors are sent after the answers to
    /// those.
    var refusedBehind = 0
    var gather: Gather?
    /// Commands that came to a group without their keys, and wait to be sent again (`MovedCommands`). No later one may
    /// overtake them.
    var moved = 0
    /// The number of its command at the coordinator. No later one may overtake that either.
    var job: UInt64?
    /// WAIT, until the leaders are asked again.
    var replicaWait: ReplicaWait?
    /// When the command in flight began, if no queue entry records that.
    public internal(set) var startedAt: Instant?
    /// The commands of the transaction in flight, as ids in the command table.
    var executing: [UInt16] = []
    /// The transaction in flight, if the node must add replies of its own commands.
    var completing: TransactionQueue?
    /// When the session began to wait for room in a queue.
    public internal(set) var blockedSince: Instant?
    /// The error for the next command, which waited too long for room.
    public internal(set) var refusal: String?
    /// The large command under way runs a script.
    var sendsScript = false

    /// Whether the client waits in a blocking command.
    var isBlocked: Bool {
        switch wait {
        case .elements, .coordinatedElements, .replicas: true
        case .gather: gather?.merge == .replicas
        default: false
        }
    }

    /// One more command is on its way to a group.
    public mutating func begin(_ queue: OriginQueue, _ group: GroupID) {
        invariant(
            wait == .nothing ? inFlight == 0 : wait == .answers && inFlight > 0,
            "a command is sent behind one that goes alone")
        underWay.begin(queue, group)
        inFlight += 1
        wait = .answers
    }

    mutating func beginLargeCommand(to group: GroupID) {
        invariant(wait == .nothing, "a large command is not alone")
        begin(.writes, group)
        wait = .largeCommand(group)
    }

    public mutating func beginTransaction(in group: GroupID) {
        invariant(wait == .nothing, "a transaction is not alone")
        begin(.writes, group)
        if completing != nil { wait = .transaction }
    }

    mutating func beginWait(for group: GroupID, _ number: UInt64) {
        invariant(wait == .nothing, "a blocking command is not alone")
        begin(.waiters, group)
        wait = .elements(group, number)
    }

    /// A command goes to several groups, or to one after the other.
    public mutating func begin(_ gather: Gather) {
        invariant(wait == .nothing && inFlight == 0, "a gathered command is not alone")
        self.gather = gather
        wait = .gather
    }

    /// A group's part of the answer has arrived, or an error in its place.
    mutating func gathered(_ part: [UInt8], of group: GroupID) { gather?.add(part, of: group) }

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

    /// The oldest command under way is the coordinator's from now on.
    public mutating func coordinated(as job: UInt64, isBlocking: Bool) {
        invariant(self.job == nil && inFlight > 0, "a command over several groups is not alone")
        self.job = job
        if isBlocking { wait = .coordinatedElements }
    }

    /// A large command must be sent again, because another group has its keys now.
    mutating func largeCommandMoved(to group: GroupID) {
        invariant(
            wait == .answers || wait == .transaction, "a large command that was not under way")
        wait = .largeCommand(group)
    }

    /// A part of the answer came from a group that had other slots than expected.
    mutating func gatheredElsewhere(_ group: GroupID) { gather?.staleGroups.append(group) }

    /// All fragments of the large command are applied. From now on it is a write like any other.
    mutating func largeCommandQueued(as write: UInt64) {
        guard case .largeCommand(let group) = wait else { return }
        wait = completing == nil ? .answers : .transaction
        underWay.queued(write, for: group)
    }

    /// The ticket for a command that starts now.
    var nextTicket: UInt32 { order.next &+ UInt32(inFlight) }

    func isNext(_ ticket: UInt32) -> Bool {
        let ahead = ticket &- order.next
        invariant(ahead < UInt32(inFlight), "an answer without a command")
        return ahead == 0
    }
}
