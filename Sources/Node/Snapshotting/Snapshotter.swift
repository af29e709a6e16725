public import Bytes
public import NodeCore
public import Raft
public import Snapshot

/// All snapshot work on a node, and what it asks of the host's snapshot thread. A node writes one
/// snapshot at a time, however many groups it has.
public struct Snapshotter: ~Copyable {
    public private(set) var groups = GroupTable<GroupSnapshots>()
    /// The snapshots that the directory held at the start, newest first.
    public private(set) var listed: [SnapshotSummary]
    /// The snapshot being written.
    public private(set) var taking: SnapshotInProgress?
    public var exports = SnapshotExports()
    public var unsaved = UnsavedGroups()
    /// What the archive has, and how far it is behind; nil without an archive.
    public var archive: (progress: ArchiveProgress, lag: Interval)?
    var moveBudget = MoveBudget()
    public var replays = Replays()
    /// As of the last check.
    var growth = LogGrowth()
    var diskPressure = DiskForecast.Pressure.none
    /// Whether the disk is exhausted by entries that are not applied yet, which no snapshot can replace.
    var isBacklogFillingDisk = false
    /// Since when the disk is exhausted by the files and logs of merged groups, which go only when the merge ends.
    var pinnedByMergeSince: Instant?
    /// What the WAL has grown by since the last check.
    var uncheckedBytes = 0
    /// `growth.bytes`, or 0 while the disk is short of space.
    public internal(set) var growthBytes = 0
    /// Commands for the host's snapshot thread, in order.
    private var commands: [SnapshotCommand] = []
    /// Replicas that are still loading their snapshot after the start.
    private var loadsAtStart = 0
    /// When to check the groups again.
    public private(set) var checkAt = Instant(nanoseconds: .min)
    /// The groups whose snapshot could not begin at the last check, because an entry was partly applied or a script was running.
    /// Under heavy load the next one follows after a single turn, which the periodic check would rarely meet.
    private(set) var deferred: [GroupID] = []
    /// When the last snapshot became durable, in seconds since 1970. Reported by INFO and LASTSAVE.
    public private(set) var lastSaved: Int64
    public private(set) var hasFailed = false
    public private(set) var lastDuration = Interval(nanoseconds: 0)
    /// The numbers of snapshots written, received and sent since the start.
    public private(set) var writtenCount = 0
    public private(set) var receivedCount = 0
    public private(set) var sentCount = 0
    /// The number of snapshots that delegates have sent for this node since the start.
    public private(set) var delegatedCount = 0

    /// How often the groups are checked.
    private static let checkInterval = Interval.milliseconds(100)
    /// How long followers wait for a snapshot that is only an optimization, and the cooldown before they wait again.
    private static let awaitTime = Interval.seconds(10)
    private static let awaitPause = Interval.seconds(30)
    private let addressOnly = AddressOnly()

    public init(listed: [SnapshotSummary], now: ClockReading) {
        self.listed = listed
        // As in Redis, a start counts as a save.
        lastSaved = now.wall / 1000
    }

    /// What the archive has, while the log is kept for it: see `truncationLimit`.
    public var awaitedArchive: ArchiveProgress? {
        archive.flatMap { $0.lag < ArchiveLag.warningThreshold ? $0.progress : nil }
    }

    /// Whether a snapshot is being written or is wanted.
    public var isBusy: Bool { taking != nil || groups.ids.contains { groups[$0].isWanted } }

    /// Whether a wanted snapshot may begin now, and does not wait for its retry after a failure.
    public func isDue(now: Instant) -> Bool {
        groups.ids.contains { groups[$0].isWanted && groups[$0].retryAt <= now }
    }

    /// Whether the current snapshot needs another event loop turn.
    public var hasWork: Bool { taking.map { $0.hasCapacity && !$0.awaitsValue } ?? false }

    /// Whether replicas still load their snapshot or replay a long log after the start. Clients get -LOADING until then.
    public var isLoading: Bool { loadsAtStart > 0 || replays.delaysStart }

