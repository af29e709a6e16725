internal import Bytes

/// Sizes that file formats and peers depend on.
public enum Limits {
    /// The longest record (header and payload), chosen so that one always fits an append frame of
    /// at most 64 KiB. Larger commands are split into fragments. The decoder refuses a longer
    /// record; proposing one is a programming error.
    public static let recordBytesMax = 60 * 1024

    /// The longest payload of one entry.
    public static let payloadBytesMax = recordBytesMax - EntryRecord.headerBytes

    /// Bytes of records in flight to one follower; at the limit the leader waits for
    /// acknowledgements.
    public static let inflightBytesMax = 4 << 20

    /// Bytes of records that wait for their commit; at the limit proposals are refused as
    /// overloaded.
    public static let uncommittedBytesMax = 64 << 20

    /// Read rounds that may await their confirmation. With two, a new read need not wait out an old round.
    static let roundsInFlightMax: UInt64 = 2

    /// How long a leader waits for the followers that it has chosen for read rounds, before it asks all.
    static let roundFallbackDelay = Interval.milliseconds(2)

    /// Bytes of one chunk of the log in memory, which is also how much eviction frees at a time.
    public static let logChunkBytes = 256 << 10

    /// Number of appends in flight to one follower. The byte window (`inflightBytesMax`) is the
    /// limit that matters; this one only bounds the memory for tracking them. At the limit the
    /// leader waits for acknowledgements.
    public static let inflightMessagesMax = 256

    /// A distant follower gets `inflightMessagesMax` more appends for each such part of its round
    /// trip, so that a write need not wait for the acknowledgements of earlier ones.
    static let windowStepMilliseconds: Int64 = 5
    /// The greatest multiple of `inflightMessagesMax`, reached at a round trip of 315 ms.
    static let windowScaleMax = 64

    /// No cluster ever reaches this term, so a message with a higher one is damaged. Keeps
    /// arithmetic on terms from overflowing.
    public static let termMax: Term = 1 << 62

    /// Voters of one group; there may be twice as many while a change is in progress. Kept small because
    /// quorum arithmetic walks arrays. A change that would exceed it is refused.
    public static let votersMax = 15

    /// The maximum number of voters and learners of one group together.
    public static let membersMax = 64

    /// Records are read back from the log on disk in pieces of at most this many bytes per
    /// follower, so that a lagging follower does not refill the memory that was just evicted.
    public static let fetchBytesMax = 4 * recordBytesMax
}
