internal import Bytes
public import NodeCore
public import Raft
public import WAL

/// Older entries that are being read from the log's files.
public struct LogFetches {
    public struct Entry {
        public internal(set) var id: LogReadID
        public internal(set) var group: GroupID
        var fetch: LogFetch
        public fileprivate(set) var disk: WALFetch
        fileprivate var records: RecordBox

        /// The entries that were read.
        func takeRecords() -> ByteBuffer { records.bytes.take() }
    }

    /// Records read so far.
    fileprivate final class RecordBox {
        var bytes = ByteBuffer()
    }

    /// The result of a completed read.
    public enum Progress {
        /// Nobody needs the entries any more.
        case unknown
        case more(LogReadRequest)
        case ended(Entry, succeeded: Bool)
    }

    var entries: [Entry] = []
    private var next: UInt64 = 1

    public func position(of id: LogReadID) -> Int? { entries.firstIndex { $0.id == id } }

    public mutating func add(group: GroupID, fetch: LogFetch, disk: WALFetch) -> LogReadRequest {
        let id = LogReadID(next)
        next += 1
        entries.append(
            Entry(id: id, group: group, fetch: fetch, disk: disk, records: RecordBox()))
        return LogReadRequest(id: id, position: disk.read.position, count: disk.read.count)
    }

    public mutating func take(_ bytes: Span<UInt8>, at position: Int) throws(WALError) -> Progress {
        switch try entries[position].disk.take(bytes, into: &entries[position].records.bytes) {
        case .more:
            let read = entries[position].disk.read
            return .more(
                LogReadRequest(
                    id: entries[position].id, position: read.position, count: read.count))
        case .finished:
            return .ended(entries.remove(at: position), succeeded: true)
        }
    }

    public func checkInvariants() {
        var last: UInt64 = 0
        for entry in entries {
            invariant(entry.id.raw > last, "reads of the log are not in order of their numbers")
            last = entry.id.raw
        }
        invariant(last < next, "a read's number will be given twice")
    }
}