    /// Asks for the next chunk of a load, or leaves that to `resumeLoads` while spilling lags.
    mutating func loadMore(_ id: SnapshotID, isHeld: Bool) {
        if isHeld { groups[id.group].loading?.isHeld = true } else { ask(.loadMore(id)) }
    }

    public mutating func resumeLoads() {
        for group in groups.active {
            guard let load = groups[group].loading, load.isHeld else { continue }
            load.isHeld = false
            ask(.loadMore(load.id))
        }
    }

    // MARK: Groups

    /// - Parameter stored: the group's snapshots in the directory, newest first.
    public mutating func add(_ group: GroupID, _ stored: [StoredSnapshot], isInherited: Bool) {
        var found = GroupSnapshots()
        found.durable = stored
        found.isInherited = isInherited
        found.isWanted = isInherited
        groups.add(group, found)
    }

    /// Removes a group with all its files.
    public mutating func remove(_ group: GroupID) {
        invariant(taking?.group != group, "a group goes while its snapshot is written")
        invariant(groups[group].loading == nil, "a group goes while its state is loaded")
        for stored in groups[group].durable { ask(.remove(stored.id)) }
        for id in groups[group].unread { ask(.remove(id)) }
        if let receiving = groups[group].receiving { ask(.abandon(receiving.id)) }
        groups.remove(group)
        listed.removeAll { $0.id.group == group }
    }

    /// Forgets the group's files, and returns them for the caller to remove.
    public mutating func takeFiles(of group: GroupID) -> [SnapshotID] {
        defer { listed.removeAll { $0.id.group == group } }
        guard groups.contains(group) else { return listed.map(\.id).filter { $0.group == group } }
        let durable = exchange(&groups[group].durable, with: []).map(\.id)
        return durable + exchange(&groups[group].unread, with: [])
    }

    /// Whether the directory held snapshots of the group at the start, which are still there.
    public func hasListed(_ group: GroupID) -> Bool { listed.contains { $0.id.group == group } }

    // MARK: The host

    public mutating func ask(_ command: SnapshotCommand) { commands.append(command) }

    public mutating func takeCommands(into outbox: inout Outbox) {
        commands.move(to: &outbox.snapshotCommands)
    }

    // MARK: Permits

    /// Whether the groups are to be checked now.
    mutating func beginCheck(now: Instant) -> Bool {
        guard now >= checkAt else { return false }
        checkAt = now + Self.checkInterval
        deferred.removeAll()
        uncheckedBytes = 0
        return true
    }

    /// Makes the next check due in the next turn.
    mutating func advanceCheck(to time: Instant) { checkAt = min(checkAt, time) }

    mutating func deferSnapshot(of group: GroupID) { deferred.append(group) }

    mutating func postponeCheck(to time: Instant) { checkAt = max(checkAt, time) }

    public mutating func quiesce(_ group: GroupID) { groups.quiesce(group) }

    /// Makes the next check due immediately.
    public mutating func checkSoon() { checkAt = Instant(nanoseconds: .min) }

    public mutating func want(_ group: GroupID) { groups[group].isWanted = true }

    /// Requests a snapshot for a follower that could also catch up from the log. Returns false if it should stop
    /// waiting.
    mutating func wantSoon(_ group: GroupID, now: Instant) -> Bool {
        if now > groups[group].awaitedUntil + Self.awaitPause {
            groups[group].awaitedUntil = now + Self.awaitTime
        }
        guard now < groups[group].awaitedUntil, now >= groups[group].retryAt else { return false }
        want(group)
        return true
    }

    /// Requests a snapshot of every group, including groups whose last attempt has just failed.
    public mutating func wantAll() {
        for group in groups.ids { want(group) }
        retrySoon()
    }

    /// Ends the pause after a failed snapshot.
    mutating func retrySoon() {
        for group in groups.ids where groups[group].isWanted {
            groups[group].retryAt = Instant(nanoseconds: .min)
        }
        checkSoon()
    }

    /// Ends the pause after a group's failed snapshot if the next one would be much smaller.
    mutating func retryIfShrunk(_ group: GroupID, toBytes bytes: Int) {
        guard bytes < groups[group].failedBytes / 2 else { return }
        groups[group].failedBytes = 0
        groups[group].retryAt = Instant(nanoseconds: .min)
    }

