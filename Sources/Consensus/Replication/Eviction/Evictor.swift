public import Bytes
internal import Commands
internal import DequeModule
public import Raft
internal import Store

/// A group's share of one node's excess memory.
public struct ExcessReport {
    /// How long a report is valid, and how far its node's replicas may have lagged when it was made.
    public static let lifetime = Interval.seconds(1)

    let bytes: Int
    /// The last entry that the node had applied.
    let index: LogIndex
    /// The cluster clock, in milliseconds. A link or a frozen leader can delay a report for any time.
    let time: Int64

    public init(bytes: Int, asOf index: LogIndex, at time: Int64) {
        self.bytes = bytes
        self.index = index
        self.time = time
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        index = try reader.readVarint()
        let bytes = try reader.readVarint()
        guard bytes <= MemoryShare.unlimited else { throw .invalid("excess memory") }
        self.bytes = Int(bytes)
        time = try reader.read()
    }

    public func encode(into frame: inout ByteBuffer) {
        frame.append(varint: index)
        frame.append(varint: UInt64(bytes))
        frame.append(littleEndian: time)
    }

    fileprivate func isValid(at moment: Moment) -> Bool {
        moment.clock.map { time > $0 - Self.lifetime.milliseconds } ?? false
    }
}

/// Chooses the keys that a leader evicts, when nodes report excess memory.
///
/// 1. A report counts only for what is left of it: the leader subtracts what the entries after the report's have freed, by
///    eviction, deletion or expiry. So an excess is evicted once, however many nodes report it, and however often.
/// 2. A report is good for one entry, and for `ExcessReport.lifetime`. So eviction stops when the reports do.
/// 3. The policy is the one in force when the entry is proposed.
public struct Evictor {
    /// The report with the largest rest, and that rest.
    private var report: ExcessReport?
    private var wantedBytes = 0
    /// The last `evict` entry of the current leadership; 0 if there is none.
    public internal(set) var proposedIndex: LogIndex = 0
    /// The size of the group's data when it was last measured; nil before this leader's first report.
    private var dataBytes: Int?
    /// The latest decreases of that size, each with the last entry that may have caused it. They are complete for the
    /// entries after `forgottenIndex`.
    private var freed = Deque<(index: LogIndex, bytes: Int)>()
    private var forgottenIndex: LogIndex = 0
    /// Where sampling continues in each database. Keys are in the order of their hashes, so a sweep is as good as random
    /// picks, and looks at none twice.
    private var cursors: [ScanCursor] = []

    private static let freedMax = 1024
    /// The total length of the names in one entry. A key with a longer name is never evicted.
    private static let entryBytesMax = 24 << 10
    /// Keys that one turn looks at: about a millisecond.
    private static let visitsMax = 8192
    private static let candidatesMin = 32

    /// Whether `Replica.lead` needs an eviction policy.
    public var needsPolicy: Bool { wantedBytes > 0 }

    /// Takes a report, unless the leader still applies entries of earlier terms.
    mutating func receive(
        _ report: ExcessReport, _ moment: Moment, _ core: borrowing RaftCore,
        _ state: borrowing ReplicatedState
    ) {
        guard core.log.term(at: state.applied) == core.term, report.isValid(at: moment)
        else { return }
        measureData(state)
        guard dataBytes != nil, report.index >= forgottenIndex else { return }
        var rest = report.bytes
        for decrease in freed.reversed() {
            guard decrease.index > report.index else { break }
            rest -= decrease.bytes
        }
        guard rest >= wantedBytes || self.report?.isValid(at: moment) != true else { return }
        self.report = report
        wantedBytes = max(0, rest)
    }

    /// Notes what has been freed since the last call.
    private mutating func measureData(_ state: borrowing ReplicatedState) {
        // A script's changes are speculative.
        guard !state.isSpeculating else { return }
        let bytes = state.liveKeyBytes + state.context.keyspace.coldBytes
        // What a suspended entry has freed so far is not in a report as of the entry before it.
        let index = state.applied + (state.suspension == nil ? 0 : 1)
        guard let before = exchange(&dataBytes, with: bytes) else { return forgottenIndex = index }
        guard bytes < before else { return }
        wantedBytes -= min(before - bytes, wantedBytes)
        freed.append((index, before - bytes))
        if freed.count > Self.freedMax {
            forgottenIndex = freed.removeFirst().index
        }
    }

    private struct Candidate {
        let handle: KeyHandle
        let database: Int
        let score: Int64
    }

