public import Bytes

/// What a client's node asks of one group: to work through a range of key positions for about a millisecond. The reply says
/// where to continue.
///
/// The group keeps nothing between slices. So a query survives a failover, a split or a merge, and meets each key exactly once,
/// in a linearizable read.
public struct SliceRequest {
    public enum Kind: UInt8 {
        /// The `Statistics` of the selection's words.
        case statistics
        /// Rows without content.
        case rows
        case rowsWithContent
        /// The `IndexStatus`. It needs no selection.
        case status
        /// The tags of the attribute that the selection loads, as the keys of rows. A tag may come more than once.
        case tags
    }

    /// How the encoded `Selection` travels.
    public enum Payload {
        case inline([UInt8])
        /// In `Uploads`, because it does not fit into one read.
        case uploaded(id: UInt64)
    }

    public var kind: Kind
    public var index: UInt64
    public var range: Range<UInt64>
    /// If not empty, only the documents at these positions are wanted, but all of them. Ascending.
    public var positions: [UInt64] = []
    /// The factor by which the slice may take longer, because its round trip is expensive.
    public var effort = 1
    public var payload: Payload

    public init(_ kind: Kind, index: UInt64, range: Range<UInt64>, payload: Payload) {
        self.kind = kind
        self.index = index
        self.range = range
        self.payload = payload
    }

    public var encoded: [UInt8] {
        var bytes = ByteBuffer()
        bytes.append(kind.rawValue)
        let numbers = [index, range.lowerBound, range.upperBound, UInt64(effort)]
        for number in numbers + [UInt64(positions.count)] + positions {
            bytes.append(varint: number)
        }
        switch payload {
        case .inline(let selection):
            bytes.append(varint: 0)
            bytes.append(selection)
        case .uploaded(let id): bytes.append(varint: id)
        }
        return bytes.copyBytes()
    }

    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        kind = try reader.readCase("kind of slice")
        index = try reader.readVarint()
        let (start, end) = (try reader.readVarint(), try reader.readVarint())
        effort = try reader.readInteger()
        guard start < end, (1...64).contains(effort) else { throw .invalid("slice") }
        range = start..<end
        for _ in 0..<(try reader.readCount()) { positions.append(try reader.readVarint()) }
        let id = try reader.readVarint()
        payload =
            id == 0 ? .inline(try reader.readBytes(reader.remaining).copied) : .uploaded(id: id)
    }
}

/// The reply to a `SliceRequest`.
public struct SliceReply {
    public enum Outcome: UInt8 {
        case served
        /// The index is being built or has fallen behind, or the upload was lost. Ask again.
        case notReady
        /// The group's catalog lacks the index.
        case unknownIndex
    }

    public var outcome = Outcome.served
    /// The version of the group's `IndexCatalog`.
    public var catalogVersion: UInt64 = 0
    /// The first position that the reply does not cover.
    public var next: UInt64
    /// The number of matches, except for KNN.
    public var total = 0
    public var rows: [Row] = []
    public var statistics = Statistics()
    public var status = IndexStatus()
    /// Whether a rebuild has added the keys that `SKIPINITIALSCAN` had left out. It is encoded only if set, and last.
    public var hasRegainedKeys = false

    public init(_ outcome: Outcome, next: UInt64) {
        self.outcome = outcome
        self.next = next
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(outcome.rawValue)
        bytes.append(varint: catalogVersion)
        bytes.append(varint: next)
        bytes.append(integer: total)
        bytes.append(integer: rows.count)
        for row in rows { row.encode(into: &bytes) }
        statistics.encode(into: &bytes)
        status.encode(into: &bytes)
        if hasRegainedKeys { bytes.append(flag: true) }
    }

    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        outcome = try reader.readCase("outcome of a slice")
        catalogVersion = try reader.readVarint()
        next = try reader.readVarint()
        total = try reader.readInteger()
        for _ in 0..<(try reader.readCount()) { rows.append(try Row(from: &reader)) }
        statistics = try Statistics(from: &reader)
        status = try IndexStatus(from: &reader)
        if reader.remaining > 0 { hasRegainedKeys = try reader.readFlag() }
    }
}

/// The metrics of an index, or of a part of it.
public struct IndexStatus {
    public internal(set) var documents = 0
    /// Documents that cannot be indexed.
    public internal(set) var failures = 0
    /// A term counts once in each segment, and postings include those that await compaction.
    public internal(set) var terms = 0, postings = 0
    /// The memory on one replica, and the vectors' part of it.
    public internal(set) var bytes = 0, vectorBytes = 0
    /// The key positions that have yet to be scanned.
    public internal(set) var unscanned = 0
    public internal(set) var isReady = true
    /// The key and the reason of a recent failure.
    public internal(set) var lastFailure: [[UInt8]] = []

    public init() {}

    /// Adds the metrics of another part.
    public mutating func add(_ other: IndexStatus) {
        documents &+= other.documents
        failures &+= other.failures
        terms &+= other.terms
        postings &+= other.postings
        bytes &+= other.bytes
        vectorBytes &+= other.vectorBytes
        unscanned &+= other.unscanned
        isReady = isReady && other.isReady
        if lastFailure.isEmpty { lastFailure = other.lastFailure }
    }

    mutating func add(_ segment: Segment) {
        documents += segment.liveCount
        failures += segment.failedCount - segment.deferredCount
        terms += segment.terms.count
        postings += segment.postings.count
        bytes += segment.heapBytes
        vectorBytes += segment.vectorBytes
        unscanned += Int(segment.range.upperBound - (segment.unscanned ?? segment.range.upperBound))
    }

    func encode(into buffer: inout ByteBuffer) {
        for number in [documents, failures, terms, postings, bytes, vectorBytes, unscanned] {
            buffer.append(integer: number)
        }
        buffer.append(flag: isReady)
        buffer.append(strings: lastFailure)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        documents = try reader.readInteger()
        failures = try reader.readInteger()
        terms = try reader.readInteger()
        postings = try reader.readInteger()
        bytes = try reader.readInteger()
        vectorBytes = try reader.readInteger()
        unscanned = try reader.readInteger()
        isReady = try reader.readFlag()
        lastFailure = try reader.readStrings()
    }
}
