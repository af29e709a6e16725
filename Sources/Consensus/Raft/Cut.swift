public import Bytes

/// A consistent cut: a position in each group's log, all as of one moment. The entries up to there include all that were
/// committed by that moment, and none that was proposed after it. `docs/developing/correctness.md` explains how a cut is taken.
///
///     cut      = i64 time | varint count | position ... | varint count | label ...
///     position = varint group | varint index | varint term
///     label    = u64 id | i64 time | varint length | text
public struct Cut: Equatable, Sendable {
    /// The last entry of a group that belongs to a cut.
    public struct Position: Equatable, Sendable {
        public var group: GroupID
        public var index: LogIndex
        public var term: Term

        public init(group: GroupID, index: LogIndex, term: Term) {
            self.group = group
            self.index = index
            self.term = term
        }
    }

    /// A destructive command that has asked for a cut before it.
    public struct Label: Equatable, Sendable {
        /// Random. A label may be logged more than once.
        public var id: UInt64
        /// When the command arrived, in Unix milliseconds.
        public var time: Int64
        /// Such as `FLUSHALL` or `FLUSHDB 3`.
        public var text: String

        public init(id: UInt64, time: Int64, text: String) {
            self.id = id
            self.time = time
            self.text = text
        }
    }

    /// The moment in Unix milliseconds, by the wall clock of the node that took the cut.
    public var time: Int64
    /// By ascending group.
    public var positions: [Position]
    /// The commands that had arrived before the moment, and began after it.
    public var labels: [Label]

    public init(time: Int64, positions: [Position], labels: [Label] = []) {
        self.time = time
        self.positions = positions
        self.labels = labels
    }

    /// Nil if the group is not in the cut. O(groups).
    public func position(of group: GroupID) -> Position? { positions.first { $0.group == group } }
}

extension Cut {
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: time)
        bytes.append(varint: UInt64(positions.count))
        for position in positions {
            bytes.append(varint: UInt64(position.group.raw))
            bytes.append(varint: position.index)
            bytes.append(varint: position.term)
        }
        bytes.append(varint: UInt64(labels.count))
        for label in labels { label.encode(into: &bytes) }
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(time: try reader.read(Int64.self), positions: [])
        for _ in 0..<(try reader.readCount()) {
            let group = GroupID(try reader.readNumber("group"))
            if let last = positions.last, last.group >= group { throw .invalid("order of groups") }
            positions.append(
                Position(
                    group: group, index: try reader.readVarint(), term: try reader.readVarint()))
        }
        for _ in 0..<(try reader.readCount()) { labels.append(try Label(from: &reader)) }
    }

    /// Reads the payload of an entry of kind `cut`.
    public init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try self.init(from: &reader)
    }
}

extension Cut.Label {
    public func encode(into bytes: inout ByteBuffer) {
        let utf8 = Array(text.utf8)
        bytes.append(littleEndian: id)
        bytes.append(littleEndian: time)
        bytes.append(lengthPrefixed: utf8.span)
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        let id = try reader.read(UInt64.self)
        let time = try reader.read(Int64.self)
        let text = try reader.readLengthPrefixed()
        // So that many labels fit into one entry, even if each byte becomes a replacement character.
        guard text.count <= 32 else { throw .invalid("length of a label") }
        self.init(id: id, time: time, text: text.text)
    }

    /// Reads the payload of an entry of kind `missedCut`.
    public init(decoding payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try self.init(from: &reader)
    }
}
