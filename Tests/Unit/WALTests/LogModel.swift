import Bytes
import Raft
import WAL

@testable import Simulator

/// What a log should hold after each of its batches, for comparison with recovery.
struct LogModel: Equatable {
    struct Entry: Equatable {
        var term: Term
        /// Represents the payload, because comparing bytes is slow in debug builds.
        var payloadBytes: Int
        var payloadChecksum: UInt32

        init(term: Term, payload: Span<UInt8>) {
            self.term = term
            payloadBytes = payload.count
            payloadChecksum = CRC32C.checksum(payload)
        }
    }

    struct Group: Equatable {
        var term: Term = 0
        var vote: UInt16 = 0
        var precedingIndex: LogIndex = 0
        var precedingTerm: Term = 0
        /// Index `precedingIndex + 1` is at 0.
        var entries: [Entry] = []

        var last: LogIndex { precedingIndex + LogIndex(entries.count) }
        /// The term of the newest entry, or of what precedes the log.
        var lastTerm: Term { entries.last?.term ?? precedingTerm }

        mutating func start(after index: LogIndex, term: Term, keepingRest: Bool) {
            let known = index >= precedingIndex ? Int(index - precedingIndex) : 0
            entries.removeFirst(min(entries.count, known))
            if !keepingRest { entries = [] }
            (precedingIndex, precedingTerm) = (index, term)
        }
    }

    /// Only the newest of each class, except for class 0.
    struct NodeRecord: Equatable {
        var replacing: UInt32
        var bytes: [UInt8]
    }

    var nodeRecords: [NodeRecord] = []
    /// By group number; without groups that have no state yet.
    var groups: [UInt32: Group] = [:]

    mutating func add(_ record: NodeRecord) {
        if record.replacing != 0 { nodeRecords.removeAll { $0.replacing == record.replacing } }
        if record.replacing == 0 || !record.bytes.isEmpty { nodeRecords.append(record) }
    }

    static func == (left: LogModel, right: LogModel) -> Bool {
        left.nodeRecords.map(\.bytes) == right.nodeRecords.map(\.bytes)
            && left.groups.filter { $0.value != Group() }
                == right.groups.filter { $0.value != Group() }
    }
}

/// A log thread that a test executes step by step.
final class LogExecutor {
    let disk: VirtualDisk
    private var queue: [LogBatch] = []
    /// Whether the copies of the small state are written after the batches.
    private let keepsCopies: Bool
    private var copied = 0
    private var nextToWrite = 0
    private var openSegment: UInt64?
    private(set) var written: UInt64
    /// What was reported as durable.
    private(set) var synced: UInt64

    init(disk: VirtualDisk, lastBatch: UInt64, keepsCopies: Bool = false) {
        self.disk = disk
        self.keepsCopies = keepsCopies
        written = lastBatch
        synced = lastBatch
    }

    func submit(_ batch: consuming WALBatch) { queue.append(LogBatch(batch)) }

    var hasToWrite: Bool { nextToWrite < queue.count }

    /// Released segments whose files still exist, oldest first.
    private(set) var pool: [UInt64] = []

    func release(_ segments: [UInt64]) { pool += segments }

    /// Removes the file of one released segment.
    func removeReleased() {
        guard !pool.isEmpty else { return }
        disk.remove(pool.removeFirst())
    }

    /// Writes one batch; `false` from `goOn` is a crash before the next step. Reuses the file of a
    /// released segment if there is one and `recycling` allows it.
    func writeNext(recycling: Bool = true, goOn: () -> Bool = { true }) -> Bool {
        let batch = queue[nextToWrite]
        if let opening = batch.opens {
            if let openSegment {
                guard goOn() else { return false }
                disk.sync(openSegment)
            }
            guard prepare(opening, recycling: recycling, goOn: goOn) else { return false }
            openSegment = opening.segment
        }
        guard goOn() else { return false }
        disk.write(batch.segment, offset: batch.offset, bytes: batch.bytes)
        written = batch.number
        nextToWrite += 1
        return true
    }

    private func prepare(
        _ opening: (segment: UInt64, capacity: Int), recycling: Bool, goOn: () -> Bool
    ) -> Bool {
        if recycling, !disk.segments.contains(opening.segment), let old = pool.last {
            // W9, step by step.
            guard goOn() else { return false }
            disk.write(old, offset: 0, bytes: [UInt8](repeating: 0, count: 512))
            guard goOn() else { return false }
            disk.sync(old)
            guard goOn() else { return false }
            disk.rename(old, to: opening.segment)
            pool.removeLast()
        }
        guard goOn() else { return false }
        disk.create(opening.segment, bytes: opening.capacity)
        guard goOn() else { return false }
        disk.sync(opening.segment)
        disk.syncNames()
        return true
    }