    /// Forms an entry of kind `evict`: `u8 version | u8 only volatile | (u8 database | length | key) ...`. Only one is in
    /// flight, so that no key is chosen twice.
    ///
    /// - Parameter policy: nil if nothing may be evicted.
    mutating func nextEntry(
        by policy: EvictionPolicy?, _ moment: Moment, _ core: borrowing RaftCore,
        _ state: borrowing ReplicatedState, _ random: inout SeededGenerator
    ) -> ByteBuffer? {
        guard dataBytes != nil else { return nil }
        measureData(state)
        guard let policy, report?.isValid(at: moment) == true else {
            wantedBytes = 0
            return nil
        }
        guard wantedBytes > 0, !state.isSpeculating, proposedIndex <= state.applied,
            let now = state.logTime(at: moment)?.time
        else { return nil }
        if cursors.isEmpty { cursors = Array(repeating: .start, count: Keyspace.databaseCount) }
        let candidates = Self.sample(
            state.context.keyspace, policy, bytes: wantedBytes * policy.samples, now: now, &cursors,
            &random
        ).sorted { $0.score > $1.score }
        var payload = ByteBuffer()
        payload.append(CommandPayload.version)
        payload.append(policy.onlyVolatile ? 1 : 0)
        var bytes = 0
        for victim in candidates.prefix(max(1, candidates.count / policy.samples))
        where bytes < wantedBytes {
            let key = state.context.keyspace.key(of: victim.handle)
            guard payload.count + key.count <= Self.entryBytesMax else { continue }
            payload.append(UInt8(victim.database))
            payload.append(lengthPrefixed: key)
            bytes += state.context.keyspace.bytes(of: victim.handle)
            // An EXEC behind this entry must not take its watched keys for unchanged.
            state.context.watched?.notePossibleChange(of: key, in: core.lastIndex + 1)
        }
        wantedBytes = 0
        guard bytes > 0 else { return nil }
        return payload
    }

    /// Evictable keys of about `wanted` bytes, from each database in proportion to its keys.
    private static func sample(
        _ keyspace: borrowing Keyspace, _ policy: EvictionPolicy, bytes wanted: Int, now: Int64,
        _ cursors: inout [ScanCursor], _ random: inout SeededGenerator
    ) -> [Candidate] {
        var left = policy.databases.map {
            policy.onlyVolatile ? keyspace.expiringCount($0) : keyspace.keyCount($0)
        }
        let counts = left
        let total = counts.reduce(0, +)
        var candidates = [Candidate]()
        var bytes = 0
        var visits = 0
        // Random picks repeat keys.
        var seen = Set<UInt64>()
        func consider(_ handle: KeyHandle, in database: Int) {
            visits += 1
            let key = keyspace.key(of: handle)
            guard policy.covers(key),
                !policy.onlyVolatile
                    || seen.insert(keyspace.order.hash(key) &+ UInt64(database)).inserted
            else { return }
            let score: Int64 =
                switch policy.order {
                case .usage: keyspace.coldness(handle, at: now)
                case .random: Int64(bitPattern: random.next())
                case .expiry: ~(keyspace.expiry(of: handle) ?? .max)
                }
            candidates.append(Candidate(handle: handle, database: database, score: score))
            bytes += keyspace.bytes(of: handle)
        }
        while bytes < wanted || candidates.count < Self.candidatesMin,
            visits < Self.visitsMax, left.contains(where: { $0 > 0 })
        {
            for (at, database) in policy.databases.enumerated() where left[at] > 0 {
                let before = visits
                let quota = min(left[at], counts[at] * Self.candidatesMin / total + 1)
                if policy.onlyVolatile {
                    for _ in 0..<quota {
                        consider(keyspace.randomExpiringKey(in: database, &random), in: database)
                    }
                } else {
                    let next = keyspace.scan(from: cursors[database], in: database, atLeast: quota)
                    { consider($0, in: database) }
                    cursors[database] = keyspace.goesOn(next) ? next : .start
                }
                left[at] -= visits - before
            }
        }
        return candidates
    }
}

extension ReplicatedState {
    /// The bytes of memory that the keys take, without garbage and without old values that a snapshot holds.
    public var liveKeyBytes: Int {
        context.keyspace.memoryBytes - context.keyspace.garbageBytes
            - context.keyspace.imageHeldBytes
    }

    /// Removes the named keys, except those that a transaction has locked. It must not look at their usage, which differs
    /// between replicas.
    mutating func applyEviction(_ payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        // An entry that was in flight may have removed a victim's expiry.
        let onlyVolatile = try reader.read(UInt8.self) == 1
        while reader.remaining > 0 {
            let database = Int(try reader.read(UInt8.self))
            guard database < Keyspace.databaseCount else { throw .invalid("database") }
            let key = try reader.readLengthPrefixed()
            if hasLocks,
                transactions.blocks(
                    Footprint(keys: [sessionKey.hash(key)], isAll: false, writes: true))
            {
                continue
            }
            guard context.keyspace.limits.expiry != .suspended else { continue }
            context.evict(key, in: database, mustBeVolatile: onlyVolatile)
        }
    }
}
