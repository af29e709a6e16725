public import Bytes

/// All limits of the engine, each with its reason and what happens when it is reached.
public enum EngineLimits {
    /// The longest time for which turns skip the parts that seem to have no work.
    public static let fullTurnInterval = Interval.milliseconds(100)
    /// Bytes of commands in one entry that peers must accept. With the headers of the record and
    /// the payload, the entry stays under the 60 KiB of a record and so fits into one frame.
    public static let batchBytesMax = 48 * 1024
    /// Bytes of commands in one entry that this node proposes, unless a single command is longer. An
    /// entry is applied in one turn, so it should be small. A full entry is proposed, and the next
    /// one begins.
    public static let batchBytes = 16 * 1024
    /// Bytes of commands that may wait for the WAL write in progress; when there are more, they are
    /// proposed at once.
    static let batchingBytesMax = 24 * 1024
    /// How long these commands wait at most: this node's disk may be full or stall while the other
    /// members' disks work.
    public static let batchingDelayMax = Interval.milliseconds(50)
    /// Bytes of the keys that a client watches; beyond it, WATCH is refused.
    public static let watchedBytesMax = 256 * 1024
    /// A command with more argument bytes is sent in fragments.
    public static let inlineCommandBytesMax = 32 * 1024
    /// Bytes of a blocking command's arguments; a longer one is refused. The arguments must fit in the entry that
    /// serves it.
    public static let blockingCommandBytesMax = 32 * 1024
    /// The longest timeout of a blocking command, in milliseconds (seventy years). Longer timeouts are clamped, because
    /// they would overflow the clock.
    public static let blockingTimeMax: Int64 = 1 << 41
    /// The first and the longest pause before WAIT asks again how many replicas have the client's writes.
    public static let replicaPauseMin = Interval.milliseconds(1)
    public static let replicaPauseMax = Interval.milliseconds(500)
    /// Names that SKEIN.RANGE asks the groups for at a time. Reading this many takes about a millisecond, during which
    /// a group's leader does nothing else.
    public static let namesAtOnce = 1000
    /// Bytes of one fragment of a large command.
    public static let fragmentBytesMax = 48 * 1024
    /// Bytes of one large command's fragments in flight (proposed, not applied); the rest waits at
    /// the origin.
    public static let fragmentWindowBytes = 2 << 20
    /// Bytes of one origin's in-flight commands for one group: half a second's worth at a hundred thousand small
    /// transactions per second. Beyond it, the node applies backpressure by not reading from the sessions.
    static let queueBytesMax = 32 << 20
    /// The most input that is still executed after its connection has broken. Redis reads as much at a time.
    public static let abandonedInputBytesMax = 16 << 10
    /// How often sessions that wait for space in a queue try again.
    public static let blockedRetryInterval = Interval.milliseconds(50)
    /// Bytes of completed commands that a queue keeps because an older one has no reply yet. Beyond
    /// it, the older command leaves the queue and waits beside it (`HeldCommands`).
    public static let overtakenBytesMax = 64 << 10
    /// In-flight commands per session; beyond it, further commands wait.
    static let sessionInFlightMax = 4096
    /// The initial in-flight limit for a session whose commands go to several groups: see `ReplyOrder.window`.
    public static let inFlightAcrossGroupsMin = 128
    /// Commands that are examined to decide whether a pipeline is worth a `PipelineBatch`.
    public static let pipelineLookahead = 32
    /// Commands and bytes of arguments in one such batch; further commands wait for the next. Its keys stay locked for
    /// three rounds, so it must not take long. It has at most `inFlightAcrossGroupsMin` reads, whose replies may be large.
    public static let pipelineBatchCommands = 1024
    public static let pipelineBatchBytes = 256 << 10
    /// How long a node must have been without a quorum before it sends its clients elsewhere. It is several times as
    /// long as an election.
    public static let isolationTime = Interval.seconds(2)
    /// The window grows beyond that minimum as long as its replies are expected to total fewer bytes than this.
    public static let earlyReplyBytes = 1 << 20
    /// Bytes of entries applied in one turn, all groups together; at least one entry. The rest
    /// waits for the next turn. The most expensive small commands (new hashes of ten fields,
    /// members of a large sorted set) then take 1 to 2 ms, plus as long again for the commands that
    /// arrive in the turn.
    public static let applyBytesPerTurn = 24 << 10
    /// Bytes of committed entries from the WAL that are applied in one turn.
    static let applyReadBytesMax = 128 << 10
    /// So many times that is read at once, by all groups together.
    public static let applyTurnsPerRead = 16
    /// Bytes of buffered input of a session that cannot continue; beyond it, its socket is not
    /// read.
    public static let heldInputBytesMax = 1 << 20
    /// The connections of the etcd front end, which do not count towards `maxclients`. It limits itself to fewer.
    public static let frontEndConnectionsMax = 5100
    /// A reply of a tenant group may always have this many bytes: the largest pair that an import may bring, twice.
    public static let tenantReplyBytes = 33 << 20
    /// The input of a client that has not authenticated, beyond which its socket is not read while it waits. Its unsent
    /// output, beyond which it is closed.
    public static let unauthenticatedBytesMax = 16 << 10
    /// What all such clients hold together. Beyond it, one that holds more than authentication needs is closed.
    public static let unauthenticatedTotalBytesMax = 8 << 20
    public static let loginBytes = 1 << 10
    /// The longest ACL SETUSER. The audit log records it whole, so that padding cannot hide a rule.
    public static let accessCommandBytesMax = 64 << 10
    /// How long a change of the settings waits for reachable nodes to confirm it, and a node that has started waits for a
    /// majority to compare its settings with.
    public static let settingsTime = Interval.seconds(1)
    /// How long a majority can keep confirming a node's users without a leader of the system group. It covers trying several
    /// relays to the leader.
    public static let leaderlessTime = Interval.seconds(30)
    /// The longest time for which a node that has started trusts the users from its disk. It covers several elections.
    public static let unconfirmedUsersTime = Interval.seconds(5)
    /// Unsent output of a session; beyond it, its commands wait as long as the client keeps
    /// reading. Otherwise a pipeline of large reads could fill the node's memory.
    public static let heldOutputBytesMax = 1 << 20
    /// A client that has read nothing for this long while its commands waited may have to send its
    /// whole pipeline before it reads. So its commands continue, and it may have `heldOutputGrowth`
    /// times as much unsent output.
    public static let heldOutputTime = Interval.milliseconds(100)
    public static let heldOutputGrowth = 8
    /// Replies of at least this size are moved, not copied.
    public static let movedReplyBytes = 256 << 10
    /// Commands in flight of one session that are never refused for overload. Only deeper pipelines
    /// are.
    public static let shallowPipeline = 16
    /// Bytes of reads that wait at the leader, all origins together; beyond it, forwarded reads are
    /// refused.
    public static let readBacklogBytesMax = 32 << 20
    /// Bytes of replies to peers' reads that wait to be sent; the last reply may exceed it. Beyond
    /// it, reads wait in the backlog. Never more than an eighth of what clients may hold.
    static let forwardedReplyBytesMax = 64 << 20
    /// Dropped keys freed per turn, which takes well under a millisecond.
    public static let reclaimPerTurn = 500
    /// Bytes of a snapshot's image made per turn, which takes a fraction of a millisecond.
    public static let snapshotBytesPerTurn = 64 * 1024
    /// Bytes of the image per byte that the group logged in the meantime, if that is more. With
    /// two, the log written during one snapshot stays at half of the data's size, as long as the
    /// disk keeps up.
    public static let snapshotBytesPerLogged = 2
    /// The most bytes of an image in one turn: less than a millisecond, next to commands of as many
    /// bytes.
    public static let snapshotBytesPerTurnMax = 512 * 1024
    /// Bytes of a snapshot in flight to one near follower. For distant ones, see `TransferWindow`.
    public static let snapshotWindowBytes = 1 << 20
    /// How long to wait for a link to a node: before this node dials a lower id itself, and before it changes a group's
    /// members without a node that was just added.
    public static let linkTimeout = Interval.seconds(3)
    /// How often the cluster's actual state is reconciled with the map while they differ.
    public static let reconcileInterval = Interval.milliseconds(100)
    /// How often a node checks its peers' clocks and their fitness to lead.
    public static let peerWatchInterval = Interval.seconds(1)
    /// How often a node without a cluster clock looks for one.
    public static let clockSearchInterval = Interval.milliseconds(50)
    /// How long after its start a node waits for members whose clocks could tell which one is
    /// right.
    public static let clockTimeout = Interval.seconds(5)
    /// If the host calls the engine this long after its deadline, the process was suspended or starved of CPU.
    public static let standstill = Interval.seconds(2)
    /// How long a preferred member must have been healthy, and this node have led, before it
    /// transfers leadership.
    public static let calmTime = Interval.seconds(10)
    /// The upper bound for `calmTime`, which doubles with each transfer in case the leadership does not stick.
    public static let calmTimeMax = Interval.seconds(600)
    /// Entries that a preferred member may lack when leadership is transferred; the transfer waits
    /// for them.
    public static let transferLagMax: UInt64 = 64
    /// Bytes of one session's input executed before other sessions get their turn.
    public static let sessionBytesPerTurn = 256 * 1024
    /// Memory that an idle session's buffers may keep.
    public static let idleBufferBytes = 16 * 1024
    /// Bytes of messages delivered to this node's subscribers in one turn; beyond it, its
    /// publishers continue in the next one.
    public static let pushedBytesPerTurn = 8 << 20
    /// Bytes of messages that a peer has not acknowledged yet; beyond it, publishers wait.
    public static let publishedBacklogBytes = 4 << 20
    /// The backlog limit for publishers that cannot wait: scripts, and all publishers while the
    /// peer is unresponsive. Beyond it, not counting the messages of one turn, messages for that
    /// peer are dropped.
    public static let publishedBacklogBytesMax = 32 << 20
    /// Bytes of published messages that a node receives before it acknowledges them.
    public static let takenNoticeBytes = 256 << 10
    /// The most pushes that a list may have held and still keep its allocation when it is cleared.
    public static let idlePushes = 1 << 17
    /// How long a message, or the reply to SUBSCRIBE, waits for a peer that is alive and does not
    /// keep up.
    public static let publishedTimeout = Interval.seconds(1)
    /// Bytes of subscriptions buffered at a time while they are sent over a new link.
    public static let toldTopicBytes = 256 << 10
    /// How long to wait before asking a peer for its subscriptions again.
    public static let askAgainInterval = Interval.milliseconds(300)
    /// How often to check the liveness of a peer that a client is waiting for, and to send it more subscriptions.
    public static let pubSubInterval = Interval.milliseconds(10)
    /// Pending connections on the cluster port, which have sent no hello yet; beyond it, new ones
    /// are closed.
    public static let pendingConnectionsMax = 64
    /// How long a connection on the cluster port may take to send its hello.
    public static let helloTime = Interval.seconds(5)
    /// How long a connection is kept to a node that wants to join, or to a member that may add this
    /// node to its cluster.
    public static let applicantTime = Interval.seconds(60)
    /// Nodes that SKEIN.MEET may try to reach at a time; one more is refused.
    public static let pendingJoinsMax = 16
    /// How long this node tries to reach a node that SKEIN.MEET named.
    public static let joinTimeout = Interval.seconds(60)

