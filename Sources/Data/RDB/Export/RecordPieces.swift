internal import Bytes
internal import Commands
public import Store

/// Writes a key's RDB record in pieces, with the value as it was at the first piece.
///
/// A record begins with its number of elements, and a file cannot take anything back. So later edits must be undone. For strings,
/// hashes, sets and sorted sets the `EditLog` has the old contents. Lists and streams change at their ends, so both ends are taken
/// at the beginning: the front as the first piece, and the back as the `tail`, which the caller writes last. An edit of what is
/// left between them ends the record. A `ChunkedValue` keeps its head and tail, but its chunks may show later edits, unless those overwrite.
/// Other composite values are written as one piece.
public struct RecordPieces: ~Copyable {
    public enum Failure: Error {
        case changed
        /// An element, or the consumer groups of a stream, exceed `elementBytesMax`.
        case oversized
    }

    /// Of the first piece, and of the tail of a list. Consumers of a queue may take as much while the rest is sent.
    private static let endBytes = 2 << 20

    public var piece = DumpWriter()
    public private(set) var tail = DumpWriter()
    public private(set) var position: ExportPosition
    private let dialect: DumpDialect?
    private let elementBytesMax: Int
    private var isOversized = false

    /// - Parameter dialect: nil leaves out the expiries of fields.
    public init(at position: ExportPosition, _ dialect: DumpDialect?, elementBytesMax: Int = .max) {
        self.position = position
        self.dialect = dialect
        self.elementBytesMax = elementBytesMax
    }

    /// Passes a whole record to `body`, for a value that cannot change meanwhile.
    static func write(
        _ handle: KeyHandle, in keyspace: borrowing Keyspace, _ dialect: DumpDialect,
        _ body: (Span<UInt8>) -> Void
    ) {
        var pieces = RecordPieces(at: ExportPosition(log: 0), dialect)
        do throws(Failure) {
            try pieces.begin(handle, keyspace)
            while true {
                body(pieces.piece.bytes.readable)
                if pieces.position.isComplete { return body(pieces.tail.bytes.readable) }
                pieces.piece = DumpWriter()
                try pieces.resume(handle, keyspace, after: [])
            }
        } catch { invariantFailed("a value without edits or limits is \(error)") }
    }

    /// Writes the first piece and the tail.
    public mutating func begin(_ handle: KeyHandle, _ keyspace: borrowing Keyspace) throws(Failure)
    {
        let kind = keyspace.kind(of: handle)
        let composite = kind.isComposite ? keyspace.dumpable(handle) : nil
        var type = composite.map { Swift.type(of: $0).dumpType } ?? DumpFormat.ValueType(kind)
        if kind == .hash, let dialect, let first = keyspace.hash(handle).nextTime {
            type = dialect != .valkey ? .timedHash : .earlyTimedHash
            position.firstExpiry = first
        }
        if kind == .stream { type = keyspace.stream(handle).dumpType(in: dialect, keyspace.limits) }
        position.time = keyspace.expiryTime
        piece.beginRecord(
            keyspace.key(of: handle), type.rawValue, expiry: keyspace.absoluteExpiry(of: handle))
        if type == .timedHash { piece.append(milliseconds: position.firstExpiry - keyspace.ahead) }
        switch kind {
        case .string:
            position.endOffset = keyspace.length(ofString: handle)
            piece.append(length: position.endOffset)
        case .list: setTailAside(keyspace.list(handle))
        case .hash: piece.append(length: keyspace.hash(handle).count)
        case .set: piece.append(length: keyspace.set(handle).count)
        case .sortedSet: piece.append(length: keyspace.sortedSet(handle).count)
        case .stream: try setTailAside(keyspace.stream(handle), as: type)
        default:
            if let value = keyspace.chunked(handle) {
                value.appendHead(to: &piece)
                value.appendTail(to: &tail)
                position.endOffset = value.chunkedBytes
                break
            }
            if keyspace.hasPayload(handle, longerThan: elementBytesMax) { throw .oversized }
            composite?.dump(to: &piece, bytesMax: .max)
        }
        try add(handle, keyspace, undoing: [], upTo: Self.endBytes)
    }

    /// Writes the next piece.
    ///
    /// - Parameter edits: those after `position.edits`.
    public mutating func resume(
        _ handle: KeyHandle, _ keyspace: borrowing Keyspace, after edits: [ValueEdit]
    )
        throws(Failure)
    {
        for edit in edits {
            switch edit {
            case .member, .bytes: continue
            case .list(let edit): try follow(edit)
            case .stream(let edit): try follow(edit)
            case .command(_, _, let overwrites): if overwrites { throw .changed }
            }
            position.edits += 1
        }
        try add(handle, keyspace, undoing: edits, upTo: Feed.pageBytes)
    }

    private mutating func add(
        _ handle: KeyHandle, _ keyspace: borrowing Keyspace, undoing edits: [ValueEdit],
        upTo limit: Int
    ) throws(Failure) {
        switch keyspace.kind(of: handle) {
        case .string: addBytes(handle, keyspace, undoing: edits, upTo: limit)
        case .hash, .set, .sortedSet: addMembers(handle, keyspace, undoing: edits, upTo: limit)
        case .list:
            keyspace.list(handle).forEach(in: position.offset..<position.endOffset) {
                if fits($0) { piece.append($0) }
                position.offset += 1
                return piece.bytes.count < limit
            }
            position.isComplete = position.offset == position.endOffset
        case .stream:
            keyspace.stream(handle).forEachBlock(from: position.next) { id, block in
                position.next = id
                guard id < position.end, piece.bytes.count < limit else { return false }
                if fits(block) { piece.append(block: block, id) }
                return true
            }
            position.isComplete = position.next >= position.end
        default:
            let rest = position.offset..<position.endOffset
            position.offset =
                keyspace.chunked(handle)?.appendChunks(rest, to: &piece, upTo: limit)
                ?? rest.upperBound
            position.isComplete = position.offset == position.endOffset
        }
        if isOversized { throw .oversized }
    }

