internal import Bytes
internal import Commands
internal import DequeModule
public import Raft
public import Store

/// What a leader has been asked to evict, and what it has proposed.
///
/// Nodes report their excess memory as of the entry that they have applied. The leader subtracts what later entries evict,
/// and takes the largest rest. So an excess is evicted once, however many nodes report it, and however often.
struct Evictions {
    fileprivate(set) var wantedBytes = 0
    fileprivate var policy: EvictionPolicy?
    /// The latest `evict` entries, and the index of the one before them.
    fileprivate var recent = Deque<(index: LogIndex, bytes: Int)>()
    fileprivate var forgottenIndex: LogIndex = 0
    /// Where sampling continues in each database. Keys are in the order of their hashes, so a sweep is as good as random
    /// picks, and looks at none twice.
    fileprivate var cursors: [ScanCursor] = []

    fileprivate static let recentMax = 64
    /// Of the names in one entry. A key with a longer name is never evicted.
    fileprivate static let entryBytesMax = 24 << 10
    /// Keys that one turn looks at: about a millisecond.
    fileprivate static let visitsMax = 8192
    fileprivate static let candidatesMin = 32
}

extension Replica {
    /// Asks a leader to evict keys.
    ///
    /// - Parameter bytes: this group's share of some node's excess memory, when that node had applied entry `index`.
    public mutating func requestEviction(
        of bytes: Int, asOf index: LogIndex, by policy: EvictionPolicy
    ) {
        guard isLeader, index >= proposals.evictions.forgottenIndex else { return }
        let rest = proposals.evictions.recent.reduce(bytes) {
            $1.index > index ? $0 - $1.bytes : $0
        }
        proposals.evictions.wantedBytes = max(proposals.evictions.wantedBytes, rest)
        proposals.evictions.policy = policy
    }

    /// How this replica records the use of keys.
    public func track(_ usage: UsageTracking) { state.context.keyspace.usage = usage }

    private struct Candidate {
        let handle: KeyHandle
        let database: Int
        let score: Int64
    }

    /// Proposes an entry of kind `evict`: `u8 version | u8 only volatile | (u8 database | length | key) ...`. Only one is in
    /// flight, so that no key is chosen twice.
    mutating func proposeEviction(_ moment: Moment) {
        guard let policy = proposals.evictions.policy, core.committedInTerm, !isRunningScript,
            proposals.evictions.recent.last?.index ?? 0 <= state.applied,
            let now = logTime(at: moment)?.time
        else { return }
        let candidates = sample(policy, now: now).sorted { $0.score > $1.score }
        var payload = ByteBuffer()
        payload.append(CommandPayload.version)
        payload.append(policy.onlyVolatile ? 1 : 0)
        var bytes = 0
        for victim in candidates.prefix(max(1, candidates.count / policy.samples))
        where bytes < proposals.evictions.wantedBytes {
            let key = state.context.keyspace.key(of: victim.handle)
            guard payload.count + key.count <= Evictions.entryBytesMax else { continue }
            payload.append(UInt8(victim.database))
            payload.append(lengthPrefixed: key)
            bytes += state.context.keyspace.bytes(of: victim.handle)
            // An EXEC behind this entry must not take its watched keys for unchanged.
            state.context.changes?.notePossibleChange(of: key, in: core.lastIndex + 1)
        }
        // Without victims it waits for the next request.
        guard bytes > 0, propose(.evict, payload.readable, moment) else {
            return proposals.evictions.wantedBytes = 0
        }
        proposals.evictions.wantedBytes -= min(bytes, proposals.evictions.wantedBytes)
        proposals.evictions.recent.append((core.lastIndex, bytes))
        if proposals.evictions.recent.count > Evictions.recentMax {
            proposals.evictions.forgottenIndex = proposals.evictions.recent.removeFirst().index
        }
    }

    /// Evictable keys of about `samples` times the wanted size, from each database in proportion to its keys.
    private mutating func sample(_ policy: EvictionPolicy, now: Int64) -> [Candidate] {
        var (cursors, random) = (exchange(&proposals.evictions.cursors, with: []), random)
        defer { (proposals.evictions.cursors, self.random) = (cursors, random) }
        if cursors.isEmpty { cursors = Array(repeating: .start, count: Keyspace.databaseCount) }
        return Self.sample(
            state.context.keyspace, policy, bytes: proposals.evictions.wantedBytes * policy.samples,
            now: now, &cursors, &random)
    }

    private static func sample(
        _ keyspace: borrowing Keyspace, _ policy: EvictionPolicy, bytes wanted: Int, now: Int64,
        _ cursors: inout [ScanCursor], _ random: inout SeededGenerator
    ) -> [Candidate] {
        var left = policy.databases.map {
            policy.onlyVolatile ? keyspace.expiringCount($0) : keyspace.keyCount($0)
        }
        let counts = left
        let total = counts.reduce(0, +)
        var (candidates, bytes, visits) = ([Candidate](), 0, 0)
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
        while bytes < wanted || candidates.count < Evictions.candidatesMin,
            visits < Evictions.visitsMax, left.contains(where: { $0 > 0 })
        {
            for (at, database) in policy.databases.enumerated() where left[at] > 0 {
                let before = visits
                let quota = min(left[at], counts[at] * Evictions.candidatesMin / total + 1)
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
