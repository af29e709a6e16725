internal import Bytes

/// The limits of replicas, each with its reason and what happens when it is reached. Those about applied entries
/// are part of the log's meaning: all replicas must have the same.
public enum ReplicationLimits {
    /// How long the clients of a node that has missed an offer are skipped, unless it sends news earlier. Each further attempt
    /// delays the waiters behind them by an election timeout.
    static let offerRetryInterval = Interval.seconds(2)
    /// How long a witness leads without a node with keys that takes its entries, before it lets another witness try.
    static let witnessTimeout = Interval.seconds(1)
    /// Bytes of short replies that the deduplication table keeps for one origin. Further ones overflow.
    public static let keptBytesPerOriginMax = 4 << 20
    /// The longest reply that counts as short. A longer one overflows, or is not kept (`ReplyRetention`). A client session keeps
    /// only short ones, and replies -ONCEDONE for the others.
    public static let keptReplyBytesMax = 64 << 10
    /// The bounds of an entry's allowance for the overflowing replies of all origins. Beyond the allowance the oldest are dropped,
    /// and a client whose node still asks for one gets -UNCERTAIN.
    static let overflowReplyBytes = (16 << 20)...(1 << 30)
    /// Bytes of replies after which an origin sends a `ReplyConfirmation`. An idle origin leaves no more with the replicas.
    public static let unconfirmedReplyBytesMax = 1 << 20
    /// Bytes of large commands in reassembly, all origins together; beyond it, the oldest is given
    /// up (-TRYAGAIN). A single larger command is refused by the node that its client is connected
    /// to (`NodeLimits.largeCommandBytes`).
    public static let partialCommandBytesMax = 1 << 30
    /// A large command is given up when it got no fragment for this much log time.
    public static let partialCommandIdleMilliseconds: Int64 = 60_000
    /// Input bytes that earn another `applyBytesPerTurn`: a turn may apply half as much as it
    /// receives.
    public static let applyInputStep = 48 << 10
    /// Bytes that a reply may take however much clients hold: nobody is disconnected for a small
    /// reply. The replies of one entry also share a `ReplyBudget`.
    public static let replyLimitMin = 1 << 20
    /// Committed entries that a replica may still have to apply while clients' reads are placed
    /// among writes. On a replica that lags more, reads wait for the writes before them instead.
    public static let placedReadLagMax: UInt64 = 256
    /// How long a committed entry may wait for its leader's apply. Beyond it, the leader commits no more until it has applied that entry.
    static let leaderApplyLagMax = Interval.milliseconds(50)
    /// Bytes of replies that are produced before they are delivered; the last reply may exceed it.
    /// The reads behind it are executed in the next turn.
    public static let replyBytesAtOnce = 8 << 20
    /// Due keys that one expiry entry may delete, so that it is applied quickly.
    public static let expirePerEntry = 200
    /// Bytes that an entry takes in the log besides its payload: headers, and its share of a
    /// sector.
    public static let entryLogOverhead = 320
    /// Reads of committed entries from the WAL that may fail in a row before the node stops.
    static let fetchAttemptsMax = 16
    /// Instructions of Lua that scripts may execute in one turn: a few milliseconds. Longer scripts span
    /// several turns, so that the node's other groups and its links keep running.
    public static let scriptInstructionsPerTurn = 300_000
    /// Instructions that a script may execute as a read. A longer one runs again through the log, where it can be killed.
    static let readScriptInstructionsMax = 50_000
    /// Bytes of replies to one `ReadStep`. The transactions whose replies do not fit take locks.
    static let readStepReplyBytesMax = 8 << 20
    /// A `WriteHistory` that no validation has used for this much log time is dropped.
    static let historyIdleMilliseconds: Int64 = 60_000
    /// Bytes of commands that may wait for scripts in one group. Beyond it, they wait at their origins.
    static let scriptQueueBytesMax = 4 << 20
    /// After so many bytes of entries a batch with scripts ends, and the rest forms the next one.
    static let batchBytesMax = 1 << 20
    /// Bytes of commands in one entry of a batch with scripts.
    static let batchEntryBytes = 16 << 10
    /// What a script has written goes ahead in fragments of 48 KiB if it is longer than this.
    static let recordBytesInEntry = 40 << 10
    static let recordFragmentBytes = 48 << 10
    /// Memory that buffers may keep while nothing is in them.
    static let idleBufferBytes = 16 * 1024
    /// Requests of all followers for the read index that may wait in one group. Beyond it the oldest are dropped,
    /// and the followers ask again.
    static let indexRequestsMax = 256
    /// Bytes of waiters that one entry names; the last one may exceed it. Those that it does not name are served by the next entry.
    static let waiterBytesMax = 16 << 10
    /// Bytes of a waiter's blocking command; a longer one is refused. One fits beside the 16 KiB of
    /// commands that an entry usually has, and otherwise goes into the next entry.
    public static let waiterCommandBytesMax = 33 << 10
    /// Bytes that a waiter takes in an entry besides its command, at most; one of them takes up to
    /// `RunHeader.encodedBytesMax`.
    static let waiterRunBytes = 40
    /// Bytes of commands and waiters in one entry. With its headers it still fits into a record.
    static let entryBytesMax = 58 << 10
    /// Bytes that cross-group transactions keep in one group until they end. Beyond it, they try again. One that needs
    /// more than half of it gets an error.
    static let preparedBytesMax = 512 << 20
    /// Elements and pieces of 64 bytes in a value that a script's coordinator gets a copy of. It must ask about larger ones.
    static let copiedEffortMax = 64
    /// Replaces `copiedEffortMax` for a key that the transaction has used many times.
    static let largeCopyEffortMax = 64 << 10
    /// Commands that wait for locks in one group, and their bytes. That is two of the deepest pipelines. Beyond it, their
    /// origins send everything again until there is space.
    static let lockQueueCommandsMax = 8192
    static let lockQueueBytesMax = 8 << 20
    /// Returned commands of one origin that a group remembers, the newest ones.
    static let returnedCommandsMax = 16384
}
