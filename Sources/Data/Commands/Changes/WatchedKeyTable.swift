public import Bytes
internal import Store

/// Which watched keys have really changed, and in which log entry. A leader has one while `WATCH` is in use.
///
/// Commands report a change where they note its keyspace event, so a write without effect reports nothing. Only keys
/// that were registered are tracked, by 64-bit digests under the cluster's secret seed: traffic on other keys costs a
/// lookup and can displace nothing.
///
/// The table shows what is applied. For writes that are still in flight the leader marks the keys that they name
/// (`notePossibleChange`), and a condition on such a key is `undecided` until they are applied.
///
/// Leaders do not hear of UNWATCH. So keys live in two generations, and the older one is dropped when the newer one
/// is `generationTime` old or has `generationKeys` keys. A key that is missing counts as changed.
public final class WatchedKeyTable {
    public enum Verdict: Comparable, Sendable {
        case unchanged
        /// It depends on commands that are not applied yet.
        case undecided
        case changed
    }

    /// A watch is kept at least until so many other keys were watched. Each takes about 50 bytes.
    public static let generationKeys = 1 << 17
    /// And at least for this long.
    public static let generationTime = Interval.seconds(600)

    private struct Key {
        /// The last entry that changed it, or the last one before it was registered.
        var changedAt: UInt64
        /// The last proposed entry that may change it.
        var namedAt: UInt64 = 0
    }

    /// What the commands of a batch do that the leader executes speculatively, and has not proposed yet.
    private struct Speculation {
        var changed: Set<UInt64> = []
        /// Named by commands that were not executed.
        var named: Set<UInt64> = []
        var namesAll = false
    }

    private let hash: SipHash
    private var newer: [UInt64: Key] = [:]
    private var older: [UInt64: Key] = [:]
    private var rotatedAt: Instant
    /// The databases in which keys were registered.
    private var databases: [Int] = []
    /// By database, the last entries that flushed it, and that swapped it with another.
    private var flushedAt = [UInt64](repeating: 0, count: Keyspace.databaseCount)
    private var swappedAt = [UInt64](repeating: 0, count: Keyspace.databaseCount)
    /// The last proposed entry that may change any key.
    private var allNamedAt: UInt64 = 0
    /// Conditions from before this entry do not hold.
    private var validFrom: UInt64 = 0
    private var speculation: Speculation?
    /// The log entry that changes are attributed to: the one that is being applied, or was applied last.
    public var entry: UInt64

    /// - Parameter entry: the last one that is applied.
    public init(hash: SipHash, entry: UInt64, now: Instant) {
        self.hash = hash
        self.entry = entry
        rotatedAt = now
    }

    public var isEmpty: Bool { newer.isEmpty && older.isEmpty }

    private static func digest(_ name: UInt64, in database: Int) -> UInt64 {
        name &+ UInt64(database) &* 0x9e37_79b9_7f4a_7c15
    }

    private func update(_ digest: UInt64, _ body: (inout Key) -> Void) {
        if let at = newer.index(forKey: digest) {
            body(&newer.values[at])
        } else if let at = older.index(forKey: digest) {
            body(&older.values[at])
        }
    }

    private func isTracked(_ digest: UInt64) -> Bool {
        newer[digest] != nil || older[digest] != nil
    }

    // MARK: Watching

    /// Tracks a key in all entries behind `index`, which must not be proposed yet.
    public func register(_ key: Span<UInt8>, in database: Int, after index: UInt64, now: Instant) {
        if newer.count >= Self.generationKeys { rotate(now: now) }
        if !databases.contains(database) { databases.append(database) }
        let digest = Self.digest(hash.hash(key), in: database)
        guard newer[digest] == nil else { return }
        newer[digest] = older.removeValue(forKey: digest) ?? Key(changedAt: index)
    }

    /// Drops the keys that nobody has watched for long.
    public func expire(now: Instant) {
        if now - rotatedAt > Self.generationTime { rotate(now: now) }
    }

    private func rotate(now: Instant) {
        older = newer
        newer = [:]
        rotatedAt = now
    }

    /// Fails all conditions from before entry `index`.
    public func invalidate(before index: UInt64) { validFrom = index }

    /// Whether a key has changed since a mark, apart from expiry, for a command behind everything noted so far.
    ///
    /// - Parameter applied: the last entry that is completely applied. While an entry is suspended, this is the one
    ///   before `entry`, and the remaining commands may still change the key.
    public func verdict(on key: Span<UInt8>, since mark: WatchMark, applied: UInt64) -> Verdict {
        let digest = Self.digest(hash.hash(key), in: mark.database)
        guard let key = newer[digest] ?? older[digest],
            max(key.changedAt, validFrom, swappedAt[mark.database]) <= mark.index,
            flushedAt[mark.database] <= mark.index || !mark.anyKeyExists
        else { return .changed }
        guard speculation != nil else {
            return max(key.namedAt, allNamedAt) > applied ? .undecided : .unchanged
        }
        if speculation?.changed.contains(digest) == true { return .changed }
        let isNamed = speculation?.namesAll == true || speculation?.named.contains(digest) == true
        return isNamed ? .undecided : .unchanged
    }

    // MARK: Writes in flight

    /// Entry `index`, or the speculative batch, has a write that names this key. It counts for all databases,
    /// because commands such as MOVE write to two.
    public func notePossibleChange(of key: Span<UInt8>, in index: UInt64) {
        let name = hash.hash(key)
        for at in databases.indices {
            let digest = Self.digest(name, in: databases[at])
            if speculation == nil {
                update(digest) { $0.namedAt = index }
            } else if isTracked(digest) {
                speculation?.named.insert(digest)
            }
        }
    }

    /// Notes that entry `index`, or the speculative batch, has a write whose keys are unknown.
    public func notePossibleChangeOfAll(in index: UInt64) {
        if speculation == nil { allNamedAt = index } else { speculation?.namesAll = true }
    }

    /// From now on changes within a speculative execution count for the verdicts. All proposed writes must be applied.
    public func beginSpeculation() { speculation = Speculation() }

    /// The batch is rolled back, and proposed in entries up to `index`.
    public func endSpeculation(proposedUpTo index: UInt64) {
        guard let batch = speculation.take() else { return }
        for digest in batch.changed.union(batch.named) { update(digest) { $0.namedAt = index } }
        if batch.namesAll { allNamedAt = index }
    }

    // MARK: Changes

    /// - Parameter isSpeculative: the change will be rolled back.
    @inline(never)
    func noteChange(of key: Span<UInt8>, in database: Int, isSpeculative: Bool) {
        let digest = Self.digest(hash.hash(key), in: database)
        if !isSpeculative {
            let entry = entry
            update(digest) { $0.changedAt = max($0.changedAt, entry) }
        } else if isTracked(digest) {
            speculation?.changed.insert(digest)
        }
    }

    public func noteFlush(of database: Int, isSpeculative: Bool) {
        if isSpeculative { speculation?.namesAll = true } else { flushedAt[database] = entry }
    }

    public func noteSwap(of database: Int, isSpeculative: Bool) {
        if isSpeculative { speculation?.namesAll = true } else { swappedAt[database] = entry }
    }
}
