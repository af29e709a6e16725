public import Bytes

/// A node's cold values: it owns their ids, and stands between the keyspaces and the `ValueStore`. Loop thread only.
///
/// Disk work leaves as `StoreCommand`s and returns as `StoreEvent`s, so the loop does not wait for it. There are two
/// exceptions, and both are counted: a value that is needed without having been requested is read at once, and a single
/// log entry that overfills the write buffer flushes it.
///
/// Nothing here is replicated state. Replicas differ in what is cold, and no reply may depend on it.
public final class ColdTier {
    public struct Limits: Equatable, Sendable {
        /// The heap bytes of values that may be spilled. A smaller one would free little more than its stub takes, and
        /// a larger one would stall the loop whenever it is encoded or decoded.
        public var valueBytes = 128...(1 << 20) + (1 << 16)
        /// The upper bound for a value that a command has just loaded and changed while memory is short. If it were the
        /// same, a few bytes for each of many values just below it would bring all of them into memory for good.
        public var returningBytesMax = 4 << 20
        /// Bytes of spilled values that may wait for the store.
        public var writeBufferBytes = 8 << 20
        /// Bytes of loaded values that may wait for their command.
        public var readBufferBytes = 16 << 20
        /// Bytes that a replica requests ahead of the entry that it applies next, or of its snapshot's position.
        public var readAheadBytes = 2 << 20
        /// For tests: every command's values are spilled right after it.
        public var spillsEverything = false
        /// For simulations: the keys that each turn sweeps although memory is ample.
        public var eagerVisits = 0

        public init() {}

        /// For tests: also the smallest values, so that all commands meet cold ones.
        public static var spillingEverything: Limits {
            var limits = Limits()
            limits.valueBytes = 1...limits.valueBytes.upperBound
            limits.spillsEverything = true
            limits.returningBytesMax = limits.valueBytes.upperBound
            return limits
        }
    }

    /// How short memory is. Whoever spills sets it once per turn; the keyspaces and the replicas obey it.
    public struct Pressure: Sendable {
        /// Bytes that loads may add to the keyspaces in this turn. Later ones are undone after their command.
        public var warmingAllowance = Int.max
        /// Spilling lags, so no data may be added: nothing is proposed, applied or loaded from a snapshot.
        public var holdsWrites = false
        /// The store is full, and memory too. Followers fall behind. Leaders refuse new data, and must go on to apply
        /// deletions.
        public var holdsFollowers = false
        /// Sweeps find no value to spill. A keyspace resets this when it gets one.
        public var lacksCandidates = false
        /// Bytes of loaded values that may wait for their command, if that is more than `Limits` says.
        public var readBufferBytes = 0

        /// Whether the loading of snapshots must pause.
        public var holdsSnapshots: Bool { holdsWrites || holdsFollowers }
    }

    /// Counts since the start of the process.
    public struct Statistics: Sendable {
        /// Uses of keys whose value was in memory, and of those whose value had to be loaded.
        public var hits: UInt64 = 0
        public var misses: UInt64 = 0
        public internal(set) var spills: UInt64 = 0
        /// Values that other threads have read, for commands and for snapshots.
        public internal(set) var loads: UInt64 = 0
        public internal(set) var backgroundLoads: UInt64 = 0
        /// How often the loop has waited for the store.
        public internal(set) var blockingLoads: UInt64 = 0
        public internal(set) var blockingWrites: UInt64 = 0
        /// From the end of the turn that requested a value until its arrival. Without background loads.
        public internal(set) var loadTimes = LatencyHistogram()
    }

    private static let reclaimedBytesMin = 64 << 20

    public let limits: Limits
    public var statistics = Statistics()
    /// The number of values that have an owner, and their bytes.
    public private(set) var valueCount = 0
    public private(set) var storedBytes = 0
    /// Heap bytes of loaded values that are unchanged, so that dropping them takes no write. The keyspaces keep count.
    public var cachedBytes = 0
    public var pressure = Pressure()

    private let store: any ValueStore
    private let abort: (String) -> Never
    private var writes = WriteQueue()
    private var loads = LoadQueue()
    /// For ids with more than one owner, the number of the others.
    private var extraOwners: [ValueID: Int] = [:]
    /// Bytes released since space was last reclaimed.
    private var releasedBytes = 0

    /// - Parameter abort: crashes the process when a blocking load fails. The command cannot be completed or undone then.
    public init(
        _ store: any ValueStore, limits: Limits = Limits(), abort: @escaping (String) -> Never
    ) {
        self.store = store
        self.limits = limits
        self.abort = abort
    }

    /// Bytes of the values that wait for the store or for a command.
    public var bufferBytes: Int { writes.byteCount + loads.arrivedBytes }

    /// The part of `bufferBytes` that waits for a command.
    public var arrivedBytes: Int { loads.arrivedBytes }

    /// Since when the store has had no space; nil if it has.
    public var fullSince: Instant? { writes.fullSince }

    /// Whether a value that was just loaded may stay in memory.
    public var keepsLoadedValues: Bool {
        pressure.warmingAllowance >= 0 && !limits.spillsEverything
    }

    // MARK: Ownership

