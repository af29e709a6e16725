internal import Bytes
internal import Cryptography
public import Raft

// Adding records to the pending batch.
extension WALWriter {
    /// Makes the pending batch sync at once in every appendfsync mode. For entries that change the
    /// membership.
    public mutating func requireSync() { pendingMustSync = true }

    /// The class of the only node record that recovery looks into (R7). Its bytes 2..<10 are the number of the node's latest
    /// start, little-endian, which never decreases.
    public static let startClass: UInt32 = 2

    /// Adds an opaque record of the node, such as its identity or a boot. Recovery returns them in
    /// order.
    ///
    /// - Parameter replacing: a class chosen by the caller. Only the newest record of a class
    ///   counts: recovery may leave out the others, and new segments do not repeat them. 0: the
    ///   record counts forever. An empty record only removes the one of its class.
    public mutating func identity(_ bytes: Span<UInt8>, replacing: UInt32 = 0) {
        invariant(bytes.count <= WALLimits.nodeRecordBytesMax, "node record too long")
        let offset = begin(
            RecordHeader(
                kind: .node, group: GroupID(0), a: UInt64(replacing), b: 0, length: bytes.count))
        pending.append(bytes)
        pending.append(repeating: 0, count: sealingBytes)
        pendingNodeRecords.append(
            .init(replacing: replacing, bytes: ByteBuffer(copying: bytes).copyBytes()))
        note(.node, slot: 0, a: UInt64(pendingNodeRecords.count - 1), offset: offset)
        pendingMustSync = true
        pendingChangesState = true
    }

    /// Adds a group's term and vote; the last ones added count.
    public mutating func hardState(group: GroupID, term: Term, vote: NodeID?) {
        invariant(vote?.raw != 0, "node 0 does not exist")
        let slot = slot(of: group)
        let vote = UInt64(vote?.raw ?? 0)
        let offset = begin(
            RecordHeader(kind: .hardState, group: group, a: term, b: vote, length: 0))
        note(.hardState, slot: slot, a: term, b: vote, offset: offset)
        pendingMustSync = true
        pendingChangesState = true
    }

    /// Drops the group's entries from `index` on; they must exist.
    public mutating func truncate(group: GroupID, from index: LogIndex) {
        let slot = slot(of: group)
        invariant(
            index >= groups[slot].first && index <= groups[slot].last,
            "truncation outside the log")
        let offset = begin(
            RecordHeader(kind: .truncate, group: group, a: index, b: 0, length: 0))
        groups[slot].last = index - 1
        note(.truncate, slot: slot, a: index, offset: offset)
    }

    /// Makes the group's log begin after (`index`, `term`). A durable snapshot replaces the earlier
    /// entries, which are never requested again. If `keepingRest` is false, or the log ends before
    /// `index`, the whole log is dropped and the next entry is `index + 1`.
    ///
    /// The new start may lie before the current one only if nothing of the log is kept: that is for
    /// a history that was abandoned. The results of reads of its entries (`fetch`) still in progress
    /// must not be used then. Syncs in every appendfsync mode. Once this is durable, `takeReleased`
    /// returns the segments that nobody needs any more.
    public mutating func start(
        group: GroupID, after index: LogIndex, term: Term, keepingRest: Bool
    ) {
        let slot = slot(of: group)
        let kept = max(index + 1, groups[slot].first)
        invariant(index + 1 == kept || !keepingRest, "a log's start goes back")
        if !keepingRest, kept <= groups[slot].last { truncate(group: group, from: kept) }
        let offset = begin(
            RecordHeader(kind: .start, group: group, a: index, b: term, length: 0))
        groups[slot].first = index + 1
        groups[slot].last = index + 1 < kept ? index : max(index, groups[slot].last)
        note(.start, slot: slot, a: index, b: term, offset: offset)
        pendingMustSync = true
    }

    /// Adds entries `first...last`, encoded as entry records back to back. They must follow the
    /// group's last entry.
    public mutating func entries(
        group: GroupID, records: Span<UInt8>, first: LogIndex, last: LogIndex
    ) {
        let slot = slot(of: group)
        invariant(first == groups[slot].last + 1 && first <= last, "entries out of order")
        var from = 0
        var index = first
        while index <= last {
            let run = EntryRun.prefix(
                of: records.extracting(from...), maxBytes: WALLimits.runBytesMax)
            append(run, of: records.extracting(from..<from + run.bytes), slot: slot, first: index)
            index += run.entries
            from += run.bytes
        }
        invariant(index == last + 1 && from == records.count, "entries and their range differ")
        groups[slot].last = last
    }

    private mutating func append(
        _ run: EntryRun, of records: Span<UInt8>, slot: Int, first: LogIndex
    ) {
        let last = first + run.entries - 1
        let group = indexes.groups[slot].group
        let offset = begin(
            RecordHeader(kind: .entries, group: group, a: first, b: last, length: run.bytes))
        pending.append(records)
        pending.append(repeating: 0, count: sealingBytes)
        note(.entries, slot: slot, a: first, b: last, offset: offset, bytes: run.bytes)
    }

    /// Writes a record's header; returns its offset from the batch's start.
    private mutating func begin(_ header: RecordHeader) -> Int {
        if pending.isEmpty { openPending() }
        let offset = pending.count - SegmentHeader.size
        stored(header).encode(into: &pending)
        invariant(
            pending.count + header.length <= WALLimits.batchBytesMax, "a batch beyond its limit")
        return offset
    }

    mutating func openPending() {
        pending.reserve(Self.reserved + expectedBatchBytes)
        pending.append(repeating: 0, count: Self.reserved)
    }

    private mutating func note(
        _ kind: RecordKind, slot: Int, a: UInt64, b: UInt64 = 0, offset: Int, bytes: Int = 0
    ) {
        pendingChanges.append(
            PendingChange(kind: kind, slot: slot, a: a, b: b, offset: offset, bytes: bytes))
    }

    /// The space behind a payload that `encryptRecords` fills.
    var sealingBytes: Int { run.cipher == nil ? 0 : RecordCipher.overhead }

    /// The header as it is in the file.
    func stored(_ header: RecordHeader) -> RecordHeader {
        var stored = header
        if header.kind.hasPayload { stored.length += sealingBytes }
        return stored
    }

    private mutating func slot(of group: GroupID) -> Int {
        let known = indexes.groups.count
        let slot = indexes.slot(of: group)
        if indexes.groups.count > known {
            groups.insert(GroupState(first: 1, last: 0, hardState: HardState()), at: slot)
            for i in pendingChanges.indices where pendingChanges[i].slot >= slot {
                pendingChanges[i].slot += 1
            }
        }
        return slot
    }
}
