public import Bytes
public import NodeCore
public import Raft
public import Replication
public import WAL

/// The node's write-ahead log, shared by all its groups. It tracks what was written, how much of
/// that is durable, and which older entries are being read.
///
/// Records accumulate until `seal` turns them into a batch, once per turn. The host writes the
/// batch, then calls `written`.
public struct NodeLog: ~Copyable {
    /// After this long without a write, the log gets a mark that says how much of it is durable.
    private static let idleMarkAfter = Interval.seconds(1)

    private var writer: WALWriter
    private var tickets = BatchTickets()
    private var fetches = LogFetches()
    private var requests: [LogReadRequest] = []
    private var released: [UInt64] = []
    /// The last batch that is as durable as `appendfsync` demands.
    private(set) var writtenBatch: UInt64 = 0
    /// Whether a write ended in this turn.
    private var hasMoved = false
    /// Whether the open batch truncates a group's log. The sizes of the WAL reflect that only after `seal`.
    public private(set) var hasUnsealedTruncation = false
    /// The size of all entries that were appended since the start.
    public private(set) var appendedBytes = 0
    private var oldest: (holder: GroupID?, asOf: UInt64)?
    private var sealedAt = Instant(nanoseconds: 0)
    private var isProbeWanted = false
    /// A batch that was written but not synced when `unsyncedTime` first saw it.
    private var unsynced: (batch: UInt64, since: Instant)?
    private let addressOnly = AddressOnly()

    public init(_ writer: consuming WALWriter) { self.writer = writer }

    // MARK: Writing

    /// The batch that collects new records.
    public var openBatch: UInt64 { writer.lastBatch + 1 }
    /// The last sealed batch.
    public var lastBatch: UInt64 { writer.lastBatch }
    /// The last batch that is certainly on disk.
    public var durableBatch: UInt64 { writer.durableBatch }

    public mutating func write(_ record: NodeRecord) { record.write(to: &writer) }

    /// Forces an fsync of the open batch, regardless of `appendfsync`.
    public mutating func requireSync() { writer.requireSync() }

    /// Writes a record for a group's consensus core.
    mutating func write(
        _ operation: RaftIO, of replica: borrowing Replica, scratch: inout ByteBuffer
    ) {
        let group = replica.group
        switch operation {
        case .hardState(let term, let vote):
            writer.hardState(group: group, term: term, vote: vote)
        case .truncate(let from):
            writer.truncate(group: group, from: from)
        case .append(let range):
            append(range, of: replica, scratch: &scratch)
            // Genesis and membership changes must survive in every `appendfsync` mode.
            if group == .system || range.contains(replica.core.members.since) { requireSync() }
            // If it were lost and logged again, nodes could build the merged group from different keys.
            for index in range where Self.retires(at: index, replica.core.log) { requireSync() }
        case .start(let index, let term, let keepingRest):
            writer.start(group: group, after: index, term: term, keepingRest: keepingRest)
            hasUnsealedTruncation = true
            if let members = replica.core.members(asOf: index), members.since > 0 {
                write(NodeRecord.members(group: group.raw, members.encoded))
            }
        }
    }

    private static func retires(at index: LogIndex, _ log: borrowing RaftLog) -> Bool {
        guard let entry = log.entry(at: index) else { return false }
        return entry.kindRaw == EntryKind.retire.rawValue
    }

    private mutating func append(
        _ range: ClosedRange<LogIndex>, of replica: borrowing Replica, scratch: inout ByteBuffer
    ) {
        var first = range.lowerBound
        while first <= range.upperBound {
            scratch.removeAll()
            guard
                let last = replica.core.log.copyRecords(
                    from: first, upTo: range.upperBound, maxBytes: 1 << 20, into: &scratch)
            else { invariantFailed("an entry to be written is not in memory") }
            writer.entries(
                group: replica.group, records: scratch.readable, first: first, last: last)
            appendedBytes += scratch.count
            first = last + 1
        }
        scratch.removeAll(keepingCapacityUpTo: 1 << 20)
    }

    /// Registers a group's ticket, which is due when the open batch is durable.
    public mutating func add(_ ticket: IOTicket, of group: GroupID) {
        tickets.add(batch: openBatch, group: group, ticket: ticket)
    }

