internal import Bytes

/// What XINFO STREAM says of a stream besides its entries.
public struct StreamHead: Sendable, Equatable {
    /// The number of entries.
    public internal(set) var count = 0
    /// The greatest id that the stream ever had.
    public var lastID = StreamID.zero
    /// The first entry's id; zero if there is none.
    public internal(set) var firstID = StreamID.zero
    /// The greatest id that XDEL has removed.
    public var maxDeletedID = StreamID.zero
    /// The number of entries ever added.
    public var entriesAdded: Int64 = 0
    /// The next number for a group, consumer or producer, or the next serial.
    var nextNumber: UInt64 = 1
}

/// The fields and values of a new entry, packed as in a block.
public struct StreamDraft: ~Copyable {
    fileprivate var fields = ByteBuffer()
    fileprivate var values = ByteBuffer()
    public private(set) var count = 0
    /// The bytes of all fields and values, unpacked.
    public private(set) var textBytes = 0

    public init() {}

    public mutating func append(_ field: Span<UInt8>, _ value: Span<UInt8>) {
        fields.append(packed: field)
        values.append(packed: value)
        count += 1
        textBytes += field.count + value.count
    }
}

/// How far to trim a stream.
public enum StreamTrimming: Sendable {
    /// Trims to at most this many entries.
    case length(Int)
    /// To entries from this id on.
    case from(StreamID)
}

/// Where the last lookup in a stream ended, so that lookups of ascending ids read each block once. Valid until an entry
/// is added or removed.
public struct StreamCursor: Sendable {
    fileprivate var rank = -1
    fileprivate var id = StreamID.zero
    fileprivate var offset = 0
}

extension StreamCursor {
    /// Before the first lookup.
    public static let start = StreamCursor()
}

/// A stream. Its entries are in blocks, and the blocks in a tree by their first ids.
struct StreamTrees: ~Copyable {
    /// Prefix: the milliseconds of a block's first id. Key: its sequence number. Value: a `StreamBlock`.
    var blocks = RankedTree()
    /// Groups, consumers, pending entries and producers: see `StreamTrees+Groups.swift`, `+Order` and `+Producers`.
    var records = RankedTree()
    var head = StreamHead()

    // MARK: Reading

    /// Calls `body` with the entries from `first` to `last`, in either direction, until it returns false.
    func forEach(
        from first: StreamID, through last: StreamID, descending: Bool = false,
        _ body: (borrowing StreamEntry) -> Bool
    ) {
        guard first <= last, blocks.count > 0 else { return }
        let low = rank(of: first)
        let ranks = descending ? low..<rank(of: last) + 1 : low..<blocks.count
        blocks.forEach(in: ranks, descending: descending) { milliseconds, key, bytes in
            let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
            guard block.id <= last else { return descending }
            return descending
                ? Self.visitBackwards(block, first, last, body)
                : Self.visit(block, first, last, body)
        }
    }

    private static func visit(
        _ block: borrowing StreamBlock, _ first: StreamID, _ last: StreamID,
        _ body: (borrowing StreamEntry) -> Bool
    ) -> Bool {
        var at = block.start
        while at < block.end {
            let entry = block.entry(at: at)
            // After XSETID, a deleted entry may have a greater id than those behind it.
            if !entry.isDeleted {
                if entry.id > last { return false }
                if entry.id >= first, !body(entry) { return false }
            }
            at = entry.end
        }
        return true
    }

    private static func visitBackwards(
        _ block: borrowing StreamBlock, _ first: StreamID, _ last: StreamID,
        _ body: (borrowing StreamEntry) -> Bool
    ) -> Bool {
        let start = block.start
        var at = block.end
        while at > start {
            at = block.entry(before: at)
            let entry = block.entry(at: at)
            if entry.id < first { return false }
            if !entry.isDeleted, entry.id <= last, !body(entry) { return false }
        }
        return true
    }

    /// The rank of the block that holds `id` or would hold it.
    func rank(of id: StreamID) -> Int {
        let place = blocks.rank(id.milliseconds, StreamWords(key: id.sequence).span)
        return place.found ? place.rank : max(place.rank - 1, 0)
    }