    /// Whether it is time to ask the leader for the permit. The request is repeated every `interval`.
    mutating func mustAskForPermit(_ group: GroupID, every interval: Interval, now: Instant) -> Bool
    {
        if let askedAt = groups[group].askedAt, askedAt + interval > now { return false }
        groups[group].askedAt = now
        return true
    }

    /// The leader grants this replica the permit.
    mutating func granted(_ group: GroupID, now: Instant) {
        invariant(groups[group].isWanted, "a permit for an unwanted snapshot")
        groups[group].grantedAt = now
        checkSoon()
    }

    /// As leader, gives a replica the permit, or renews it. Returns false if another replica has it.
    mutating func grant(_ group: GroupID, to node: NodeID, now: Instant) -> Bool {
        guard groups[group].holder.map({ $0.node == node }) ?? (now >= groups[group].withheldUntil)
        else { return false }
        groups[group].holder = (node, now)
        return true
    }

    /// As leader, returns whether no replica is writing a snapshot. Otherwise no further one begins until the caller has asked
    /// again: under heavy writes the replicas would take turns without a break, and a split or merge would wait for ever.
    public mutating func awaitBreak(in group: GroupID, now: Instant) -> Bool {
        guard groups[group].holder != nil else { return true }
        groups[group].withheldUntil = now + .seconds(3)
        return false
    }

    /// As leader, takes the permit back: from one replica, or from whichever has it.
    mutating func endGrant(_ group: GroupID, of node: NodeID? = nil) {
        guard let holder = groups[group].holder, node == nil || holder.node == node else { return }
        groups[group].holder = nil
    }

    /// Ends the permits that have expired: those that this node has granted, and those that it has got.
    mutating func expirePermits(renewedBefore limit: Instant) {
        for group in groups.active {
            if let holder = groups[group].holder, holder.since < limit {
                groups[group].holder = nil
            }
            if let since = groups[group].grantedAt, since < limit { groups[group].grantedAt = nil }
        }
    }

    /// A snapshot was written, or is not wanted any more. Returns whether the leader had granted the
    /// permit for it.
    mutating func releasePermit(of group: GroupID, at node: NodeID) -> Bool {
        invariant(taking?.group != group, "the permit ends before the snapshot")
        groups[group].isWanted = false
        groups[group].askedAt = nil
        endGrant(group, of: node)
        return groups[group].grantedAt.take() != nil
    }

    // MARK: Writing

    mutating func begin(_ next: SnapshotInProgress) {
        invariant(taking == nil, "two snapshots are written at a time")
        invariant(groups[next.group].isWanted, "an unwanted snapshot is begun")
        groups[next.group].frozen = nil
        taking = next
        ask(.begin(next.header))
    }

    /// Keeps an image at a backup's mark, which becomes the group's next snapshot.
    mutating func freeze(_ next: SnapshotInProgress) {
        groups[next.group].frozen = next
        groups[next.group].marked = (next.id, nil)
        groups[next.group].retryAt = Instant(nanoseconds: .min)
        want(next.group)
    }

    public mutating func forgetMark(of group: GroupID) { groups[group].marked = nil }

    /// Drops the image that waits to be written; false if there is none.
    mutating func thaw(_ group: GroupID) -> Bool { groups[group].frozen.take() != nil }

    /// Gives the host the chunks that are complete; at the end also the rest.
    mutating func giveChunks(isOver: Bool) {
        guard let taking else { invariantFailed("chunks of no snapshot") }
        while taking.stream.count >= SnapshotLimits.chunkBytes {
            ask(.chunk(taking.id, taking.takeChunk(SnapshotLimits.chunkBytes)))
        }
        guard isOver else { return }
        if !taking.stream.isEmpty {
            ask(.chunk(taking.id, taking.takeChunk(taking.stream.count)))
        }
        taking.finish()
        ask(.finish(taking.id))
    }