    /// Turns the records of this turn into a batch; nil if there are none.
    public mutating func seal(now: Instant) -> WALBatch? {
        (hasMoved, hasUnsealedTruncation) = (false, false)
        var batch = writer.seal()
        if batch == nil, writer.needsIdleMark, sealedAt + Self.idleMarkAfter <= now {
            batch = writer.sealIdleMark()
        }
        if exchange(&isProbeWanted, with: false), batch == nil {
            writer.requireSync()
            batch = writer.sealIdleMark()
        }
        if batch != nil { sealedAt = now }
        return batch
    }

    /// Has an empty batch written and synced if the log has been idle for `interval`, to test the disk.
    public mutating func probe(ifIdleFor interval: Interval, now: Instant) {
        isProbeWanted = !isWriting && sealedAt + interval <= now
    }

    /// For how long a written batch has been waiting for the background sync, at least. Call it once a second.
    public mutating func unsyncedTime(now: Instant) -> Interval {
        if unsynced?.batch ?? 0 <= durableBatch {
            unsynced = writtenBatch > durableBatch ? (writtenBatch, now) : nil
        }
        return now - (unsynced?.since ?? now)
    }

    /// The host has written everything up to `batch`, and synced everything up to `synced`.
    ///
    /// - Returns: the highest ticket of each group that is now due.
    public mutating func written(upTo batch: UInt64, synced: UInt64) -> [(
        group: GroupID, ticket: IOTicket
    )] {
        invariant(batch >= writtenBatch, "batches that were written are not any more")
        writer.durable(upTo: synced)
        released.append(contentsOf: writer.takeReleased())
        writtenBatch = batch
        hasMoved = true
        return tickets.takeDurable(upTo: batch)
    }

    /// Whether a write is in progress.
    public var isWriting: Bool { lastBatch > writtenBatch }

    /// Whether queued commands may wait for the write in progress: see `WriteBackpressure`.
    public func mayBatch(now: Instant) -> Bool { isWriting && !hasMoved && now < batchingDeadline }

    /// Commands wait for the write in progress no longer than this.
    public var batchingDeadline: Instant { sealedAt + EngineLimits.batchingDelayMax }

    /// When `seal` must be called even if nothing is written.
    public var idleMarkAt: Instant? { writer.needsIdleMark ? sealedAt + Self.idleMarkAfter : nil }

    // MARK: Reading

    /// Requests entries that are no longer in memory. False if the log no longer has them.
    public mutating func fetch(_ fetch: LogFetch, of group: GroupID) -> Bool {
        self.fetch(
            fetch.from, upTo: fetch.upTo, maxBytes: fetch.maxBytes, of: group, for: .replica(fetch))
    }

    public mutating func fetch(
        _ first: LogIndex, upTo last: LogIndex, maxBytes: Int, of group: GroupID,
        for reader: LogFetches.Reader
    ) -> Bool {
        guard let disk = writer.fetch(group: group, from: first, upTo: last, maxBytes: maxBytes)
        else { return false }
        requests.append(fetches.add(group: group, reader: reader, disk: disk))
        return true
    }

    /// Takes the bytes of a read; nil means that the read failed.
    ///
    /// - Throws: `WALError` if the bytes differ from what was written.
    public mutating func read(_ id: LogReadID, _ bytes: Span<UInt8>?) throws(WALError)
        -> LogFetches.Progress
    {
        guard let at = fetches.position(of: id) else { return .unknown }
        guard let bytes, writer.isCurrent(fetches.entries[at].disk) else {
            return .ended(fetches.entries.remove(at: at), succeeded: false)
        }
        return try fetches.take(bytes, at: at, writer.cipher)
    }

    /// Cancels all reads of a group.
    public mutating func forgetReads(of group: GroupID) {
        fetches.entries.removeAll { $0.group == group }
    }

    /// A new group's log begins after the entry that split it off.
    public mutating func begin(_ group: GroupID, after index: LogIndex, term: Term) {
        writer.hardState(group: group, term: term, vote: nil)
        writer.start(group: group, after: index, term: term, keepingRest: false)
    }

    /// The node no longer takes part in a group: its entries no longer pin any segment.
    public mutating func release(_ group: GroupID, _ departure: Departure) {
        forgetReads(of: group)
        tickets.forget(group)
        writer.hardState(group: group, term: departure.term, vote: departure.vote)
        writer.start(
            group: group, after: departure.index, term: departure.indexTerm, keepingRest: false)
    }

    /// The group is gone for good, so the record of its members need not be carried along.
    public mutating func forgetMembers(of group: GroupID) {
        NodeRecord.members(group: group.raw, []).erase(from: &writer)
    }