    /// About how many entries there are behind `id`, and not fewer unless blocks differ much in size. O(log n).
    func countAtMost(after id: StreamID) -> Int {
        guard head.count > 0, id < head.lastID else { return 0 }
        return min(
            head.count, (blocks.count - rank(of: id)) * max(100, head.count / blocks.count + 1))
    }

    static func blockID(_ milliseconds: UInt64, _ key: Span<UInt8>) -> StreamID {
        StreamID(milliseconds, StreamWords.read(key, 0).byteSwapped)
    }

    /// The id of the first entry or of the last; nil if there is none.
    func edge(last: Bool) -> StreamID? {
        var edge: StreamID?
        forEach(from: .zero, through: .max, descending: last) {
            edge = $0.id
            return false
        }
        return edge
    }

    private var lastBlockID: StreamID? { blocks.count > 0 ? blockID(at: blocks.count - 1) : nil }

    private func blockID(at rank: Int) -> StreamID {
        blocks.withEntry(at: rank) { milliseconds, key, _ in Self.blockID(milliseconds, key) }
    }

    /// Calls `body` with an entry. Returns false if there is none.
    func withEntry(
        _ id: StreamID, _ cursor: inout StreamCursor, _ body: (borrowing StreamEntry) -> Void
    )
        -> Bool
    {
        guard blocks.count > 0 else { return false }
        let rank = rank(of: id)
        let before = cursor
        let (found, offset): (StreamID?, Int) = blocks.withEntry(at: rank) {
            milliseconds, key, bytes in
            let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
            var at = before.rank == rank && before.id <= id ? before.offset : block.start
            while at < block.end {
                let entry = block.entry(at: at)
                if !entry.isDeleted, entry.id >= id {
                    if entry.id == id { body(entry) }
                    return (entry.id, at)
                }
                at = entry.end
            }
            return (nil, at)
        }
        cursor = StreamCursor(rank: rank, id: id, offset: offset)
        return found == id
    }

    // MARK: Adding

    /// Adds an entry, whose id must be greater than all before.
    mutating func append(_ id: StreamID, _ draft: borrowing StreamDraft, _ limits: EncodingLimits) {
        invariant(id > head.lastID, "a stream's ids ascend")
        var pack = ByteBuffer()
        var blockID = id
        var elements = 0
        var hasSameFields = true
        if blocks.count > 0 {
            blocks.withEntry(at: blocks.count - 1) { milliseconds, key, bytes in
                let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
                guard bytes.count + draft.textBytes < limits.streamNodeMaxBytes,
                    block.count + block.deleted < limits.streamNodeMaxEntries
                else { return }
                blockID = block.id
                elements = PackedElement.count(of: bytes)
                hasSameFields = block.hasFields(draft)
                pack.reserve(bytes.count + 2 * draft.textBytes + 64)
                block.copy(count: block.count + 1, deleted: block.deleted, to: &pack)
            }
        }
        if pack.isEmpty {
            pack.append(repeating: 0, count: PackedElement.headerBytes)
            pack.append(packed: 1)
            pack.append(packed: 0)
            pack.append(packed: Int64(draft.count))
            pack.append(draft.fields.readable)
            pack.append(packed: 0)
            elements = 4 + draft.count
        }
        pack.append(packed: hasSameFields ? StreamBlock.sameFieldsFlag : 0)
        pack.append(packed: Int64(truncatingIfNeeded: id.milliseconds &- blockID.milliseconds))
        pack.append(packed: Int64(truncatingIfNeeded: id.sequence &- blockID.sequence))
        var size = 3 + draft.count
        if hasSameFields {
            pack.append(draft.values.readable)
        } else {
            size += 1 + draft.count
            pack.append(packed: Int64(draft.count))
            draft.interleave(to: &pack)
        }
        pack.append(packed: Int64(size))
        store(&pack, elements: elements + size + 1, at: blockID)
        head.count += 1
        head.entriesAdded &+= 1
        head.lastID = id
        if head.count == 1 { head.firstID = id }
    }

