internal import Access
internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Scripting

/// What a leader collects for its next entries, and which of its own entries are in flight.
struct Proposals: ~Copyable {
    /// Runs of commands that arrived in this turn.
    var runs = ByteBuffer()
    /// Some of them run scripts, or have undecided conditions of WATCH. They must wait until everything proposed
    /// is applied.
    var hasScripts = false
    /// The commands that are being tried out, while a script among them spans several turns.
    var batch: ScriptBatch? { didSet { hasBatch = batch != nil } }
    /// Every turn and every read asks this, and comparing so large an optional with nil takes a call.
    private(set) var hasBatch = false
    /// When the script in progress first had to wait for another turn, and its last turn.
    var scriptStartedAt: Instant?
    var scriptSeenAt = Instant(nanoseconds: 0)
    /// What scripts gave to redis.log in this turn.
    var logLines: [ScriptLogLine] = []
    /// The script in progress is a function.
    var runsFunction = false
    /// An image was given up while a script ran, and ends with it.
    var abandonsImage = false
    /// The keyspace events that were recorded before a speculative execution began.
    var events: KeyspaceEvents?
    /// The reply to the script that was killed meanwhile.
    var killedReply: String?
    /// What scripts may still execute as reads in this turn. Beyond it, they go through the log.
    var readInstructions = ReplicationLimits.scriptInstructionsPerTurn
    /// Reused by these scripts.
    var readEffects = ScriptEffects()
    var readReply = ReplyWriter()
    /// This node's ACL users, for the scripts that it runs as leader.
    var users = UserTable.initial
    /// Why nothing may grow now, for scripts.
    var refusal: GrowthRefusal?
    /// How many records were too long for an entry.
    var longRecords: UInt64 = 0
    /// The last entry that may change keys.
    var lastChange: LogIndex = 0
    /// The latest time in a proposed entry.
    var newestTime: Int64 = 0
    /// When the oldest of these commands was queued, if this node is its origin.
    var queuedAt: Instant?
    /// The core refused an entry in this turn, so no later one may overtake it.
    var isRefusing = false
    /// The origins are still to be told.
    var mustTellRefusal = false
    /// Reused for the payload of an entry while it is proposed.
    var payload = ByteBuffer()
    /// The log time of the newest time entry that this leader has proposed.
    var time: Int64 = 0
    /// The last expiry entry; in the system group, the last entry that changes the date. The next one waits until it
    /// is applied.
    var expiryIndex: LogIndex = 0
    /// The last configuration entry. The next one waits until it is applied.
    var configurationIndex: LogIndex = 0
    /// The last entry that splits the group, likewise.
    var splitIndex: LogIndex = 0
    var evictions = Evictions()
    /// Commands of the lock queue that are on their way into the log again, with their `triedAt` of then.
    var retried: [LockQueue.CommandID: LogIndex] = [:]

    /// Leadership was gained or lost: entries of before may never be committed.
    mutating func forgetLeadership() {
        time = 0
        expiryIndex = 0
        configurationIndex = 0
        splitIndex = 0
        retried = [:]
        evictions = Evictions()
        lastChange = 0
        newestTime = 0
    }

    func checkInvariants(isLeader: Bool) {
        invariant(
            isLeader
                || (time == 0 && expiryIndex == 0 && configurationIndex == 0 && splitIndex == 0),
            "a follower waits for entries that it proposed as leader")
        invariant(
            (queuedAt != nil) == !runs.isEmpty, "commands wait to be proposed since no time")
        invariant(isLeader || batch == nil, "a follower runs scripts")
        invariant(!hasScripts || !runs.isEmpty, "scripts wait, and no commands")
        invariant(!mustTellRefusal, "commands were refused, and their origins not told")
    }
}