    mutating func abandonTaking() {
        guard let taking else { invariantFailed("no snapshot to abandon") }
        self.taking = nil
        ask(.abandon(taking.id))
    }

    mutating func takingFailed(retryAt: Instant) {
        guard let taking else { invariantFailed("no snapshot has failed") }
        groups[taking.group].retryAt = retryAt
        groups[taking.group].failedBytes = taking.pace.dataBytes
        forgetMark(of: taking.group)
        self.taking = nil
        hasFailed = true
    }

    /// The snapshot that was being written is durable.
    mutating func taken(_ summary: SnapshotSummary, now: ClockReading) {
        guard let taking, taking.id == summary.id else {
            invariantFailed("another snapshot is durable than the one that was written")
        }
        self.taking = nil
        hasFailed = false
        lastSaved = now.wall / 1000
        lastDuration = now.boot - taking.startedAt
        writtenCount += 1
        // Another group may wait for the writer.
        checkSoon()
        guard groups[taking.group].marked?.id == summary.id else { return }
        groups[taking.group].marked?.fileBytes = summary.fileBytes
        exports.reserve(summary.id, now: now.boot)
    }

    mutating func written(_ id: SnapshotID, chunks: Int) {
        if let taking, taking.id == id { taking.wrote(chunks) }
    }

    // MARK: Files

    /// Adds a durable snapshot, and drops all but the two newest.
    mutating func keep(_ summary: SnapshotSummary) {
        let id = summary.id
        let group = summary.id.group
        // The new file has replaced one that could not be read.
        groups[group].unread.removeAll { $0 == id }
        groups[group].durable.insert(StoredSnapshot(summary), at: 0)
        groups[group].durable.sort { $0.id > $1.id }
        groups[group].isInherited = false
        while groups[group].durable.count > 2 { dropOldest(of: group) }
        if groups[group].durable.count == 2 {
            dropUnread(group, olderThan: groups[group].durable[1].id)
        }
    }

    /// Drops the oldest snapshot. Its file is removed now, or when its reader is done.
    private mutating func dropOldest(of group: GroupID) {
        let old = groups[group].durable.removeLast()
        if let file = exports.letGo(old.id, fileBytes: old.fileBytes) { ask(.remove(file)) }
    }

    /// Drops older snapshots that no longer connect to the log, unless one is being sent to a
    /// follower.
    mutating func dropOld(of group: GroupID, before first: LogIndex) {
        while groups[group].durable.count > 1, let oldest = groups[group].durable.last?.id,
            oldest.index + 1 < first, !groups[group].isSending(oldest)
        {
            dropOldest(of: group)
        }
    }

    /// Forgets an unusable snapshot and removes its file.
    mutating func discard(_ id: SnapshotID) {
        groups[id.group].durable.removeAll { $0.id == id }
        ask(.remove(id))
    }

    /// Removes the file of a snapshot that was abandoned before it became durable.
    mutating func discardGivenUp(_ id: SnapshotID) {
        groups[id.group].unread.removeAll { $0 == id }
        ask(.remove(id))
    }

    /// The system failed to read a snapshot. Its file stays for the next start.
    mutating func unreadable(_ id: SnapshotID) {
        groups[id.group].durable.removeAll { $0.id == id }
        groups[id.group].unread.append(id)
    }

    /// Removes unreadable snapshots that are no longer needed.
    mutating func dropUnread(_ group: GroupID, olderThan limit: SnapshotID? = nil) {
        for id in groups[group].unread where limit.map({ id < $0 }) ?? true {
            groups[group].unread.removeAll { $0 == id }
            ask(.remove(id))
        }
    }

    /// Removes files that were kept for clients which no longer read them.
    mutating func endExports(now: Instant, isDiskTight: Bool) {
        for id in exports.expire(now: now, isDiskTight: isDiskTight) {
            // A leader may have sent the same snapshot again.
            let isInUse = groups.contains(id.group) && groups[id.group].holds(id)
            if !isInUse { ask(.remove(id)) }
        }
    }

    // MARK: The log