    private mutating func fits(_ element: Span<UInt8>) -> Bool {
        if element.count > elementBytesMax { isOversized = true }
        return !isOversized
    }

    // MARK: Old contents

    private mutating func addBytes(
        _ handle: KeyHandle, _ keyspace: borrowing Keyspace, undoing edits: [ValueEdit],
        upTo limit: Int
    ) {
        let range = position.offset..<min(position.endOffset, position.offset + limit)
        var bytes = keyspace.withBytes(of: handle) { $0.extracting(range).copied }
        for case .bytes(let written, let old) in edits.reversed() {
            let start = written.lowerBound
            for at in (start..<start + old.count).clamped(to: range) {
                bytes[at - range.lowerBound] = old[at - start]
            }
        }
        piece.append(raw: bytes.span)
        (position.offset, position.isComplete) = (
            range.upperBound, range.upperBound == position.endOffset
        )
    }

    private mutating func addMembers(
        _ handle: KeyHandle, _ keyspace: borrowing Keyspace, undoing edits: [ValueEdit],
        upTo limit: Int
    ) {
        let kind = keyspace.kind(of: handle)
        let ahead = keyspace.ahead
        let cursor = position.next.sequence
        var edited = Set<[UInt8]>()
        var originals: [(name: [UInt8], state: MemberState)] = []
        for case .member(let name, let old) in edits
        where keyspace.scanCursor(after: name.span) > cursor && edited.insert(name).inserted {
            if let old, old.time ?? .max > position.time { originals.append((name, old)) }
        }
        let next = keyspace.scanMembers(of: handle, from: cursor, at: position.time) {
            name, value, score, time in
            if fits(name), fits(value), edited.isEmpty || !edited.contains(name.copied) {
                add(name, value, score, time, kind, ahead: ahead)
            }
            return piece.bytes.count < limit
        }
        for (name, old) in originals
        where next == 0 || keyspace.scanCursor(after: name.span) <= next {
            add(name.span, old.value.span, old.score, old.time, kind, ahead: ahead)
        }
        position.next.sequence = next
        position.isComplete = next == 0
    }

    private mutating func add(
        _ name: Span<UInt8>, _ value: Span<UInt8>, _ score: Double, _ time: Int64?,
        _ kind: ValueKind,
        ahead: Int64
    ) {
        let first = position.firstExpiry
        let timed = position.firstExpiry > 0 ? dialect : nil
        if timed != nil, timed != .valkey {
            piece.append(length: time.map { Int($0 - first) + 1 } ?? 0)
        }
        piece.append(name)
        if kind == .hash { piece.append(value) }
        if kind == .sortedSet { piece.append(score) }
        if timed == .valkey { piece.append(milliseconds: time.map { $0 - ahead } ?? -1) }
    }

    // MARK: Ends

    private mutating func setTailAside(_ list: ListValue) {
        piece.append(length: list.count)
        var start = list.count
        var bytes = 0
        while bytes < Self.endBytes, let count = list.withElement(at: start - 1, { $0.count }) {
            start = start - 1
            bytes += count + 4
        }
        list.forEach(in: start..<list.count) {
            if fits($0) { tail.append($0) }
            return true
        }
        position.endOffset = start
    }

    private mutating func setTailAside(_ stream: StreamValue, as type: DumpFormat.ValueType)
        throws(Failure)
    {
        var pending = dialect == .newestRedis ? stream.trackedCounts(at: 0).messages : 0
        stream.forEachGroup { _, group in
            pending += stream.pendingCount(of: group) + stream.consumerCount(of: group)
            return true
        }
        guard pending <= elementBytesMax / 48 else { throw .oversized }
        piece.append(length: stream.blockCount)
        stream.forEachBlock(from: .max) { id, block in
            if fits(block) { tail.append(block: block, id) }
            position.end = id
            return false
        }
        stream.appendHeadAndGroups(as: type, to: &tail)
    }

    /// Keeps the position on the same elements.
    private mutating func follow(_ edit: ListEdit) throws(Failure) {
        let unsent = position.offset..<position.endOffset
        var shift = 0
        switch edit {
        case .inserted(_, let index, _):
            guard index <= unsent.lowerBound || index >= unsent.upperBound else { throw .changed }
            if index <= unsent.lowerBound { shift = 1 }
        case .replaced(let index, _): if unsent.contains(index) { throw .changed }
        case .kept(let range):
            guard unsent.clamped(to: range) == unsent else { throw .changed }
            shift = -range.lowerBound
        case .removed(_, let indices, _):
            guard !indices.contains(where: unsent.contains) else { throw .changed }
            shift = -indices.count { $0 < unsent.lowerBound }
        }
        (position.offset, position.endOffset) = (
            unsent.lowerBound + shift, unsent.upperBound + shift
        )
    }

    private func follow(_ edit: StreamEdit) throws(Failure) {
        let unsent = position.next..<position.end
        if case .deleted(let ids) = edit, ids.contains(where: { unsent.contains($0) }) {
            throw .changed
        }
        if case .trimmed(let first) = edit, first ?? .max > unsent.lowerBound { throw .changed }
    }
}
