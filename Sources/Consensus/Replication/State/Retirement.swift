public import Bytes
internal import Commands
public import Raft
internal import Slots
internal import Store

/// The payload of an entry of kind `retire`: `u8 version | log time | varint child | varint term`.
public struct RetirePayload {
    var time: LogTime
    /// The merged group.
    public let child: GroupID
    /// The entry's own term.
    let term: Term

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(CommandPayload.version)
        time.encode(into: &bytes)
        bytes.append(varint: UInt64(child.raw))
        bytes.append(varint: term)
    }
}

extension RetirePayload {
    /// Reads the payload of an entry of kind `retire`.
    public init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        time = try LogTime(from: &reader)
        child = GroupID(try reader.readNumber("group"))
        term = try reader.readVarint()
    }
}

/// The end of a group that is merged with its neighbor: see `Merging.swift` in `Cluster`.
///
/// What the merged group inherits leaves the state with the `retire` entry, and waits here for the other parent. So later
/// entries cannot change it, and every node builds the same group whenever it does so. No snapshot has it.
public final class Retirement {
    /// The merged group.
    public let child: GroupID
    /// The position of the `retire` entry.
    public let index: LogIndex
    public let term: Term
    private let slots: SlotRange
    private let sessionKey: SipHash
    private let journal: DirtyKeyJournal?
    private var derivedState: (any DerivedState)?
    private var keyspace: Keyspace
    /// Empty once the inheritance is handed on or discarded.
    private var parts: [any StatePart]

    fileprivate init(of state: inout ReplicatedState, child: GroupID, index: LogIndex, term: Term) {
        self.child = child
        self.index = index
        self.term = term
        slots = state.slots ?? .all
        sessionKey = state.sessionKey
        parts = state.parts
        journal = state.context.journal
        derivedState = state.context.takeDerivedState()
        keyspace = state.context.keyspace.takeKeys()
        for part in state.context.keyspace.extensions.parts {
            keyspace.replace(part)
            state.replace(type(of: part).init())
        }
        state.context.retained = RetainedChanges()
    }

    /// Whether the inheritance is still here.
    public var hasInheritance: Bool { !parts.isEmpty }

    /// Its size in memory, in bytes.
    public var memoryBytes: Int { keyspace.memoryBytes + (derivedState?.heapBytes ?? 0) }

    /// Makes the state of the merged group, once. Like a group that is split off, it needs no deduplication table.
    public func join(_ upper: Retirement) -> ReplicatedState {
        invariant(hasInheritance && upper.hasInheritance, "a group is merged twice")
        invariant(child == upper.child, "parents have retired into different groups")
        var keys = keyspace.takeKeys()
        keys.append(&upper.keyspace)
        // The new leader logs its own settings, but an importer that is fenced off must not get in before that.
        if upper.keyspace.limits.importStage > keys.limits.importStage {
            keys.limits = upper.keyspace.limits
        }
        var state = ReplicatedState(
            group: child, slots: SlotRange(slots.first, upper.slots.last), sessionKey: sessionKey,
            context: CommandContext(keyspace: keys))
        for (own, other) in zip(parts, upper.parts) {
            state.replace(joining(own, other, of: upper.slots))
        }
        state.applied = max(index, upper.index)
        state.context.journal = DirtyKeyJournal(
            joining: journal, upper.journal, after: state.applied)
        let derived = [derivedState, upper.derivedState].compactMap { $0 }
        if let first = derived.first {
            let joined = type(of: first).joining(derived, for: state.context.keyspace)
            state.context.derivedState = joined
        }
        dropParts()
        upper.dropParts()
        return state
    }

    private func joining<Part: StatePart>(_ own: Part, _ other: any StatePart, of upper: SlotRange)
        -> any StatePart
    {
        Part.joining((slots, own), (upper, other as! Part))
    }

    /// Drops the inheritance. `collector` frees the keys in slices.
    func discard(into collector: inout Keyspace) {
        guard hasInheritance else { return }
        collector.discard(&keyspace)
        dropParts()
    }

    private func dropParts() {
        parts = []
        derivedState = nil
        for part in keyspace.extensions.parts { keyspace.replace(type(of: part).init()) }
    }
}

extension EncodingLimits {
    /// Orders two groups' settings by how far an import has come, and the stricter ones last.
    fileprivate var importStage: (Int, Int) { (Int(importID), expiry == .suspended ? 1 : 0) }
}

extension ReplicatedState {
    /// Whether the group has given up its slots. `slots` still says which they were.
    public var isRetired: Bool { retirement != nil }

    /// Whether no cross-group transaction needs the group any more.
    public var hasNoTransactions: Bool { !hasLocks && transactions.decisions.isEmpty }

    /// Gives up all slots. From now on the group only repeats earlier replies, and sends everything else back.
    mutating func applyRetire(_ payload: Span<UInt8>) throws(DecodeError) {
        let entry = try RetirePayload(decoding: payload)
        guard slots != nil, !isRetired else { return }
        advance(to: entry.time)
        invariant(hasNoTransactions, "a group retires while transactions need it")
        context.history?.noteWriteOfAll()
        context.keyspace.closeEditLogs()
        retire(into: entry.child, index: applied, term: entry.term)
    }

    mutating func retire(into child: GroupID, index: LogIndex, term: Term) {
        retirement = Retirement(of: &self, child: child, index: index, term: term)
    }

    mutating func discardInheritance() {
        if let retirement { retirement.discard(into: &context.keyspace) }
    }
}