    /// The group's log was truncated after an entry that a durable snapshot covers.
    mutating func logCut(_ group: GroupID, after index: LogIndex) {
        invariant(index <= groups[group].newestIndex, "the log is cut beyond the newest snapshot")
        groups[group].cutIndex = index
        groups[group].slowTimeInLog = Interval(nanoseconds: 0)
    }

    mutating func noteSlowTime(_ time: Interval, of group: GroupID) {
        groups[group].slowTimeInLog = groups[group].slowTimeInLog + time
    }

    /// The log on disk is to begin after an entry. Without a snapshot up to there, the state could
    /// not be restored.
    public mutating func logStarts(_ group: GroupID, after index: LogIndex) {
        invariant(
            index <= max(groups[group].newestIndex, groups[group].cutIndex),
            "the log of \(group) is cut at \(index), beyond its snapshots")
        groups[group].cutIndex = 0
    }

    // MARK: Loading

    mutating func load(_ stored: StoredSnapshot, isAtStart: Bool, now: Instant) {
        let group = stored.id.group
        invariant(groups[group].loading == nil, "\(group) loads two snapshots at a time")
        groups[group].loading = SnapshotLoad(stored, isAtStart: isAtStart, now: now)
        if isAtStart { loadsAtStart += 1 }
        replays.begin(group, isAtStart: isAtStart)
        ask(.load(stored.id))
        ask(.loadMore(stored.id))
    }

    /// The group's state is loaded, or the attempt is over.
    mutating func endLoad(of group: GroupID) {
        guard let load = groups[group].loading else { invariantFailed("\(group) loads nothing") }
        groups[group].loading = nil
        if load.isAtStart { loadsAtStart -= 1 }
        invariant(loadsAtStart >= 0, "more loads have ended than begun")
    }

    // MARK: Receiving

    /// Starts or resumes receiving a snapshot from a leader. Returns whether the transfer is new.
    mutating func receive(
        _ id: SnapshotID, fileBytes: Int, from peer: NodeID, leaderTerm: Term,
        isDelegated: Bool = false
    ) -> Bool {
        let group = id.group
        if let known = groups[group].receiving {
            let mayResume = known.isDelegated == isDelegated && (!isDelegated || known.from == peer)
            if known.id == id, known.fileBytes == fileBytes, mayResume {
                // A new leader may have the same file.
                groups[group].receiving?.from = peer
                groups[group].receiving?.leaderTerm = leaderTerm
                return false
            }
            ask(.abandon(known.id))
        }
        groups[group].receiving = GroupSnapshots.Receiving(
            id: id, from: peer, leaderTerm: leaderTerm, fileBytes: fileBytes,
            isDelegated: isDelegated)
        return true
    }

    /// Hands the next piece to the host.
    mutating func take(_ piece: Span<UInt8>, of id: SnapshotID, at offset: Int) {
        guard var receiving = groups[id.group].receiving, receiving.have == offset else {
            invariantFailed("a piece of snapshot \(id) after a gap")
        }
        receiving.have += piece.count
        receiving.inProgress += 1
        invariant(receiving.have <= receiving.fileBytes, "a piece beyond the end of snapshot \(id)")
        groups[id.group].receiving = receiving
        ask(
            .receive(
                id, offset: offset, SharedBytes(ByteBuffer(copying: piece)),
                isLast: receiving.have == receiving.fileBytes))
    }

    /// The host has the file up to an offset. Returns whether it has dropped a piece, so that the leader must rewind to
    /// that offset.
    mutating func received(_ id: SnapshotID, upTo offset: Int) -> Bool {
        guard var receiving = groups[id.group].receiving else {
            invariantFailed("snapshot \(id) is not being received")
        }
        receiving.inProgress = max(0, receiving.inProgress - 1)
        // The host has dropped a piece if it has less than it was given.
        let isBehind = receiving.inProgress == 0 && offset < receiving.have
        if isBehind { receiving.have = offset }
        groups[id.group].receiving = receiving
        return isBehind
    }

    /// Ends the incoming transfer, whether it succeeded or failed.
    mutating func endReceiving(_ group: GroupID) { groups[group].receiving = nil }

