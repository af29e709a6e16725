public import Bytes
internal import NodeCore
public import Raft
internal import Replication
public import Snapshot

/// A snapshot's file in the data directory.
public struct StoredSnapshot {
    public let id: SnapshotID
    public let fileBytes: Int
    /// Its size before compression.
    let rawBytes: Int

    public init(_ summary: SnapshotSummary) {
        id = summary.id
        fileBytes = summary.fileBytes
        rawBytes = summary.rawBytes
    }
}

/// What `Snapshotter` knows of one group. Only the board changes it.
public struct GroupSnapshots {
    /// The durable snapshots, newest first.
    public internal(set) var durable: [StoredSnapshot] = []
    /// Durable snapshots that the system failed to read. This process does not use them. The next
    /// one finds their files and tries again.
    var unread: [SnapshotID] = []
    /// The last log index that the newest durable snapshot covers; 0 if there is none.
    public var newestIndex: LogIndex { durable.first?.id.index ?? 0 }
    /// The newest durable snapshot is inherited from the cluster from which `skein recover` rebuilt this one. It is not
    /// sent to peers: they never belonged to the old cluster, and would treat the file as foreign at their next start.
    public var isInherited = false
    /// The index after which the log was truncated, until the truncation is written to the WAL. A durable snapshot
    /// covered the log up to here at the time, though it may have been discarded since.
    var cutIndex: LogIndex = 0
    /// A snapshot is wanted as soon as this replica has the permit.
    public internal(set) var isWanted = false
    /// See `Snapshotter.wantSoon`.
    var awaitedUntil = Instant(nanoseconds: .min)
    /// The state at a backup's mark, while it waits for its permit to be written.
    public var frozen: SnapshotInProgress?
    /// The snapshot at the backup's mark, and its file size once it is durable. Nil if there will be none.
    public internal(set) var marked: (id: SnapshotID, fileBytes: Int?)?
    /// After a failure, no attempt is made before this moment.
    public internal(set) var retryAt = Instant(nanoseconds: .min)
    /// The size of the keys at that failure. Once half of them are gone, the next attempt need not wait.
    var failedBytes = 0
    /// When this replica last asked the leader for its permit; nil if it has not asked.
    var askedAt: Instant?
    /// When the leader granted or last renewed this replica's permit; nil if it has none.
    var grantedAt: Instant?
    /// On the leader: the replica that has the permit, and when that was granted or last renewed.
    public var holder: (node: NodeID, since: Instant)?
    /// On the leader: no new permit is granted before this time, because a split or merge is waiting.
    var withheldUntil = Instant(nanoseconds: .min)
    /// `Applier.slowTime` of the entries that snapshots have covered since the log was last truncated.
    var slowTimeInLog = Interval(nanoseconds: 0)
    /// On a follower: the snapshot being received.
    var receiving: Receiving?
    /// On the leader and its delegates: the transfers to followers.
    var sending: [Sending] = []
    /// The snapshot that is becoming the replica's state.
    public var loading: SnapshotLoad?
    /// On a witness: the earliest time to ask the leader whether it may truncate its log.
    var askToCutAt = Instant(nanoseconds: .min)
    /// On a witness: its log has grown beyond half of `wal-max-size` for a member with keys, which has not caught up since.
    /// The witness may have had to drop the entries that the member needs. Nil until a leader has replied to this process.
    public internal(set) var isLogFilling: Bool?
    /// On a witness: the last term in which it led a node that needed a snapshot.
    var refusedIn: Term = 0

    /// Whether a snapshot is wanted, or is being written by a replica, transferred or loaded.
    var isInUse: Bool {
        isWanted || holder != nil || receiving != nil || !sending.isEmpty || loading != nil
    }

    struct Receiving {
        let id: SnapshotID
        var from: NodeID
        var leaderTerm: Term
        let fileBytes: Int
        /// The bytes handed to the host so far, without gaps.
        var have = 0
        /// The number of pieces that the host has not reported on yet.
        var inProgress = 0
        /// The sender is not the leader, but its delegate.
        var isDelegated = false
    }

    struct Sending {
        let peer: NodeID
        let leaderTerm: Term
        let id: SnapshotID
        let fileBytes: Int
        /// File offsets: how far the host was asked to read, and how far the follower has the file.
        var asked = 0
        var acknowledged = 0
        /// How far the pieces were read and handed to the link.
        var sent = 0
        /// Nil for a near follower, which gets a fixed window.
        var window: TransferWindow?
        /// The follower has said where to begin. Until then only the first piece is read.
        var hasReplied = false
        /// When the follower last sent progress.
        var heardAt: Instant
        /// For a witness: the file was built in memory, and has already been sent.
        var isOutline = false
        /// The pieces after the first are charged to the node's `MoveBudget`.
        var isThrottled = false
        /// On the leader: another replica sends its own file, and this one is not read.
        var delegation: Delegation?
        /// On a delegate: for whom it sends, and until when unless the request is renewed.
        var lease: (leader: NodeID, until: Instant)?

        /// Whether the file takes more disk space than the WAL's fixed limit.
        func isLarge(_ context: borrowing NodeContext) -> Bool { fileBytes > context.walBytesMax }
    }

