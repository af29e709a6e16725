public import Bytes
public import Cluster
public import Commands
public import PeerProtocol
internal import RESP
public import Raft
internal import Store

/// Everything that the replicas of a group must agree on. Only `apply` changes it, entry by entry
/// in log order, with the same result on every replica.
///
/// Each new component gets a case in `Part`. The compiler then asks for its encoding, digest and
/// reset.
public struct ReplicatedState: ~Copyable {
    public let group: GroupID
    /// The slots that the group owns; nil for the system group.
    public internal(set) var slots: SlotRange?
    /// The slots that it owned before its first entry.
    let slotsAtBirth: SlotRange?
    /// Of a witness: only `slots` and `applied` follow the log.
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
    /// Scratch space for decoding commands. It holds nothing between commands.
    var arguments = ArgumentDecoder()
    var nextKeys = KeyPrefetch()
    var sampler = AffinitySampler()
    /// The waiters of the entry that is being applied.
    var present = PresentWaiters()
    var mark = BackupMark()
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

    /// The components of the state, in the order of a snapshot.
    enum Part: CaseIterable {
        case map, deduplication, reassembly, sessions, scripts, slots, transactions, affinity,
            retained, keyspace
    }

    /// Bytes of commands that are logged and not executed yet: large ones in reassembly, and prepared writes.
    public var pendingCommandBytes: Int { reassembly.byteCount + transactions.byteCount }

    /// Whether the group was split since its birth.
    var wasSplit: Bool { slots != slotsAtBirth }

    /// Whether cross-group transactions have left anything in the state.
    var knowsTransactions: Bool { !transactions.isEmpty || !lockQueue.isEmpty || !returned.isEmpty }

    /// A digest of the whole state, for comparing replicas at equal `applied`.
    func hash() -> UInt64 {
        var hash = StateHash(seed: UInt64(group.raw))
        for part in Part.allCases { feed(part, into: &hash) }
        return hash.value
    }

    private func feed(_ part: Part, into hash: inout StateHash) {
        switch part {
        case .map: if let map { hash.feed(map.span) }
        case .deduplication: deduplication.feed(into: &hash)
        case .reassembly: reassembly.feed(into: &hash)
        case .sessions: sessions.feed(into: &hash)
        // Replicas that know no scripts must get the same digest.
        case .scripts: if !context.scripts.isEmpty { context.scripts.feed(into: &hash) }
        case .slots: if wasSplit { hash.feed(slots.map { Int($0.last.raw) } ?? -1) }
        case .transactions, .affinity:
            guard part == .affinity ? !affinity.protected.isEmpty : knowsTransactions else { break }
            var bytes = ByteBuffer()
            encode(part, into: &bytes)
            hash.feed(bytes.readable)
        case .retained:
            guard context.retained.revision > 0 else { break }
            var bytes = ByteBuffer()
            encode(part, into: &bytes)
            hash.feed(bytes.readable)
        case .keyspace:
            hash.feed(context.keyspace.stateHash())
            if context.allocation.count > 0 { hash.feed(context.allocation.count) }
        }
    }

    /// Appends a part in the snapshot format. The bytes of unfinished large commands and the
    /// keyspace follow separately, in slices: see `StateImage`.
    func encode(_ part: Part, into image: inout ByteBuffer) {
        switch part {
        case .map:
            let map = map ?? []
            image.append(lengthPrefixed: map.span)
        case .deduplication: deduplication.encode(into: &image)
        case .reassembly: reassembly.encode(into: &image)
        case .sessions: sessions.encode(into: &image)
        case .scripts: context.scripts.encode(into: &image)
        case .slots: image.append(littleEndian: slots?.last.raw ?? 0)
        case .transactions:
            transactions.encode(into: &image)
            lockQueue.encode(into: &image)
            returned.encode(into: &image)
        case .affinity: affinity.encode(into: &image)
        case .retained: context.retained.encode(into: &image)
        case .keyspace: break
        }
    }

