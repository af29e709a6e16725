/// The settings on which the effect of a command depends: the limits of compact encodings, with Redis's directive names
/// and defaults (7.0), how keys expire, and which importer may write.
///
/// They shape replicated state, so they change only through configuration entries in the log, never
/// on one node. A lower limit affects a value when it is next written, as in Redis. A value never
/// returns to a compact encoding.
public struct EncodingLimits: Sendable, Equatable {
    /// `hash-max-listpack-entries`: fields of a hash.
    public var hashMaxListpackEntries = 512
    /// `hash-max-listpack-value`: bytes of a field or value.
    public var hashMaxListpackValue = 64
    /// `set-max-intset-entries`: members of a set of integers.
    public var setMaxIntsetEntries = 512
    /// `zset-max-listpack-entries`: members of a sorted set.
    public var zsetMaxListpackEntries = 128
    /// `zset-max-listpack-value`: bytes of a member.
    public var zsetMaxListpackValue = 64
    /// `stream-node-max-bytes` and `stream-node-max-entries`: of a block of a stream.
    public var streamNodeMaxBytes = 4096
    public var streamNodeMaxEntries = 100
    /// `stream-idmp-duration` and `stream-idmp-maxsize`: for new streams.
    public var idempotenceWindow = IdempotenceWindow()
    /// `hll-sparse-max-bytes`.
    public var hllSparseMaxBytes = 3000
    public var expiry = ExpiryMode.active
    /// The import whose writes are accepted; 0 if there never was one. It never falls.
    public var importID: UInt32 = 0
    /// The cluster version, as far as the group's log has recorded it; 0 below `firstLoggedVersion`. A logged command whose effect
    /// or reply differs between versions must look at this, so that all replicas switch at the same entry.
    public var clusterVersion: UInt32 = 0

    /// Older programs do not know `clusterVersion`.
    public static let firstLoggedVersion: UInt32 = 7

    public init() {}
}

/// What happens to keys and fields whose time has come.
public enum ExpiryMode: Int, Sendable {
    /// They are dead, and the leader logs their removal.
    case active
    /// They are dead, but stay until a write finds them: `active-expire no`.
    case lazy
    /// They live on, though readers do not see them: `import-mode yes`. The source of an import may still extend their lives, and deletes them itself.
    case suspended
}
