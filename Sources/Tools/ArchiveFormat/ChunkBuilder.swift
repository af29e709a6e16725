internal import Bytes
public import Raft
internal import Replication
internal import Snapshot

/// The cluster's logs do not continue the archived ones, so the timeline ends.
public struct TimelineBreak: Error, Equatable, Sendable {
    public let reason: String

    public init(_ reason: String) { self.reason = reason }
}

/// Says which entries a timeline needs next, and collects them into chunks. It finds cuts, splits and merges in the entries.
///
/// The record of a cut is held back until all entries of that cut are collected. So whoever continues from the last chunk
/// finds every cut that the archive still lacks.
public struct ChunkBuilder {
    /// Entries to fetch. Fewer may be delivered.
    public struct Request: Equatable, Sendable {
        public let group: GroupID
        public let first: LogIndex
        public let last: LogIndex

        public init(group: GroupID, first: LogIndex, last: LogIndex) {
            self.group = group
            self.first = first
            self.last = last
        }
    }

    /// An entry of the system group.
    private struct Held {
        var run: Chunk.Run
        var cut: Cut?
        var missed: Cut.Label?
    }

    /// Its id.
    private let timeline: UInt64
    /// As of all that has been received.
    private var groups: [ArchivedGroup]
    /// The entries after which a group's term changed, from the last cut on.
    private var termEnds: [GroupID: [SnapshotID]] = [:]
    private var held: [Held] = []
    private var chunk = Chunk()
    private var events = LogEvents()
    private var lastTime: Int64

    public init(continuing timeline: Timeline) {
        self.timeline = timeline.id
        groups = timeline.groups
        lastTime = timeline.newest?.time ?? 0
    }

    /// What the known cuts need, and the system group's next entries.
    ///
    /// - Parameter readsAhead: also ask for entries that no cut names yet, before the nodes drop them.
    public func requests(readsAhead: Bool) -> [Request] {
        let cut = held.last { $0.cut != nil }?.cut
        let youngest = cut?.positions.last?.group ?? .system
        return groups.filter { $0.successor == nil }.compactMap { group in
            var last = LogIndex.max
            if group.id == .system {
                if held.count >= ArchiveLimits.heldEntriesMax { return nil }
            } else if !readsAhead {
                // An older group that the cut does not name has retired, and is read to its end.
                last = cut?.position(of: group.id)?.index ?? (group.id < youngest ? .max : 0)
            }
            guard group.end.index < last else { return nil }
            return Request(group: group.id, first: group.end.index + 1, last: last)
        }
    }

    /// Takes the committed entries that a request yielded. After an error the builder must be discarded.
    ///
    /// - Parameter precedingTerm: the term of the entry before them in the cluster's log.
    /// - Throws: `TimelineBreak`, or `DecodeError` if they were damaged on their way.
    public mutating func receive(_ records: [UInt8], of group: GroupID, precedingTerm: Term) throws
    {
        guard !records.isEmpty, let at = groups.place(of: group) else { return }
        let start = groups[at].end
        guard precedingTerm == start.term else { throw Self.divergence(at: start) }
        var entries = EntryRecords(records.span)
        // New groups are inserted behind their parents, so `at` stays valid.
        while groups[at].successor == nil {
            guard let entry = try entries.next() else { break }
            let end = groups[at].end
            guard entry.index == end.index + 1 else { throw DecodeError.invalid("index") }
            if entry.term != end.term { termEnds[group, default: []].append(end) }
            let position = SnapshotID(group: group, index: entry.index, term: entry.term)
            groups[at].end = position
            if group == .system { try hold(entry) } else { try noteHandover(entry, at: position) }
        }
        let (end, count) = (groups[at].end, entries.offset)
        if group != .system, count > 0 {
            chunk.append(
                Chunk.Run(
                    group: group, first: start.index + 1, last: end.index, lastTerm: end.term,
                    records: count == records.count ? records : Array(records[..<count])))
        }
        try releaseHeld()
    }

