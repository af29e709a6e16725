public import Bytes
public import RESP
public import Slots
public import Store

/// What command handlers work on: the keys of one replica, the reply, and the context of one
/// command.
///
/// There is one per replica. The engine sets the fields under "per command" before each command,
/// and swaps `reply.bytes` between sessions.
///
/// A command runs in one of two modes. In `.apply` it comes from the log: its time is that of the
/// log entry (`keyspace.logTime`), and its effects must depend only on the entry and the keyspace.
/// In `.read` it runs only on the leader and must change nothing. Handlers need not distinguish the
/// modes if they look up keys through `find` and take the time from `now`.
public struct CommandContext: ~Copyable {
    public enum Mode: Sendable {
        case apply
        case read
    }

    public var keyspace: Keyspace
    /// The group's scripts and functions. Only logged commands change them.
    public var scripts = ScriptRegistry()
    public var allocation = AllocationBudget()
    public var reply = ReplyWriter()

    // Per command.

    /// The session's database, 0 ..< 16.
    public var database = 0
    public var mode = Mode.read
    /// Log time by the leader's clock; only for `.read`.
    public var clock: Int64 = 0
    /// Seeded from the log entry in `.apply`, and by the leader in `.read`.
    public var random = SeededGenerator(seed: 0)
    /// Whether the command counts as a use of its keys (CLIENT NO-TOUCH).
    public var touches = true
    /// The import that the command belongs to (`ImportFence`); 0 for other clients.
    public var importID: UInt32 = 0
    /// The leader found the watched keys of a transaction unchanged.
    public var areWatchedUnchanged = false
    /// For a blocking command whose client may wait. Without it the command does not wait.
    public var attempt: BlockingAttempt?
    /// For WATCH, on a leader.
    public var watchMark: WatchMark?
    /// For WAIT, on a leader.
    public var positions: ReplicaPositions?
    /// Log time since which this replica has seen how keys are used, in milliseconds: a leader does
    /// not know of reads that its predecessor served. Nil until the time is known.
    public var usesKnownSince: Int64?
    /// Set when a read finds a key that has expired by `clock` but not yet by log time.
    public var pastDue = false
    /// Expiry is suspended, so this command must not remove the keys that are dead to it.
    var keepsDeadKeys = false
    /// The command comes from redis.call.
    public var isInScript = false
    /// Only for `.apply`. Whoever allows them resets this after the command.
    public var nondeterministicReads = NondeterministicReads.refused
    /// For PUBLISH in scripts. Only set while a leader runs them.
    public var countReceivers: ReceiverCount?
    /// A script was killed, and SCRIPT KILL has not replied yet.
    public var hasKilledScript = false
    /// The large buffer that holds the request, if any: long values keep a slice of it.
    public var argumentOwner: SharedBytes?
    /// What logged commands do to keys; nil while nobody wants to know.
    public var events: KeyspaceEvents?
    /// Which watched keys they change; nil unless this replica leads and WATCH is in use.
    public var watched: WatchedKeyTable?
    /// Which keys they name; nil unless this replica leads and validates cross-group reads.
    public var history: WriteHistory?
    /// Which keys have changed lately; nil unless some node follows this replica's changes.
    public var journal: DirtyKeyJournal?
    /// The recent changes that watchers read. Part of the replicated state.
    public var retained = RetainedChanges()
    /// The flushes that the node has not reported yet.
    public var flushes: [AppliedFlush] = []
    /// Identifies the client of the logged command in the journal; 0 unless it tracks keys with NOLOOP.
    public var writer: UInt64 = 0
    /// The log entry that is being applied, or was applied last.
    public var entry: UInt64 = 0
    /// Elements that the logged command or its whole transaction has examined; see `mayLookAt`.
    public var lookedAt = 0
    /// The elements that all writes so far have examined, and at least one for each write that `mayBeSlow`. An element takes about
    /// as long as a byte of plain commands. The sum differs between replicas, so no command may look at it.
    public internal(set) var writeWork = 0
    /// The slots whose etcd tenants have left this group or its ancestors for groups of their own, ascending. Replicated state.
    public var movedTenants: [SlotRange] = []
    /// Nil unless commands are timed. No logged command may look at it.
    public var timer: CommandTimer?
    /// Nil while no part needs any. No logged command may look at it.
    public var derivedState: (any DerivedState)?
    /// Buffers that a feature's commands reuse. Another feature may replace them between two transactions.
    public var workspace: AnyObject?
    private let addressOnly = AddressOnly()

