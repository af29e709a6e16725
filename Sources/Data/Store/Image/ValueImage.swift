public import Bytes

/// A composite value as it was at one moment. It shares its nodes with the key's value, so it costs only what changes.
///
/// A keyspace does not learn when that memory is freed, so this is only for keyspaces outside a node.
public final class FrozenValue {
    fileprivate let copy = OpenItem(key: Span(), headroom: 0, hasExpiry: false)

    public init(_ handle: KeyHandle, in keyspace: borrowing Keyspace) {
        let item = keyspace.place(handle, keyspace.kind(of: handle)).item
        item.compositeType.copy(item, to: copy) { $0.frozenCopy() }
    }

    deinit { copy.destroy() }

    /// Encodes a `ValueImage`.
    ///
    /// - Parameters:
    ///   - old: what the receiver has; nil sends the whole value.
    ///   - pieceBytes: a piece ends with the first entry that reaches this size.
    ///   - send: gets each piece of entries.
    /// - Returns: the header.
    public func encode(since old: FrozenValue?, pieceBytes: Int, send: (Span<UInt8>) -> Void)
        -> [UInt8]
    {
        let (item, type) = (copy.item, copy.item.compositeType)
        let base = old?.copy.item.kind == item.kind ? old?.copy.item : nil
        var piece = ByteBuffer()
        for index in 0..<type.treeCount {
            func add(_ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>, isRemoved: Bool) {
                ImageWriter.write(
                    isRemoved ? index | ValueImage.removalFlag : index, prefix, key, value, &piece)
                guard piece.count >= pieceBytes else { return }
                send(piece.readable)
                piece.removeAll()
            }
            type.withTree(index, of: item) { tree in
                guard let base else { return tree.forEachDifference(from: RankedTree(), add) }
                type.withTree(index, of: base) { tree.forEachDifference(from: $0, add) }
            }
        }
        if !piece.isEmpty { send(piece.readable) }
        let expected = base?.encodedHead ?? []
        var header = ByteBuffer()
        header.append(item.kind.rawValue)
        header.append(lengthPrefixed: expected.span)
        header.append(item.encodedHead)
        return withExtendedLifetime(old) { header.copyBytes() }
    }
}

/// One composite value, or its changes, in the encoding of `ImageFormat`. Unlike commands, it can express every state.
///
///     header = kind:1 base:string count:varint head
///     piece  = (tree:1 prefix:8 key:string value:string)*
///
/// `base` is the count and head of the value that the changes apply to, and empty for a whole value. 0x80 in `tree` marks a
/// removed entry. Entries are checked one by one, as in a snapshot, so the sender must be trusted like a snapshot.
public struct ValueImage {
    fileprivate static let removalFlag = 0x80

    /// The new head, with empty trees.
    private let value: CollectionPlace
    private let base: [UInt8]

    /// Throws if the header is malformed, or of an unknown type.
    public init(header: Span<UInt8>, _ extensions: Extensions) throws(DecodeError) {
        var reader = ByteReader(header)
        let kind = try reader.read(UInt8.self)
        guard ValueKind.composites ~= kind, let type = extensions.valueType(of: ValueKind(kind))
        else { throw .invalid("type") }
        base = try reader.readLengthPrefixed().copied
        _ = try reader.readCount()
        value = CollectionPlace(own: try type.decodeHead(&reader))
    }

    /// Whether it replaces a key's value, instead of changing it.
    public var isWhole: Bool { base.isEmpty }

    /// Whether it is whole, or the key has the value that the changes apply to.
    public func fits(_ handle: KeyHandle?, in keyspace: borrowing Keyspace) -> Bool {
        if isWhole { return true }
        guard let handle, keyspace.kind(of: handle) == value.item.kind else { return false }
        return keyspace.place(handle, value.item.kind).item.encodedHead == base
    }

    /// Whether all entries of a piece are well formed.
    public func isValid(_ piece: Span<UInt8>) -> Bool { read(piece, into: nil) }

    /// Sets or changes a key. Call it once, after `fits`.
    ///
    /// - Parameter pieces: passes each piece to its argument. All must be valid.
    public func store(
        at key: Span<UInt8>, in database: Int, of keyspace: inout Keyspace,
        pieces: ((Span<UInt8>) -> Bool) -> Void
    ) -> KeyHandle {
        guard !isWhole, let handle = keyspace.locate(key, in: database) else {
            invariant(isWhole, "changes of a value that is missing")
            pieces { read($0, into: value.item) }
            return keyspace.store(value, at: key, in: database)
        }
        let place = keyspace.place(handle, value.item.kind)
        place.closeEditLogs()
        place.change { open in
            open.item.compositeType.swapHeads(open.item, value.item)
            pieces { read($0, into: open.item) }
        }
        return handle
    }

    private func read(_ piece: Span<UInt8>, into item: Item?) -> Bool {
        let type = value.item.compositeType
        var reader = ByteReader(piece)
        do throws(DecodeError) {
            while reader.remaining > 0 {
                let tag = Int(try reader.read(UInt8.self))
                let prefix = try reader.read(UInt64.self)
                let key = try reader.readLengthPrefixed()
                let value = try reader.readLengthPrefixed()
                let (index, isRemoved) = (tag & ~Self.removalFlag, tag & Self.removalFlag != 0)
                guard index < type.treeCount else { return false }
                if let item {
                    _ = type.withTree(index, of: item) {
                        isRemoved ? $0.remove(prefix, key) : $0.insert(prefix, key, value)
                    }
                } else if !isRemoved, !type.isValid(key: key, value: value, inTree: index) {
                    return false
                }
            }
        } catch { return false }
        return true
    }
}

extension Item {
    fileprivate var encodedHead: [UInt8] {
        var bytes = ByteBuffer()
        compositeType.encodeHead(of: self, into: &bytes)
        return bytes.copyBytes()
    }
}
