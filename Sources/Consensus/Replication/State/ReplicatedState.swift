public import Bytes
public import Commands
public import PeerProtocol
public import RDB
internal import RESP
public import Raft
public import Slots
internal import Store

/// Everything that the replicas of a group must agree on. Only `apply` changes it, entry by entry
/// in log order, with the same result on every replica.
///
/// It consists of the keys and of `parts`, each of which declares how it is written, loaded, split and hashed.
public struct ReplicatedState: ~Copyable {
    public let group: GroupID
    /// The slots that the group owns; nil for the system group.
    public internal(set) var slots: SlotRange?
    /// The slots that it owned before its first entry.
    let slotsAtBirth: SlotRange?
    /// Set once it has given up its slots in a merge.
    public internal(set) var retirement: Retirement?
    /// Of a witness: only `slots`, `retirement` and `applied` follow the log.
    public var isWitness = false
    /// The group's commands that an operator has told all replicas not to execute. It is not part of a snapshot.
    public var skipList: [CommandPosition] = []
    /// The keyspace and the context in which commands run.
    public internal(set) var context: CommandContext
    /// The cluster map, in the system group only. Genesis creates it, and entries of kind `nodes`
    /// change it.
    public var map: [UInt8]? { didSet { mapVersion += 1 } }
    /// Incremented whenever `map` is set.
    public private(set) var mapVersion = 0
    var deduplication = DeduplicationTable()
    /// Of the entry that is being applied.
    var retention = ReplyRetention()
    var reassembly = Reassembly()
    var transactions = TransactionTable()
    var lockQueue = LockQueue()
    var returned = ReturnedCommands()
    /// What a leader last logged about keys that are used together.
    public internal(set) var affinity = KeyAffinity()
    /// The client sessions of SKEIN.ONCE.
    public internal(set) var sessions = ClientSessions()
    /// Key for the seal in session ids: the cluster's secret hash seed.
    let sessionKey: SipHash
    /// The last entry that was applied.
    public internal(set) var applied: LogIndex = 0 { didSet { context.entry = applied } }

    /// Script runs whose effects had other replies here than on the leader: this replica's keys differ,
    /// and the next consistency check will tell.
    public internal(set) var differingRuns = 0

    /// Set when no further entry can be applied, with the reason.
    public internal(set) var failure: String?
    /// Set while only a part of the entry after `applied` has been applied.
    var suspension: EntrySuspension?
    /// Scratch space for decoding commands. It holds nothing between commands.
    var arguments = ArgumentDecoder()
    var sampler = AffinitySampler()
    /// The waiters of the entry that is being applied.
    var present = PresentWaiters()
    /// Scratch space for the replies to what scripts have written.
    var effectReplies = ReplyWriter()
    private let addressOnly = AddressOnly()

    public init(
        group: GroupID, slots: SlotRange?, sessionKey: SipHash, context: consuming CommandContext
    ) {
        self.group = group
        self.slots = slots
        slotsAtBirth = slots
        self.sessionKey = sessionKey
        self.context = context
    }

    /// Bytes of commands that are logged and not executed yet: large ones in reassembly, and prepared writes.
    public var pendingCommandBytes: Int { reassembly.byteCount + transactions.byteCount }

    /// A digest of the whole state, for comparing replicas at equal `applied`.
    func hash() -> UInt64 {
        var hash = StateHash(seed: UInt64(group.raw))
        for part in parts where !part.isUnused { part.feed(into: &hash) }
        hash.feed(context.keyspace.stateHash())
        if context.allocation.count > 0 { hash.feed(context.allocation.count) }
        return hash.value
    }

    /// Drops all keys, for a reader of snapshots that only looks at them.
    public mutating func dropKeys() {
        context.keyspace.removeAll()
        while context.keyspace.reclaim(budget: 1 << 20) {}
    }

    /// - Parameter walksKeys: whether to check every key and script.
    func checkInvariants(walksKeys: Bool) {
        invariant((map != nil) == (mapVersion > 0) || map == nil, "a map without a version")
        invariant(slots != nil || group == .system, "a group without slots")
        invariant(map == nil || group == .system, "a group of keys has a map of the cluster")
        invariant(context.argumentOwner == nil, "a command is over, and its bytes are kept")
        invariant(
            present.isEmpty || suspension != nil, "an entry is applied, and its waiters are kept")
        invariant(context.attempt == nil, "a command without a waiter may be made to wait")
        invariant(
            context.keyspace.ahead == 0 || context.keyspace.logTime > 0,
            "a date offset without a log time")
        invariant(context.keyspace.ranges == (slots.map { [$0] } ?? []), "keys of other slots")
        for part in parts where walksKeys || type(of: part) != ScriptRegistry.self {
            part.checkInvariants()
        }
        guard walksKeys else { return }
        context.keyspace.checkInvariants()
        context.derivedState?.checkInvariants(against: context.keyspace)
    }

    /// Clears the state before a snapshot is loaded.
    mutating func reset() {
        resetParts()
        suspension = nil
        present.removeAll()
        discardInheritance()
        retirement = nil
        if context.keyspace.isImaging { context.keyspace.abandonImage() }
        context.takeDerivedState()
        context.keyspace.reset()
        context.allocation = AllocationBudget()
        context.watched = nil
        context.history = nil
        context.journal = nil
        applied = 0
    }

    /// Like `dropKeys`, for `skein export`, which writes the keys first.
    public mutating func drainKeys(into converter: RDBConverter) {
        converter.drain(&context.keyspace)
    }
}
