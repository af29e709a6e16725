internal import Bytes
internal import HeapModule
public import RESP

/// A document that a query has found.
public struct Row {
    /// What a `Selection` loads.
    public struct Content {
        /// One for each of `Selection.loads`.
        public var values: [Value] = []
        /// With `Selection.loadsAll`, names and values in turn: a hash's fields, or `$` and the JSON text.
        public var fields: [[UInt8]] = []

        public init(values: [Value] = [], fields: [[UInt8]] = []) {
            self.values = values
            self.fields = fields
        }

        /// Writes a map of the values that have a name and are not missing, and then of the fields that have other names.
        public func write(naming names: [[UInt8]?], to reply: inout ReplyWriter) {
            let own = zip(names, values).compactMap { name, value in
                value.isMissing ? nil : name.map { ($0, value) }
            }
            let taken = fields.isEmpty ? [] : Set(own.map(\.0))
            let others = stride(from: 0, to: fields.count - 1, by: 2).filter {
                !taken.contains(fields[$0])
            }
            reply.map(own.count + others.count)
            for (name, value) in own {
                reply.bulk(name.span)
                value.write(to: &reply)
            }
            for at in others {
                for text in fields[at...at + 1] { reply.bulk(text.span) }
            }
        }
    }

    /// In a reply of the kind `tags`, a tag instead.
    public let key: [UInt8]
    public let position: UInt64
    /// 0 unless the plan needs scores.
    public let score: Double
    /// The value by which the best rows are chosen: the distance of KNN, else the sort key, else the score.
    public var rank = Value.missing
    /// Only for KNN with `SORTBY`, which orders the nearest rows.
    public var sortKey = Value.missing
    /// Nil if it was not requested.
    public var content: Content?

    /// About its size in memory.
    public var byteCount: Int {
        var bytes = 160 + key.count + rank.byteCount + sortKey.byteCount
        for value in content?.values ?? [] { bytes += value.byteCount }
        for field in content?.fields ?? [] { bytes += 56 + field.count }
        return bytes
    }

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(string: key)
        bytes.append(varint: position)
        bytes.append(double: score)
        rank.encode(into: &bytes)
        sortKey.encode(into: &bytes)
        bytes.append(flag: content != nil)
        guard let content else { return }
        bytes.append(integer: content.values.count)
        for value in content.values { value.encode(into: &bytes) }
        bytes.append(strings: content.fields)
    }
}

extension Row {
    init(from reader: inout ByteReader) throws(DecodeError) {
        key = try reader.readString()
        position = try reader.readVarint()
        score = try reader.readDouble()
        rank = try Value(from: &reader)
        sortKey = try Value(from: &reader)
        guard try reader.readFlag() else { return }
        var values: [Value] = []
        for _ in 0..<(try reader.readCount()) { values.append(try Value(from: &reader)) }
        content = Content(values: values, fields: try reader.readStrings())
    }
}

/// The top N rows by `Row.rank`. Ties are broken by key, so the result does not depend on the order of arrival.
public struct TopRows {
    private struct Ranked: Comparable {
        let row: Row
        let isDescending: Bool

        static func == (one: Self, other: Self) -> Bool { one.row.key == other.row.key }

        static func < (one: Self, other: Self) -> Bool {
            other.follows(one.row.rank, key: one.row.key.span)
        }

        func follows(_ rank: Value, key: Span<UInt8>) -> Bool {
            let order = rank.compare(to: row.rank, isDescending: isDescending)
            return (order != 0 ? order : key.compare(to: row.key.span)) < 0
        }
    }

    private var heap = Heap<Ranked>()
    /// The last row, once there are `capacity`.
    private var threshold: Ranked?
    private let capacity: Int
    private let isDescending: Bool
    public private(set) var byteCount = 0

    public init(capacity: Int, isDescending: Bool) {
        self.capacity = capacity
        self.isDescending = isDescending
    }

    public var count: Int { heap.count }
    public var unordered: [Row] { heap.unordered.map(\.row) }

    /// The rank of the last row, once there are `capacity`.
    var lastRank: Value? { threshold?.row.rank }

    /// Whether `insert` would keep such a row.
    func admits(_ rank: Value, key: Span<UInt8>) -> Bool {
        capacity > 0 && threshold?.follows(rank, key: key) != false
    }

    /// O(log count). Not after `popLast`.
    public mutating func insert(_ row: Row) {
        guard admits(row.rank, key: row.key.span) else { return }
        if heap.count == capacity { _ = popLast() }
        heap.insert(Ranked(row: row, isDescending: isDescending))
        byteCount += row.byteCount
        if heap.count == capacity { threshold = heap.max }
    }

    /// O(log count).
    public mutating func popLast() -> Row? {
        let row = heap.popMax()?.row
        byteCount -= row?.byteCount ?? 0
        return row
    }
}
