public import Bytes
internal import RESP

/// The last log entry that may have written each key. A leader keeps one while it validates cross-group reads.
///
/// It errs only towards "written". Keys share a fixed number of buckets, and a write counts for all keys that it names,
/// in any database, whether or not it changes them. Unlike the `WatchedKeyTable`, it therefore needs no registration before
/// the read, and covers changes that have no keyspace event, such as those of a consumer group.
public final class WriteHistory {
    /// 64 KiB. With 100 writes between a read and its validation, one key in 80 conflicts needlessly.
    private static let bucketCount = 8192

    private let hash: SipHash
    private var lastWrites = [UInt64](repeating: 0, count: bucketCount)
    /// The latest of them, which often saves a cache miss.
    private var lastWrite: UInt64 = 0
    /// Any key may have been written in this entry.
    private var allWrittenAt: UInt64
    /// The log entry that is being applied, or was applied last.
    public var entry: UInt64
    /// When a validation last needed it, in milliseconds of log time.
    public var usedAt: Int64 = 0

    /// - Parameter entry: the last one that is applied. Nothing is known of it, or of earlier ones.
    public init(hash: SipHash, entry: UInt64) {
        self.hash = hash
        self.entry = entry
        allWrittenAt = entry
    }

    /// Whether no entry after `index` has written the key with this digest.
    public func isUnwritten(_ digest: UInt64, since index: UInt64) -> Bool {
        lastWrite <= index || lastWrites[Self.bucket(of: digest)] <= index
    }

    /// Whether all writes after `index` were to keys that they named.
    public func isComplete(since index: UInt64) -> Bool { allWrittenAt <= index }

    /// The current entry flushes, splits or changes scripts.
    public func noteWriteOfAll() { allWrittenAt = entry }

    @inline(never)
    func note(_ spec: CommandSpec, _ request: Request) {
        guard case .keyed = spec.scope else { return noteWriteOfAll() }
        spec.keys.forEachKey(of: request) { note(request[$0]) }
    }

    func note(_ key: Span<UInt8>) {
        lastWrite = entry
        lastWrites[Self.bucket(of: hash.hash(key))] = entry
    }

    private static func bucket(of digest: UInt64) -> Int { Int(digest % UInt64(bucketCount)) }
}