    /// Decodes a part.
    ///
    /// - Returns: for `reassembly`, how many bytes each unfinished large command still lacks.
    mutating func decode(_ part: Part, _ reader: inout ByteReader) throws(DecodeError) -> [Int] {
        switch part {
        case .map:
            let map = try reader.readLengthPrefixed().copied
            self.map = map.isEmpty ? nil : map
        case .deduplication: deduplication = try DeduplicationTable(decoding: &reader)
        case .reassembly:
            let (reassembly, missing) = try Reassembly.decode(&reader)
            self.reassembly = reassembly
            return missing
        case .sessions: sessions = try ClientSessions(decoding: &reader)
        case .scripts: context.scripts.restore(try ScriptRegistry(decoding: &reader))
        case .slots:
            let last: UInt16 = try reader.read()
            guard let slots = slotsAtBirth, slots.first.raw <= last, last <= slots.last.raw else {
                throw .invalid("slots")
            }
            own(SlotRange(slots.first, HashSlot(last)))
        case .transactions:
            transactions = try TransactionTable(decoding: &reader)
            lockQueue = try LockQueue(decoding: &reader)
            returned = try ReturnedCommands(decoding: &reader)
        case .affinity: affinity = try KeyAffinity(decoding: &reader)
        case .retained: context.retained = try RetainedChanges(decoding: &reader)
        case .keyspace: break
        }
        return []
    }

    /// Drops all keys, for a reader of snapshots that only looks at them.
    public mutating func dropKeys() {
        context.keyspace.removeAll()
        while context.keyspace.reclaim(budget: 1 << 20) {}
    }

    /// The same for `skein export`, which writes the keys first.
    public mutating func drainKeys(into converter: RDBConverter) {
        converter.drain(&context.keyspace)
    }

    /// - Parameter walksKeys: whether to check every key.
    func checkInvariants(walksKeys: Bool) {
        invariant((map != nil) == (mapVersion > 0) || map == nil, "a map without a version")
        invariant(slots != nil || group == .system, "a group without slots")
        invariant(map == nil || group == .system, "a group of keys has a map of the cluster")
        invariant(context.argumentOwner == nil, "a command is over, and its bytes are kept")
        invariant(present.isEmpty, "an entry is applied, and its waiters are kept")
        invariant(context.attempt == nil, "a command without a waiter may be made to wait")
        invariant(
            context.keyspace.ahead == 0 || context.keyspace.logTime > 0,
            "a date offset without a log time")
        for part in Part.allCases { checkInvariants(of: part, walksKeys: walksKeys) }
    }

    private func checkInvariants(of part: Part, walksKeys: Bool) {
        switch part {
        case .map, .affinity, .retained: break
        case .deduplication: deduplication.checkInvariants()
        case .reassembly: reassembly.checkInvariants()
        case .sessions: sessions.checkInvariants()
        case .scripts: if walksKeys { context.scripts.checkInvariants() }
        case .slots:
            invariant(context.keyspace.ranges == (slots.map { [$0] } ?? []), "keys of other slots")
        case .transactions:
            transactions.checkInvariants()
            lockQueue.checkInvariants()
        case .keyspace: if walksKeys { context.keyspace.checkInvariants() }
        }
    }

    /// Clears the state before a snapshot is loaded.
    mutating func reset() {
        for part in Part.allCases { reset(part) }
        applied = 0
    }

    private mutating func reset(_ part: Part) {
        switch part {
        case .map: map = nil
        case .deduplication: deduplication = DeduplicationTable()
        case .reassembly: reassembly = Reassembly()
        case .sessions: sessions = ClientSessions()
        case .scripts: context.scripts.restore(ScriptRegistry())
        case .slots: if let slotsAtBirth { own(slotsAtBirth) }
        case .transactions:
            (transactions, lockQueue, returned) = (
                TransactionTable(), LockQueue(), ReturnedCommands()
            )
        case .affinity: affinity = KeyAffinity()
        case .retained: context.retained = RetainedChanges()
        case .keyspace:
            if context.keyspace.isImaging { context.keyspace.abandonImage() }
            context.keyspace.reset()
            context.allocation = AllocationBudget()
            (context.watched, context.history, context.journal) = (nil, nil, nil)
        }
    }
}