    public init(keyspace: consuming Keyspace) {
        self.keyspace = keyspace
        self.keyspace.register(.standard)
    }

    /// Returns `derivedState`, which is created as soon as a part needs it.
    public mutating func derivedStateIfNeeded() -> (any DerivedState)? {
        if derivedState == nil { derivedState = keyspace.makeDerivedState() }
        return derivedState
    }

    /// Detaches `derivedState` from the keyspace.
    @discardableResult
    public mutating func takeDerivedState() -> (any DerivedState)? {
        keyspace.changedKeys = nil
        keyspace.derivedBytes = 0
        return derivedState.take()
    }

    /// The log time that a command sees, in milliseconds.
    public var now: Int64 {
        switch mode {
        case .apply: keyspace.logTime
        case .read: max(clock, keyspace.logTime)
        }
    }

    /// A key or field that is given an expiry up to this time is removed at once.
    public var expiryTime: Int64 { keyspace.limits.expiry == .suspended ? 0 : now }

    /// The number of elements that a logged command and its whole transaction may examine: some
    /// seconds of work, during which no replica does anything else.
    public static let lookedAtMax = 1 << 26

    /// Whether the command may examine `count` more elements, to search or combine them. If not,
    /// this writes the error reply, and the command must end without having changed anything.
    ///
    /// Elements written to the reply need not be counted, because the reply has its own limit.
    /// Outside the log there is no bound, as in Redis.
    public mutating func mayLookAt(_ count: Int) -> Bool {
        guard mode == .apply else { return true }
        lookedAt += count
        guard lookedAt > Self.lookedAtMax else { return true }
        reply.error(
            "ERR The command or its transaction would look at more than 67108864 elements")
        return false
    }

    /// Counts `bytes` of strings against the limit on work. Reading 64 bytes takes at most as long as reading one
    /// element.
    public mutating func mayLookAt(bytes: Int) -> Bool { mayLookAt(bytes / 64 + 1) }

    /// The key's handle if the key is alive. Counts as a use of the key; see `peek`.
    public mutating func find(_ key: Span<UInt8>) -> KeyHandle? {
        guard let handle = peek(key) else { return nil }
        if touches { keyspace.touch(handle, at: now) }
        return handle
    }

    /// The key's handle if the key is alive, for commands that ask only about the key, and not for
    /// its value: they do not end its idle time.
    ///
    /// When applying, a dead key is removed. When reading, a key that has expired by the clock but
    /// not yet by the log makes the whole command run again after a time entry: see
    /// `CommandSpec.run`.
    public mutating func peek(_ key: Span<UInt8>) -> KeyHandle? {
        switch mode {
        case .apply where keepsDeadKeys:
            return keyspace.locate(key, in: database).flatMap { keyspace.isDead($0) ? nil : $0 }
        case .apply:
            if events != nil || journal != nil || retained.isOn { noteLookup(key) }
            return keyspace.findRemovingDead(key, in: database)
        case .read:
            guard let handle = keyspace.locate(key, in: database), isAlive(handle) else {
                keyspace.countMiss()
                if let events, events.notesMisses, !pastDue {
                    events.addMiss(key, in: database, isLogged: false)
                }
                return nil
            }
            keyspace.countHit()
            return handle
        }
    }

    /// The seconds since the key was last used, as far as this replica knows.
    public mutating func idleSeconds(_ handle: KeyHandle) -> Int64 {
        guard mode == .read else { return 0 }
        let start = usesKnownSince ?? now
        usesKnownSince = start
        return keyspace.idleSeconds(handle, until: now, since: start)
    }

    private enum ExpiryState {
        case alive, pastDue, dead
    }

    private func life(of handle: KeyHandle) -> ExpiryState {
        guard keyspace.isMortal(handle) else { return .alive }
        if keyspace.isDead(handle) { return .dead }
        // A hash counts as past due if one of its fields is.
        guard mode == .read, let expiry = keyspace.nextExpiry(of: handle) else { return .alive }
        return expiry <= clock ? .pastDue : .alive
    }

    /// Whether a key found by an iteration is alive. Sets `pastDue` if it has expired only by the
    /// clock.
    public mutating func isAlive(_ handle: KeyHandle) -> Bool {
        let life = life(of: handle)
        if life == .pastDue { pastDue = true }
        return life == .alive
    }

