public import Bytes
internal import Cryptography
public import NodeCore
public import Raft
internal import WAL

/// Older entries that are being read from the log's files.
public struct LogFetches {
    /// Who has asked, and for what.
    public enum Reader {
        case replica(LogFetch)
        case archiver(ClosedRange<LogIndex>)
    }

    public struct Entry {
        var id: LogReadID
        public var group: GroupID
        public var reader: Reader
        fileprivate(set) var disk: WALFetch
        fileprivate var records: RecordBox

        /// The index after the last entry that was read.
        public var end: LogIndex { disk.first }

        /// The entries that were read.
        public func takeRecords() -> ByteBuffer { records.bytes.take() }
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

    func position(of id: LogReadID) -> Int? { entries.firstIndex { $0.id == id } }

    mutating func add(group: GroupID, reader: Reader, disk: WALFetch) -> LogReadRequest {
        let id = LogReadID(next)
        next += 1
        entries.append(
            Entry(id: id, group: group, reader: reader, disk: disk, records: RecordBox()))
        return LogReadRequest(id: id, position: disk.read.position, count: disk.read.count)
    }

    mutating func take(_ bytes: Span<UInt8>, at position: Int, _ cipher: RecordCipher?)
        throws(WALError) -> Progress
    {
        switch try entries[position].disk.take(
            bytes, into: &entries[position].records.bytes, cipher: cipher)
        {
        case .more:
            let read = entries[position].disk.read
            return .more(
                LogReadRequest(
                    id: entries[position].id, position: read.position, count: read.count))
        case .finished:
            return .ended(entries.remove(at: position), succeeded: true)
        }
    }

    func checkInvariants() {
        var last: UInt64 = 0
        for entry in entries {
            invariant(entry.id.raw > last, "reads of the log are not in order of their numbers")
            last = entry.id.raw
        }
        invariant(last < next, "a read's number will be given twice")
    }
}