    /// Whether a chunk should be written: it makes something restorable or known, or it is large.
    public var isReady: Bool {
        !chunk.cuts.isEmpty || !events.points.isEmpty || !events.handovers.isEmpty || isFull
    }

    /// Whether a chunk must be written before more is received.
    public var isFull: Bool { chunk.bytes >= ArchiveLimits.objectBytes }

    /// Hands over what has been collected.
    public mutating func take() -> (chunk: Chunk, events: LogEvents) {
        defer {
            chunk = Chunk()
            events = LogEvents()
        }
        return (chunk, events)
    }

    private mutating func hold(_ entry: borrowing EntryView) throws(DecodeError) {
        var next = Held(
            run: Chunk.Run(
                group: .system, first: entry.index, last: entry.index, lastTerm: entry.term,
                records: entry.record.copied))
        if entry.kind == .cut { next.cut = try Cut(decoding: entry.payload) }
        if entry.kind == .missedCut { next.missed = try Cut.Label(decoding: entry.payload) }
        held.append(next)
    }

    private mutating func noteHandover(_ entry: borrowing EntryView, at position: SnapshotID)
        throws(DecodeError)
    {
        let handover: Handover
        if entry.kind == .split {
            let split = try SplitPayload(decoding: entry.payload)
            handover = Handover(
                entry: position, child: split.group, slot: split.slot, tenants: split.tenants)
        } else if entry.kind == .retire {
            let child = try RetirePayload(decoding: entry.payload).child
            handover = Handover(entry: position, child: child, slot: nil)
        } else {
            return
        }
        guard handover.child > position.group else { throw .invalid("new group") }
        groups.apply(handover)
        events.handovers.append(handover)
    }

    private mutating func releaseHeld() throws(TimelineBreak) {
        var count = 0
        for entry in held {
            if let cut = entry.cut {
                guard try isComplete(cut) else { break }
                try add(cut, sequence: entry.run.first)
            }
            if let label = entry.missed { addPoint(label, sequence: entry.run.first, cut: nil) }
            chunk.append(entry.run)
            count += 1
        }
        held.removeFirst(count)
    }

    /// Committed entries can be lost and replaced only if a majority loses power under `appendfsync everysec`.
    private func isComplete(_ cut: Cut) throws(TimelineBreak) -> Bool {
        for position in cut.entries {
            guard let at = groups.place(of: position.group) else { return false }
            let end = groups[at].end
            if end.index < position.index, end.term <= position.term { return false }
            let ends = (termEnds[position.group] ?? []) + [end]
            // Terms from before this builder's first entry are known only not to be higher.
            guard let found = ends.firstIndex(where: { $0.index >= position.index }),
                position.term == ends[found].term || found == 0 && position.term < ends[0].term
            else { throw Self.divergence(at: position) }
        }
        return true
    }

    private mutating func add(_ cut: Cut, sequence: UInt64) throws(TimelineBreak) {
        guard cut.time >= lastTime - ArchiveLimits.clockStepMillisecondsMax else {
            throw TimelineBreak("the cluster's clock was set back")
        }
        lastTime = max(lastTime, cut.time)
        let archived = ArchivedCut(sequence: sequence, time: lastTime, positions: cut.entries)
        chunk.cuts.append(archived)
        events.lastCut = archived
        for label in cut.labels { addPoint(label, sequence: sequence, cut: archived) }
        for position in cut.positions {
            termEnds[position.group]?.removeAll { $0.index < position.index }
        }
    }

    private mutating func addPoint(_ label: Cut.Label, sequence: UInt64, cut: ArchivedCut?) {
        let command = label.text.lowercased().prefix { $0 != " " }
        events.points.append(
            NamedPoint(
                id: label.id, name: "\(command)-\(timeline)-\(sequence)", label: label.text,
                time: cut?.time ?? max(0, label.time), cut: cut))
    }

    private static func divergence(at position: SnapshotID) -> TimelineBreak {
        TimelineBreak("group \(position.group.raw) has lost its entry \(position.index)")
    }
}