    /// A random key that is alive, by rank in content order; nil if there is none.
    ///
    /// A key that is past due is skipped, because another key can be returned without knowing
    /// whether this one is alive. Only the reply that there is no key depends on it, so `pastDue`
    /// is set then.
    ///
    /// O(segments of a table), unless many keys in a row are dead.
    public mutating func randomKey() -> KeyHandle? {
        let count = keyspace.keyCount(database)
        guard count > 0 else { return nil }
        // Redis, too, limits its random attempts.
        for _ in 0..<100 {
            let rank = Int(random.below(UInt64(count)))
            let handle = keyspace.key(atRank: rank, in: database)
            if life(of: handle) == .alive { return handle }
        }
        var alive: KeyHandle?
        var isPastDue = false
        keyspace.visitKeys(database) { handle in
            switch life(of: handle) {
            case .alive: alive = handle
            case .pastDue: isPastDue = true
            case .dead: break
            }
            return alive == nil
        }
        if alive == nil, isPastDue { pastDue = true }
        return alive
    }

    /// Looks up a key that must hold a value of the given type.
    public mutating func find(_ key: Span<UInt8>, _ kind: ValueKind) -> Found {
        guard let handle = find(key) else { return .missing }
        if keyspace.kind(of: handle) == kind { return .found(handle) }
        reply.error(ErrorText.wrongType)
        return .refused
    }

    /// Writes an error reply and returns nil, for parsers and lookups whose nil ends the command.
    @inline(__always)
    public mutating func refuse<Value>(_ error: StaticString) -> Value? {
        reply.error(error)
        return nil
    }

    /// Parses an integer argument. Writes the error reply and returns nil if it is not an integer.
    public mutating func integer(_ request: borrowing Request, _ position: Int) -> Int64? {
        if let number = request.integer(at: position) { return number }
        return refuse(ErrorText.notAnInteger)
    }

    /// Writes the arity error of a command that checks the number of its arguments itself.
    public mutating func wrongArity(_ name: StaticString) {
        CommandTable.writeWrongArity(name, to: &reply)
    }
}

/// The result of a lookup with an expected type.
public enum Found {
    case missing
    case found(KeyHandle)
    /// The key holds another type; the error reply is written.
    case refused

    public var handle: KeyHandle? { if case .found(let handle) = self { handle } else { nil } }
}

/// What the engine must do after a command has run.
public enum Outcome: Sendable, Equatable {
    /// The reply is written.
    case done
    /// A read found a key that is past due: propose a time entry of at least `clock`, then run the
    /// command again with the same clock. No reply was written.
    case needsTime
}

/// The code of a command. It writes exactly one reply.
public typealias CommandHandler = @Sendable (inout CommandContext, borrowing Request) -> Void

/// Errors that several commands return, with the texts of redis-server 7.0.
public enum ErrorText {
    public static var wrongType: StaticString {
        "WRONGTYPE Operation against a key holding the wrong kind of value"
    }
    public static var syntax: StaticString { "ERR syntax error" }
    public static var notAnInteger: StaticString { "ERR value is not an integer or out of range" }
    public static var notAFloat: StaticString { "ERR value is not a valid float" }
    public static var noSuchKey: StaticString { "ERR no such key" }
    public static var noSuchDatabase: StaticString { "ERR DB index is out of range" }
    public static var sameObject: StaticString {
        "ERR source and destination objects are the same"
    }
    /// Not in Redis, which continues for as long as it takes and blocks everything meanwhile.
    public static var slowPattern: StaticString {
        "ERR The pattern takes too much work to match, use fewer '*' or a shorter pattern"
    }
    public static var noIndex: StaticString {
        "NOINDEX The node that answers for these keys has no index of their names, see ordered-index"
    }
    public static var overflow: StaticString { "ERR increment or decrement would overflow" }
    public static var stringTooLong: StaticString {
        "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
    }
}

/// How far the replicas of a group are, as its leader knows.
public struct ReplicaPositions: Sendable {
    public let committed: UInt64
    /// What the leader has on disk, and what each of the other replicas has.
    public let own: UInt64
    public let followers: [UInt64]

    public init(committed: UInt64, own: UInt64, followers: [UInt64]) {
        self.own = own
        self.committed = committed
        self.followers = followers
    }
}

extension Keyspace {
    /// Redis's default for proto-max-bulk-len. It is a constant because it affects what commands do
    /// when applied, which must be equal on all nodes.
    public static let stringBytesMax = 512 << 20
}