    /// Whether the write buffer has space for another value.
    public var acceptsValues: Bool { writes.byteCount < limits.writeBufferBytes }

    /// Stores the bytes that `encode` appends. The caller owns the value, and must `release` it.
    public func add(_ encode: (inout ByteBuffer) -> Void) -> StoredValue {
        let value = writes.add(encode)
        valueCount += 1
        storedBytes += value.length
        statistics.spills += 1
        return value
    }

    /// Adds an owner.
    public func retain(_ value: StoredValue) { extraOwners[value.id, default: 0] += 1 }

    /// Removes an owner. The value is deleted with the last one.
    public func release(_ value: StoredValue) {
        if !extraOwners.isEmpty, let others = extraOwners[value.id] {
            extraOwners[value.id] = others > 1 ? others - 1 : nil
            return
        }
        loads.remove(value.id)
        writes.delete(value.id)
        valueCount -= 1
        storedBytes -= value.length
        releasedBytes += value.length
        // Stores reuse space by themselves, but only as they are written to.
        guard releasedBytes > max(Self.reclaimedBytesMin, 2 * storedBytes) else { return }
        writes.wantsReclaim = true
        releasedBytes = 0
    }

    /// Whether the write buffer has more than twice its limit, which only commands that change cold values can cause.
    public var isWriteBufferOverfull: Bool { writes.byteCount > 2 * limits.writeBufferBytes }

    /// Empties the write buffer if it is overfull, even if the store counts as full. Blocks then. Returns false if it
    /// was overfull and the disk is short of space.
    @discardableResult
    public func boundWriteBuffer() -> Bool {
        guard isWriteBufferOverfull else { return true }
        statistics.blockingWrites += 1
        return writes.flush(to: store) && fullSince == nil
    }

    // MARK: Reading

    /// Has a value loaded, unless it can be read without blocking. Returns whether it can.
    @discardableResult
    public func request(_ value: StoredValue, inBackground: Bool = false) -> Bool {
        if loads.hasArrived(value.id) || writes.batch(of: value.id) != nil { return true }
        loads.request(value, inBackground: inBackground)
        return false
    }

    /// Whether a load of the value is requested or in flight.
    public func isLoading(_ value: StoredValue) -> Bool { loads.isWanted(value.id) }

    /// Covers all foreground requests so far.
    public var lastTicket: LoadTicket { loads.lastTicket }

    /// The loads up to this ticket have ended.
    public var completedTicket: LoadTicket { loads.completedTicket }

    /// Lends a value's bytes. Blocks unless `request` would return true.
    public func withBytes<Result>(of value: StoredValue, _ body: (Span<UInt8>) -> Result) -> Result
    {
        if let batch = writes.batch(of: value.id) {
            return batch.withValue(value.id) { body($0.extracting(0..<value.length)) }
        }
        let bytes = loads.remove(value.id) ?? loadNow(value)
        return body(bytes.span)
    }

    private func loadNow(_ value: StoredValue) -> SharedBytes {
        statistics.blockingLoads += 1
        switch value.read(from: store) {
        case .success(let bytes): return bytes
        case .failure(let error): abort(Self.reason(for: error))
        }
    }

    // MARK: The host

    /// Appends the work for the store's threads. Call once per turn.
    public func takeCommands(into commands: inout [StoreCommand], now: Instant) {
        loads.takeCommands(into: &commands, now: now)
        writes.takeCommands(into: &commands, now: now)
    }

    /// When a write is next retried. Valid after `takeCommands`.
    public var deadline: Instant { writes.deadline }

    /// Takes the result of a command. Throws if the store has failed.
    public func handle(_ event: StoreEvent, now: Instant) throws(ValueStoreError) {
        switch event {
        case .written(let error):
            writes.written(isFull: error != nil, now: now)
            if error == .full, releasedBytes > 0 {
                writes.wantsReclaim = true
                releasedBytes = 0
            }
            if let error, error != .full { throw error }
        case .deleted(let error):
            writes.deleted(isFull: error != nil, now: now)
            if let error, error != .full { throw error }
        case .loaded(let done, let results):
            if done.isBackground {
                statistics.backgroundLoads += UInt64(results.count)
            } else {
                statistics.loads += UInt64(results.count)
                statistics.loadTimes.record(now - done.issuedAt, times: results.count)
            }
            if let error = loads.finish(
                done, results, keeping: max(pressure.readBufferBytes, limits.readBufferBytes))
            {
                throw error
            }
        }
    }

    /// For tools without threads: executes store commands here until there are none. A full disk is not retried.
    public func executeCommands(now: Instant = Instant(nanoseconds: 0)) throws(ValueStoreError) {
        while true {
            var commands: [StoreCommand] = []
            takeCommands(into: &commands, now: now)
            if commands.isEmpty { break }
            for command in commands { try handle(command.execute(on: store), now: now) }
        }
        if fullSince != nil { throw .full }
    }

    /// How every reason for stopping begins.
    public static let failurePrefix = "the value store has failed"

    /// What a node logs when it stops for an error of its store.
    public static func reason(for error: ValueStoreError) -> String {
        "\(failurePrefix): \(error). No data is lost: the next start rebuilds it from the snapshots and the WAL"
    }
}
