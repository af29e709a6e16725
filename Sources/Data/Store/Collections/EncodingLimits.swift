/// The limits up to which small collections stay compact, with Redis's directive names and defaults
/// (7.0).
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

    public init() {}
}