    /// Abandons the incoming snapshot, which is no longer wanted.
    mutating func abandonReceiving(_ group: GroupID) {
        guard let receiving = groups[group].receiving else { return }
        groups[group].receiving = nil
        ask(.abandon(receiving.id))
        // It may have become durable before it was abandoned.
        if receiving.have == receiving.fileBytes { ask(.remove(receiving.id)) }
    }

    /// A snapshot from a leader became this replica's state.
    mutating func installed() { receivedCount += 1 }

    // MARK: Sending

    /// Begins to send a snapshot. Only the first piece is read until the follower has replied.
    mutating func send(
        _ stored: StoredSnapshot, to peer: NodeID, leaderTerm: Term, pieceBytes: Int,
        isDistant: Bool = false, now: Instant
    ) {
        var sending = GroupSnapshots.Sending(
            peer: peer, leaderTerm: leaderTerm, id: stored.id, fileBytes: stored.fileBytes,
            heardAt: now)
        if isDistant { sending.window = TransferWindow(baseline: baseline(to: peer)) }
        sending.asked = min(pieceBytes, sending.window?.pieceBytes ?? .max, stored.fileBytes)
        let first = 0..<sending.asked
        sending.window?.sent(first, now: now)
        ask(.read(stored.id, offset: 0, count: sending.asked))
        groups[stored.id.group].sending.append(sending)
    }

    /// The shortest round trip that the current transfers to a peer have measured.
    private func baseline(to peer: NodeID) -> TransferWindow.Baseline? {
        groups.active.flatMap { groups[$0].sending }.filter { $0.peer == peer }
            .compactMap { $0.window?.baseline }.min { $0.roundTrip < $1.roundTrip }
    }

    /// The part of a piece that transfer `at` is to send now, as offsets of the file; nil if none. The
    /// piece may have been read for another transfer.
    mutating func takeUnsent(_ group: GroupID, _ at: Int, of piece: Range<Int>) -> Range<Int>? {
        let sending = groups[group].sending[at]
        guard piece.contains(sending.sent), sending.sent < sending.asked else { return nil }
        let end = min(piece.upperBound, sending.asked)
        groups[group].sending[at].sent = end
        return sending.sent..<end
    }

    /// Records that the follower of transfer `at` has responded.
    mutating func heard(_ group: GroupID, _ at: Int, now: Instant) {
        groups[group].sending[at].heardAt = now
    }

    /// A follower has the file up to an offset: asks the host for the next pieces, up to the end of
    /// the window.
    mutating func acknowledged(
        _ group: GroupID, _ at: Int, upTo offset: Int, isRewind: Bool, _ limits: NodeLimits,
        now: Instant
    ) {
        var sending = groups[group].sending[at]
        invariant(0...sending.fileBytes ~= offset, "a follower has more than the whole snapshot")
        if !isRewind, offset <= sending.sent {
            sending.window?.acknowledged(upTo: offset, now: now)
        }
        if !sending.hasReplied || isRewind || offset > sending.asked {
            (sending.asked, sending.sent) = (offset, offset)
            sending.window?.forgetInFlight()
        }
        sending.sent = max(sending.sent, offset)
        sending.hasReplied = true
        sending.acknowledged = offset
        groups[group].sending[at] = sending
        readAhead(group, at, limits, now: now)
    }

    /// Sets whether transfer `at` is throttled, and continues it if it has waited for the budget.
    mutating func resume(
        _ group: GroupID, _ at: Int, isThrottled: Bool, _ limits: NodeLimits, now: Instant
    ) {
        groups[group].sending[at].isThrottled = isThrottled
        let sending = groups[group].sending[at]
        guard sending.hasReplied, sending.asked < sending.fileBytes else { return }
        // With no piece in flight, the follower has reason to be silent.
        if sending.asked == sending.acknowledged { heard(group, at, now: now) }
        readAhead(group, at, limits, now: now)
    }

