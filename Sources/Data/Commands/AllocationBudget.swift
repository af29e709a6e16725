public import Bytes
internal import RESP
public import Store

/// Bounds what logged commands allocate beyond their arguments: SETRANGE, SETBIT, COPY, the STORE commands and their like.
///
/// A few bytes of such commands can ask for gigabytes, on every replica and again at every start. The leader cannot
/// know how much before they are applied, and replicas must not look at their own memory. So:
///
/// 1. Each replica counts the logical bytes by which these commands have grown the keys. The count is replicated state.
/// 2. Each entry carries ceilings for that count: the count that the leader had applied, plus the group's share of the memory
///    that was free then. Entries in flight thus share one allowance.
/// 3. A command that would pass a ceiling gets -OOM and changes nothing, on all replicas alike.
///
/// The count does not fall when keys are deleted. Free memory rises instead, and with it the next ceiling. Each term counts
/// from 0, so that a new leader need not have applied the log to know the count.
public struct AllocationBudget: Sendable {
    /// What an entry allows.
    public struct Ceilings: Equatable, Sendable {
        public var term: UInt64
        /// From `maxmemory`. As in Redis, a command may cross it, but not begin beyond it.
        public var soft: Int
        /// From the memory that the smallest node has. Nothing may cross it, and its last `reserveBytes` are kept for
        /// consumers.
        public var hard: Int
        /// From `maxmemory`, too: how far the keys may cross `soft`, also within a transaction or script. Without it, one
        /// command could make eviction remove all keys. It does not limit temporary memory or consumers.
        public var overshoot: Int

        public init(term: UInt64, soft: Int, hard: Int, overshoot: Int = .max) {
            self.term = term
            self.soft = soft
            self.hard = hard
            self.overshoot = overshoot
        }

        public func encode(into bytes: inout ByteBuffer) {
            bytes.append(varint: term)
            bytes.append(varint: UInt64(soft))
            bytes.append(varint: UInt64(hard))
            bytes.append(varint: UInt64(overshoot))
        }

        public init(from reader: inout ByteReader) throws(DecodeError) {
            term = try reader.readVarint()
            soft = Int(clamping: try reader.readVarint())
            hard = Int(clamping: try reader.readVarint())
            overshoot = Int(clamping: try reader.readVarint())
        }
    }

    /// Which of the soft and hard ceilings stop a command. `overshoot` counts as hard.
    public enum Enforcement: Sendable {
        case both
        /// Within a transaction or script, which the soft ceiling must not stop halfway.
        case hard
        /// For writes that were admitted earlier: a script's effects, and a commit.
        case none
    }

    public static let error: StaticString =
        "OOM command not allowed when used memory > 'maxmemory'."

    fileprivate static let overshootError: StaticString =
        "OOM command not allowed when it needs more memory than 'maxmemory' can provide."

    /// `overshoot` does not refuse smaller allocations. The count never falls, so it would stop a script that keeps creating and
    /// deleting a temporary key.
    private static let overshootBytesMin = 4 << 20

    /// Lets consumers drain a queue when memory is full, although their scripts and deliveries add a little first.
    private static let reserveBytes = 512 << 10

    /// The term of `count`, and the bytes counted in it. These two are replicated state.
    public private(set) var term: UInt64 = 0
    public var count = 0
    /// Of the current entry; nil if it has none. Then nothing is counted or refused.
    public private(set) var ceilings: Ceilings?
    public var enforcement = Enforcement.both
    /// Set when a command is refused. Callers that must fail as a whole reset and read it.
    public var hasRefused = false
    public var speculation = SpeculationMeter()

    public init(term: UInt64 = 0, count: Int = 0) {
        self.term = term
        self.count = count
    }

    /// The ceilings that let the count grow by this many bytes from now on.
    public func ceilings(
        inTerm term: UInt64, soft: Int, hard: Int, overshoot: Int? = nil
    ) -> Ceilings {
        let base = term == self.term ? count : 0
        return Ceilings(
            term: term, soft: base + max(0, soft), hard: base + max(0, hard + Self.reserveBytes),
            overshoot: overshoot.map { base + max(0, $0) } ?? .max)
    }

    public mutating func beginEntry(with ceilings: Ceilings?) {
        self.ceilings = ceilings
        if let ceilings, ceilings.term != term {
            term = ceilings.term
            count = 0
        }
    }

    /// Whether commands that are still in flight have used up what `maxmemory` left.
    public var isBeyondSoftCeiling: Bool { ceilings.map { count > $0.soft } ?? false }

    /// The most that a command can allocate now, in bytes.
    public var available: Int { available(sparing: Self.reserveBytes) }

    /// The most that a stream consumer can allocate now, in bytes. Unlike other commands, it may use the reserve.
    var availableWithReserve: Int { available(sparing: 0) }

    private func available(sparing reserve: Int) -> Int {
        guard let ceilings, enforcement != .none else { return .max }
        return max(0, ceilings.hard - reserve - count)
    }

    /// Counts an allocation that takes the place of `replaced` bytes. Returns the error if it is refused.
    fileprivate mutating func admit(_ bytes: Int, replacing replaced: Int) -> StaticString? {
        let growth = max(0, bytes - replaced)
        guard bytes <= available, growth == 0 || enforcement != .both || !isBeyondSoftCeiling else {
            return Self.error
        }
        if let ceilings, enforcement != .none,
            growth > max(Self.overshootBytesMin, ceilings.overshoot - count)
        {
            return Self.overshootError
        }
        count += growth
        return nil
    }
}