    /// Adds a block from outside behind all others. Returns false if that is impossible.
    mutating func append(block: Span<UInt8>, _ id: StreamID) -> Bool {
        guard StreamBlock.isValid(block) else { return false }
        let view = StreamBlock(block, id)
        if let last = lastBlockID {
            // Trimming can leave a first block without entries, but no other.
            guard view.count > 0, last < id, edge(last: true) ?? .zero < id else { return false }
        }
        var first: StreamID?
        var previous: StreamID?
        var at = view.start
        while at < view.end {
            let entry = view.entry(at: at)
            at = entry.end
            if entry.isDeleted { continue }
            guard previous.map({ $0 < entry.id }) ?? (entry.id >= id) else { return false }
            previous = entry.id
            if first == nil { first = entry.id }
        }
        if head.count == 0 { head.firstID = first ?? .zero }
        head.count += view.count
        _ = blocks.insert(id.milliseconds, StreamWords(key: id.sequence).span, block)
        return true
    }

    /// Completes a listpack and makes it the block that begins with `id`.
    private mutating func store(_ pack: inout ByteBuffer, elements: Int, at id: StreamID) {
        pack.append(PackedElement.terminator)
        pack.overwrite(littleEndian: UInt32(pack.count), at: 0)
        pack.overwrite(littleEndian: UInt16(min(elements, 0xffff)), at: 4)
        _ = blocks.insert(id.milliseconds, StreamWords(key: id.sequence).span, pack.readable)
    }

    // MARK: Removing

    /// Removes what trimming has left of a stream without entries, if new ids may be smaller.
    mutating func removeDeletedBlocks(after id: StreamID) {
        while head.count == 0, let last = lastBlockID, last > id {
            blocks.remove(at: blocks.count - 1)
        }
    }

    /// Removes the entries with these ids, which must ascend, and returns those that there were. Reads each block once.
    mutating func remove(_ ids: [StreamID]) -> [StreamID] {
        var removed: [StreamID] = []
        var next = 0
        while next < ids.count, blocks.count > 0 {
            let rank = rank(of: ids[next])
            let end = rank + 1 < blocks.count ? blockID(at: rank + 1) : nil
            let start = next
            while next < ids.count, end.map({ ids[next] < $0 }) ?? true { next += 1 }
            var wanted = start
            let found = entries(inBlock: rank, from: ids[start], through: ids[next - 1]).filter {
                while ids[wanted] < $0.id { wanted += 1 }
                return ids[wanted] == $0.id
            }
            remove(found, inBlock: rank)
            removed += found.map(\.id)
        }
        return removed
    }

    /// An entry, and where it begins in its block.
    typealias Place = (id: StreamID, offset: Int)

    func entries(inBlock rank: Int, from first: StreamID = .zero, through last: StreamID = .max)
        -> [Place]
    {
        var places: [Place] = []
        blocks.withEntry(at: rank) { milliseconds, key, bytes in
            _ = Self.visit(StreamBlock(bytes, Self.blockID(milliseconds, key)), first, last) {
                places.append(($0.id, $0.offset))
                return true
            }
        }
        return places
    }

    /// Removes entries of a block, and the block with its last entry. The caller updates `head.firstID`.
    mutating func remove(_ places: [Place], inBlock rank: Int) {
        guard !places.isEmpty else { return }
        let count = blocks.withEntry(at: rank) { _, _, bytes in StreamBlock(bytes, .zero).count }
        if places.count == count {
            blocks.remove(at: rank)
        } else {
            markDeleted(places.map(\.offset), inBlock: rank)
        }
        head.count -= places.count
    }

    /// Sets the flag of the entries at these offsets in a block.
    private mutating func markDeleted(_ offsets: [Int], inBlock rank: Int) {
        var pack = ByteBuffer()
        var id = StreamID.zero
        var elements = 0
        blocks.withEntry(at: rank) { milliseconds, key, bytes in
            let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
            id = block.id
            elements = PackedElement.count(of: bytes)
            block.copy(
                count: block.count - offsets.count, deleted: block.deleted + offsets.count,
                to: &pack)
            let shift = pack.count - block.end
            var written = pack.mutableReadable
            for offset in offsets { written[offset + shift] |= UInt8(StreamBlock.deletedFlag) }
        }
        store(&pack, elements: elements, at: id)
    }