    /// Asks the host for as many pieces as the window and the budget allow.
    private mutating func readAhead(_ group: GroupID, _ at: Int, _ limits: NodeLimits, now: Instant)
    {
        var sending = groups[group].sending[at]
        let windowBytes = sending.window?.bytes ?? limits.snapshotWindowBytes
        let pieceBytes = min(limits.snapshotPieceBytes, sending.window?.pieceBytes ?? .max)
        // Many small pieces must not overflow the host's queue.
        let bytesMax = sending.window == nil ? .max : pieceBytes * SnapshotLimits.queuedReadsMax / 3
        let end = min(sending.fileBytes, sending.acknowledged + min(windowBytes, bytesMax))
        let before = sending.asked
        while sending.asked < end {
            let count = min(pieceBytes, sending.fileBytes - sending.asked)
            guard !sending.isThrottled || moveBudget.spend(count) else { break }
            ask(.read(sending.id, offset: sending.asked, count: count))
            sending.asked += count
        }
        let inFlight = sending.acknowledged..<sending.asked
        if sending.asked > before { sending.window?.sent(inFlight, now: now) }
        groups[group].sending[at] = sending
    }

    /// A follower has installed a snapshot.
    mutating func sent(_ group: GroupID, to peer: NodeID) {
        stopSending(group, to: peer)
        sentCount += 1
    }

    public mutating func stopSending(_ group: GroupID, to peer: NodeID) {
        groups[group].sending.removeAll { $0.peer == peer }
    }

    /// Ends the transfers of a snapshot that cannot be read.
    mutating func stopSending(_ id: SnapshotID) {
        groups[id.group].sending.removeAll { $0.id == id }
    }

    // MARK: Delegates

    /// Records that another replica is to send a snapshot instead of `stored`.
    mutating func delegate(
        _ stored: StoredSnapshot, for peer: NodeID, _ delegation: Delegation, leaderTerm: Term,
        now: Instant
    ) {
        groups[stored.id.group].sending.append(
            GroupSnapshots.Sending(
                peer: peer, leaderTerm: leaderTerm, id: stored.id, fileBytes: stored.fileBytes,
                heardAt: now, delegation: delegation))
        checkSoon()
    }

    /// Changes a transfer in progress.
    mutating func update(
        _ sending: GroupSnapshots.Sending, _ change: (inout GroupSnapshots.Sending) -> Void
    ) {
        let group = sending.id.group
        guard let at = groups[group].sending.firstIndex(where: { $0.peer == sending.peer }) else {
            invariantFailed("no snapshot of \(group) is sent to \(sending.peer)")
        }
        change(&groups[group].sending[at])
    }

    /// A follower has installed a delegate's snapshot.
    mutating func sentByDelegate(_ group: GroupID, to peer: NodeID) {
        stopSending(group, to: peer)
        delegatedCount += 1
    }

    // MARK: Witnesses

    /// Records an outline transfer that is awaiting its reply.
    mutating func sendOutline(
        _ stored: StoredSnapshot, to peer: NodeID, leaderTerm: Term, now: Instant
    ) {
        groups[stored.id.group].sending.append(
            GroupSnapshots.Sending(
                peer: peer, leaderTerm: leaderTerm, id: stored.id, fileBytes: stored.fileBytes,
                heardAt: now, isOutline: true))
    }

    mutating func mustAskToCut(_ group: GroupID, every interval: Interval, now: Instant) -> Bool {
        guard groups[group].askToCutAt <= now else { return false }
        groups[group].askToCutAt = now + interval
        return true
    }

    mutating func setLogFilling(_ isFilling: Bool, of group: GroupID) {
        groups[group].isLogFilling = isFilling
    }

    mutating func isFirstRefusal(_ group: GroupID, in term: Term) -> Bool {
        defer { groups[group].refusedIn = term }
        return groups[group].refusedIn != term
    }

    public func checkInvariants() {
        for group in groups.ids { groups[group].checkInvariants(of: group) }
        invariant(
            loadsAtStart == groups.ids.count { groups[$0].loading?.isAtStart == true },
            "the loads at the start are miscounted")
        if let taking {
            invariant(groups.contains(taking.group), "a snapshot of no group is written")
            invariant(groups[taking.group].isWanted, "an unwanted snapshot is written")
        }
        exports.checkInvariants()
    }
}