extension CommandContext {
    /// Smaller values are not worth measuring the one that they replace.
    private static let creditedBytesMin = 4096

    /// Charges a logged command for bytes that it is about to add to the keys. If they are refused, this writes the error
    /// reply, and the command must end without having changed anything. Handles stay valid.
    public mutating func mayAllocate(_ bytes: Int, replacing replaced: Int = 0) -> Bool {
        guard bytes > 0, allocation.ceilings != nil else { return true }
        if let error = allocation.admit(bytes, replacing: replaced) {
            refuseAllocation(error)
            return false
        }
        keyspace.reclaim(bytes: bytes)
        return true
    }

    /// Charges for the pending entries and the consumer that reading a stream adds, like `mayAllocate`. `maxmemory`
    /// does not refuse this allocation.
    public mutating func mayAllocateForConsumer(named name: Span<UInt8>, entries: Int) -> Bool {
        guard mode == .apply, allocation.ceilings != nil else { return true }
        // An entry is in the trees by id and by consumer.
        let bytes = name.count + entries * 128
        return charge(
            bytes, upTo: entries > 1000 ? allocation.available : allocation.availableWithReserve)
    }

    /// Charges for a hash that gets its first field expiry, like `mayAllocate`. Such a hash is pinned in memory, and
    /// replicas cannot know whether one of them has it on disk, so all charge for its full size. `maxmemory` does not
    /// refuse this allocation.
    ///
    /// - Parameter setsAny: whether the command gives `time` to any field of the hash, in which none expires yet.
    public mutating func mayPin(_ found: Found, until time: Int64?, setsAny: (HashValue) -> Bool)
        -> Bool
    {
        guard allocation.ceilings != nil, let time, time > expiryTime,
            case .found(let handle) = found
        else { return true }
        let hash = keyspace.hash(handle)
        guard !hash.isTimed, setsAny(hash) else { return true }
        // Larger hashes are in memory anyway, and walking them would take long.
        let (fieldsMax, bytesMax) = (1 << 16, 2 << 20)
        let bytes = hash.count > fieldsMax ? bytesMax : min(hash.logicalBytes, bytesMax)
        return mayLookAt(hash.count > fieldsMax ? 0 : hash.count)
            && charge(bytes, upTo: allocation.available)
    }

    /// Counts an allocation that only the hard ceiling stops, or writes the error reply.
    private mutating func charge(_ bytes: Int, upTo available: Int) -> Bool {
        guard bytes <= available else {
            refuseAllocation()
            return false
        }
        allocation.count += bytes
        return true
    }

    /// Charges for a value that will replace a key's current value, like `mayAllocate`.
    ///
    /// - Parameter bytes: evaluated only if needed, because it may walk a collection.
    public mutating func mayStore(
        _ bytes: @autoclosure () -> Int, at key: Span<UInt8>, in database: Int? = nil
    ) -> Bool {
        guard allocation.ceilings != nil else { return true }
        let bytes = bytes()
        var replaced = 0
        if bytes >= Self.creditedBytesMin,
            let old = keyspace.locate(key, in: database ?? self.database), !keyspace.isDead(old)
        {
            replaced = keyspace.logicalBytes(old)
            lookedAt += replaced / 64
            guard mayKeepForRollback(replaced, ofKey: key) else { return false }
        }
        return mayAllocate(bytes, replacing: replaced)
    }

    /// Charges for growing a string to at least `count` bytes, like `mayAllocate`.
    public mutating func mayExtend(_ string: Found, to count: Int) -> Bool {
        guard case .found(let handle) = string else { return mayAllocate(count) }
        return mayAllocate(count - keyspace.string(handle).count)
    }

    /// The most temporary memory that a command may take, in bytes. A little is allowed even if the keys must not grow. A
    /// read may take as much as its reply: one that killed its leader would be sent to the next one.
    public var scratchBytesMax: Int {
        mode == .apply ? max(allocation.available, 4 << 20) : max(reply.bytesLeft, 16 << 20)
    }

    /// The most bytes of a value that may be serialized as a whole. A read's payload is copied several times on its way out.
    public var wholeValueBytesMax: Int {
        mode == .apply ? scratchBytesMax : max(reply.bytesLeft / 4, 16 << 20)
    }

    public mutating func refuseAllocation(_ error: StaticString = AllocationBudget.error) {
        allocation.hasRefused = true
        reply.error(error)
    }
}

/// Bounds a collection that is built before its size is known, such as the union of sets.
public struct ResultMeter {
    private let bytesMax: Int
    /// The logical bytes of the members so far.
    private(set) var bytes = 0

    public init(_ context: borrowing CommandContext) { bytesMax = context.scratchBytesMax }

    public var isExceeded: Bool { bytes > bytesMax }

    /// Counts a new member. Returns false if building must stop.
    ///
    /// - Parameter trees: how many trees hold it: two in a sorted set.
    public mutating func add(_ member: Span<UInt8>, trees: Int = 1) -> Bool {
        bytes += trees * (member.count + Keyspace.elementOverheadBytes)
        return !isExceeded
    }
}

extension CommandContext {
    /// Whether a result was built completely. If not, this writes the error reply.
    public mutating func isComplete(_ meter: ResultMeter) -> Bool {
        guard meter.isExceeded else { return mayLookAt(meter.bytes / 64) }
        refuseAllocation()
        return false
    }
}