    // MARK: For the host

    public mutating func takeRequests(into outbox: inout Outbox) {
        released.move(to: &outbox.segmentsReleased)
        requests.move(to: &outbox.logReads)
    }

    // MARK: Space

    public var liveBytes: Int { writer.liveBytes }
    public var segmentBytes: Int { writer.segmentBytes }
    /// An estimate of the disk space that the live segments take. A batch that does not fit leaves the rest of its segment
    /// unused, which can double the space. Earlier runs may have used another segment size.
    public var allocatedBytes: Int {
        max(liveBytes, min(writer.liveSegmentCount * segmentBytes, 2 * liveBytes + segmentBytes))
    }

    /// Updates `oldestHolder` by scanning all groups, unless no batch was sealed since the last call.
    public mutating func findOldestHolder() {
        if oldest?.asOf != lastBatch { oldest = (writer.oldestHolder, lastBatch) }
    }

    /// The group that needed the oldest entry at the last `findOldestHolder`.
    public var oldestHolder: GroupID? { oldest?.holder }
    /// Bytes of the WAL that `oldestHolder` currently pins.
    public var heldBytes: Int { oldestHolder.map { writer.bytesHeld(by: $0) } ?? 0 }
    public func bytesHeld(by group: GroupID) -> Int { writer.bytesHeld(by: group) }
    public func distance(from first: LogIndex, to last: LogIndex, of group: GroupID) -> Int {
        writer.distance(from: first, to: last, of: group)
    }
    /// See `WALWriter.bytes(from:of:)`.
    public func bytes(from index: LogIndex, of group: GroupID) -> Int {
        writer.bytes(from: index, of: group)
    }

    public func firstIndex(of group: GroupID) -> LogIndex { writer.firstIndex(of: group) }

    public func checkInvariants() {
        invariant(writtenBatch <= lastBatch, "a batch was written before it was sealed")
        invariant(durableBatch <= lastBatch, "a batch is durable before it was sealed")
        invariant(requests.isEmpty, "a read of the log that the host is not told of")
        fetches.checkInvariants()
        tickets.checkInvariants(after: writtenBatch, upTo: openBatch)
    }
}

extension Replica {
    /// Writes an operation of the Raft core to the WAL. It is mutating only because Swift treats a borrow of one
    /// replica as a borrow of all of `Groups`, including the WAL.
    public mutating func write(
        _ operation: RaftIO, to log: inout NodeLog, scratch: inout ByteBuffer
    ) {
        log.write(operation, of: self, scratch: &scratch)
    }
}

/// The groups' write operations, in the order of the batches that make them durable.
struct BatchTickets {
    private struct Entry {
        var batch: UInt64
        var group: GroupID
        var ticket: IOTicket
    }

    private var entries: [Entry] = []

    mutating func add(batch: UInt64, group: GroupID, ticket: IOTicket) {
        invariant(entries.last.map { $0.batch <= batch } ?? true, "a ticket for an older batch")
        entries.append(Entry(batch: batch, group: group, ticket: ticket))
    }

    /// Removes the tickets that are durable now. Returns the highest ticket of each group, in the order in which the
    /// groups first appear.
    mutating func takeDurable(upTo batch: UInt64) -> [(group: GroupID, ticket: IOTicket)] {
        var durable: [(group: GroupID, ticket: IOTicket)] = []
        var taken = 0
        for entry in entries {
            guard entry.batch <= batch else { break }
            taken += 1
            if let at = durable.firstIndex(where: { $0.group == entry.group }) {
                durable[at].ticket = max(durable[at].ticket, entry.ticket)
            } else {
                durable.append((entry.group, entry.ticket))
            }
        }
        entries.removeFirst(taken)
        return durable
    }

    /// Drops a group's tickets, because a later replica of the group numbers its tickets from the beginning.
    mutating func forget(_ group: GroupID) { entries.removeAll { $0.group == group } }

    /// - Parameters:
    ///   - written: the last batch whose tickets were taken.
    ///   - open: the batch that collects new records.
    func checkInvariants(after written: UInt64, upTo open: UInt64) {
        var last = written + 1
        for entry in entries {
            invariant(entry.batch >= last, "a ticket is out of order, or was due")
            last = entry.batch
        }
        invariant(entries.isEmpty || last <= open, "a ticket for no batch")
    }
}