    /// Syncs and returns the last durable batch; an earlier one if it crashes before it could
    /// report.
    func sync(goOn: () -> Bool = { true }) -> UInt64 {
        if let openSegment {
            guard goOn() else { return synced }
            disk.sync(openSegment)
            for at in copied..<nextToWrite where keepsCopies {
                guard let copy = queue[at].stateCopy else { continue }
                disk.write(copy)
                guard goOn() else { return synced }
                disk.syncStateFiles()
                guard goOn() else { return synced }
            }
            copied = nextToWrite
            synced = written
            if nextToWrite > 0 { disk.mark = queue[nextToWrite - 1].mark }
        }
        return synced
    }

    /// Writes and syncs all there is.
    func drain() -> UInt64 {
        while hasToWrite { _ = writeNext() }
        return sync()
    }
}

/// Encodes entries `first...` of one term.
func entryRecords(_ payloads: [[UInt8]], from first: LogIndex, term: Term) -> ByteBuffer {
    var records = ByteBuffer()
    for (i, payload) in payloads.enumerated() {
        records.appendRecord(
            index: first + LogIndex(i), term: term, kind: .commands, payload: payload.span)
    }
    return records
}

/// Reads entries back through the sparse index, as the engine does.
func readEntries(
    _ writer: borrowing WALWriter, _ disk: VirtualDisk, group: UInt32, from first: LogIndex,
    upTo last: LogIndex, maxBytes: Int
) throws -> [LogModel.Entry] {
    var entries: [LogModel.Entry] = []
    var next = first
    while next <= last {
        var fetch = writer.fetch(group: GroupID(group), from: next, upTo: last, maxBytes: maxBytes)!
        var records = ByteBuffer()
        var done: LogIndex?
        while done == nil {
            var bytes = ByteBuffer()
            try disk.read(fetch.read.position, count: fetch.read.count, into: &bytes)
            if case .finished(let index) = try fetch.take(
                bytes.readable, into: &records, cipher: writer.cipher)
            {
                done = index
            }
        }
        var views = EntryRecords(records.readable)
        while let view = try views.next() {
            invariant(view.index == next, "a fetch returned another index")
            entries.append(.init(term: view.term, payload: view.payload))
            next += 1
        }
        invariant(next == done! + 1, "a fetch returned other entries than it said")
    }
    return entries
}

/// The contents of a recovered log. Entries are read through the sparse index and compared with the
/// tails.
func contents(of log: borrowing RecoveredLog, _ writer: borrowing WALWriter, _ disk: VirtualDisk)
    throws -> LogModel
{
    var model = LogModel(
        nodeRecords: log.nodeRecords.map { .init(replacing: 0, bytes: $0) })
    for group in log.groups {
        var entries: [LogModel.Entry] = []
        let first = group.firstIndex
        if group.lastIndex >= first {
            entries = try readEntries(
                writer, disk, group: group.group.raw, from: first, upTo: group.lastIndex,
                maxBytes: 900)
        }
        model.groups[group.group.raw] = .init(
            term: group.term, vote: group.vote?.raw ?? 0, precedingIndex: first - 1,
            precedingTerm: group.precedingTerm, entries: entries)
        for (i, entry) in entries.enumerated() {
            let start = group.termStarts.last { $0.index <= first + LogIndex(i) }
            invariant(start?.term == entry.term, "term starts differ from the entries")
        }
        invariant(group.termStarts.isEmpty == entries.isEmpty, "terms without entries")
        invariant(entries.isEmpty || group.termStarts[0].index == first, "terms begin elsewhere")
        // If the log was cut, the writer learns this with its first batch.
        invariant(
            log.wasCut || writer.firstIndex(of: group.group) == first, "the writer's first index")
        let tailBytes = ByteBuffer(copying: group.tail.readable)
        var tail = EntryRecords(tailBytes.readable)
        var index = group.tailFirst
        invariant(index >= first, "the tail begins before the log")
        while let view = try tail.next() {
            invariant(view.index == index && view.term == entries[Int(index - first)].term, "tail")
            index += 1
        }
        invariant(index == group.lastIndex + 1, "the tail does not reach the last entry")
    }
    return model
}