    /// Memory is returned to the system once the keyspace has shrunk by this many bytes.
    public static let releaseBytes = 64 << 20
    /// For this long a value store without space only slows writes down. Then the node reports its disk as low.
    public static let storeFullTime = Interval.seconds(1)
    /// How long a stale read waits for its cold values before it loads the rest itself.
    public static let staleLoadTime = Interval.milliseconds(500)
    /// The minimum number of freed bytes that justifies a defragmentation.
    public static let defragmentBytes = 16 << 20
    /// Heap blocks that a defragmentation looks at per turn, which takes well under a millisecond.
    static let defragmentStepsPerTurn = 1000
    /// Bytes of a command or transaction that runs scripts: the longest script, plus all that it may write. The leader
    /// copies it in one piece. A longer one is refused.
    public static let scriptCommandBytes = 40 << 20
    /// Bytes of a SCRIPT LOAD or the like that goes to several groups, none of which keeps more. A longer one is
    /// refused.
    public static let loadedCodeBytesMax = 64 << 20
    /// Moves of replicas, and of leaders, that are planned ahead. Each one scans the whole cluster map.
    public static let plannedMovesMax = 64

    /// Connections that have sent SYNC or PSYNC. Each scans all keys, and keeps the names of changed ones. More are refused.
    public static let exportsMax = 8
}