    public func holds(_ id: SnapshotID) -> Bool { durable.contains { $0.id == id } }
    /// The disk space that transfers take beside the newest snapshot: an incoming file, and older ones that are being sent.
    var transferBytes: Int {
        durable.dropFirst().reduce(receiving?.fileBytes ?? 0) {
            $0 + (isSending($1.id) ? $1.fileBytes : 0)
        }
    }
    func isSending(_ id: SnapshotID) -> Bool { sending.contains { $0.id == id } }

    func checkInvariants(of group: GroupID) {
        for at in durable.indices {
            let id = durable[at].id
            invariant(id.group == group, "\(group) has a snapshot of \(id.group)")
            invariant(at == 0 || durable[at - 1].id > id, "snapshots of \(group) are out of order")
            invariant(!unread.contains(id), "snapshot \(id) is readable and unreadable")
        }
        invariant(isWanted || frozen == nil, "\(group) keeps a state that is never written")
        invariant(
            isWanted || grantedAt == nil, "\(group) has a permit to write an unwanted snapshot")
        invariant(isWanted || askedAt == nil, "\(group) asks for a permit that it does not need")
        invariant(loading.map { $0.id.group == group } ?? true, "\(group) loads another's state")
        if let receiving {
            invariant(receiving.id.group == group, "\(group) receives another's state")
            invariant(
                0...receiving.fileBytes ~= receiving.have && receiving.inProgress >= 0,
                "more of snapshot \(receiving.id) has arrived than there is")
        }
        for transfer in sending {
            invariant(transfer.id.group == group, "\(group) sends another's state")
            invariant(
                sending.count { $0.peer == transfer.peer } == 1,
                "\(transfer.peer) is sent two snapshots of \(group)")
            invariant(
                0 <= transfer.acknowledged && transfer.acknowledged <= transfer.sent
                    && transfer.sent <= transfer.asked
                    && transfer.asked <= transfer.fileBytes,
                "\(transfer.peer) has more of snapshot \(transfer.id) than was read")
        }
    }
}

/// The snapshot being written. A class, because it lives for many turns and must not be copied.
public final class SnapshotInProgress {
    let header: SnapshotHeader
    let startedAt: Instant
    var image: StateImage
    /// Output of the image that is not part of a chunk yet.
    var stream = ByteBuffer()
    /// The image is complete and the host was told to finish the file.
    public private(set) var isFinished = false
    /// The number of chunks given to the host, and how many of them it has written.
    private(set) var given = 0
    public private(set) var written = 0
    /// When `Snapshotter.diskWait` first found the host busy with it, and without progress since.
    var waitingSince: Instant?
    /// The image waits for a cold value.
    var awaitsValue = false
    var pace: SnapshotPace
    /// The group is large, and applies nothing until the image is complete.
    var pausesLong = false

    init(_ header: SnapshotHeader, image: consuming StateImage, dataBytes: Int, now: Instant) {
        pace = SnapshotPace(dataBytes: dataBytes)
        self.header = header
        self.image = image
        startedAt = now
    }

    var id: SnapshotID { header.id }
    public var group: GroupID { id.group }

    /// Whether the host can take more chunks.
    var hasCapacity: Bool { !isFinished && given - written < SnapshotLimits.chunksAheadMax }

    /// Allocates the rest of the current chunk, and returns its size. A slice that ends there reaches the host without a copy.
    func reserveRestOfChunk() -> Int {
        let rest = SnapshotLimits.chunkBytes - stream.count
        // A slice exceeds its budget by up to one element.
        stream.reserve(rest + 8192)
        return rest
    }

    /// Takes the next chunk for the host.
    func takeChunk(_ count: Int) -> SharedBytes {
        invariant(!isFinished, "a chunk after the last one")
        invariant(1...SnapshotLimits.chunkBytes ~= count, "a chunk of \(count) bytes")
        given += 1
        return SharedBytes(stream.takeOut(0..<count))
    }

    func finish() {
        invariant(stream.isEmpty, "a snapshot is finished without its end")
        invariant(given > 0, "a snapshot of nothing is finished")
        isFinished = true
    }

    func wrote(_ chunks: Int) { written = max(written, chunks) }
}

/// A snapshot that is being loaded into its replica.
public final class SnapshotLoad {
    /// The next chunk is not requested yet, because spilling lags.
    var isHeld = false
    private static let tellInterval = Interval.seconds(1)

    let id: SnapshotID
    /// The node is starting: clients get -LOADING until it is done.
    let isAtStart: Bool
    let startedAt: Instant
    private(set) var loadedBytes = 0
    private(set) var remainingBytes: Int
    /// The transfer that brought it, if its sender is told `installed` only after the load.
    var unconfirmed: GroupSnapshots.Receiving?
    private var toldAt: Instant

    init(_ stored: StoredSnapshot, isAtStart: Bool, now: Instant) {
        id = stored.id
        remainingBytes = stored.rawBytes
        self.isAtStart = isAtStart
        startedAt = now
        toldAt = now
    }

    func loaded(_ bytes: Int) {
        loadedBytes += bytes
        remainingBytes -= bytes
    }

    /// Whether to tell the sender now that the load continues.
    func mustTell(now: Instant) -> Bool {
        guard now - toldAt >= Self.tellInterval else { return false }
        toldAt = now
        return true
    }
}