    /// Removes entries from the front.
    ///
    /// - Parameters:
    ///   - wholeBlocks: leave a block of which only a part is to go.
    ///   - limit: end before the block with which more entries would be removed; 0 for no limit.
    /// - Returns: the number of entries removed.
    mutating func trim(_ trimming: StreamTrimming, wholeBlocks: Bool, limit: Int) -> Int {
        var removed = 0
        while blocks.count > 0 {
            if case .length(let length) = trimming, head.count <= length { break }
            let (count, last) = blocks.withEntry(at: 0) { milliseconds, key, bytes in
                let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
                return (block.count, block.lastID)
            }
            if limit > 0, removed + count > limit { break }
            if trimming.removesWhole(count, upTo: last, of: head.count) {
                blocks.remove(at: 0)
                head.count -= count
                removed += count
                continue
            }
            if !wholeBlocks { removed += trimFirstBlock(trimming) }
            break
        }
        if head.count == 0 || removed > 0 { head.firstID = edge(last: false) ?? .zero }
        return removed
    }

    private mutating func trimFirstBlock(_ trimming: StreamTrimming) -> Int {
        var offsets: [Int] = []
        let count = head.count
        blocks.withEntry(at: 0) { milliseconds, key, bytes in
            let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
            _ = Self.visit(block, .zero, .max) { entry in
                switch trimming {
                case .length(let length): if count - offsets.count <= length { return false }
                case .from(let id): if entry.id >= id { return false }
                }
                offsets.append(entry.offset)
                return true
            }
        }
        if !offsets.isEmpty { markDeleted(offsets, inBlock: 0) }
        head.count -= offsets.count
        return offsets.count
    }

    // MARK: Invariants

    /// Checks the whole stream. O(n), for tests and the simulator.
    func checkInvariants() {
        blocks.checkInvariants()
        records.checkInvariants()
        var count = 0
        var previous: StreamID?
        blocks.forEach(in: 0..<blocks.count) { milliseconds, key, bytes in
            invariant(StreamBlock.isValid(bytes), "a stream's block is damaged")
            let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
            count += block.count
            var at = block.start
            while at < block.end {
                let entry = block.entry(at: at)
                at = entry.end
                if entry.isDeleted { continue }
                invariant(previous.map { $0 < entry.id } ?? true, "a stream's ids do not ascend")
                previous = entry.id
            }
            return true
        }
        invariant(count == head.count, "a stream's count is wrong")
        invariant(edge(last: false) ?? .zero == head.firstID, "a stream's first id is wrong")
        invariant(edge(last: true) ?? .zero <= head.lastID, "a stream's last id is too small")
        checkRecords()
    }
}

extension StreamBlock {
    /// Whether an entry would have the same fields as the block.
    fileprivate func hasFields(_ draft: borrowing StreamDraft) -> Bool {
        guard draft.count == fieldCount else { return false }
        let fields = draft.fields.readable
        guard self.fields + fields.count < bytes.count else { return false }
        return ContentOrder.equal(
            bytes.extracting(self.fields..<self.fields + fields.count), fields)
    }

    /// Appends the block with other counts, up to the last entry; the header is still empty.
    fileprivate func copy(count: Int, deleted: Int, to pack: inout ByteBuffer) {
        pack.append(repeating: 0, count: PackedElement.headerBytes)
        pack.append(packed: Int64(count))
        pack.append(packed: Int64(deleted))
        pack.append(bytes.extracting(rest..<end))
    }
}

extension StreamDraft {
    /// Appends each field with its value.
    fileprivate func interleave(to pack: inout ByteBuffer) {
        var (field, value) = (0, 0)
        for _ in 0..<count {
            field = Self.copy(fields.readable, field, to: &pack)
            value = Self.copy(values.readable, value, to: &pack)
        }
    }

    private static func copy(
        _ elements: Span<UInt8>, _ at: Int, to pack: inout ByteBuffer
    ) -> Int {
        let end = StreamBlock.skip(elements, at, elements: 1)
        pack.append(elements.extracting(at..<end))
        return end
    }
}
