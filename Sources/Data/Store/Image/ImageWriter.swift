internal import Bytes
internal import Tiering

/// Writes keys in the format of `ImageFormat`, in slices.
struct ImageWriter: ~Copyable {
    /// The header, until it has been written.
    private var header = ByteBuffer()
    private var checksum: UInt32 = 0
    private var keys: UInt64 = 0
    private var database = 0

    /// The item that was last written, if only in part; `position` is then the progress within its value.
    private var partial: Item?
    /// Bytes of a string, elements of a tree or list, or an offset in another pack.
    private var position = 0
    /// Whether the fields of a hash are written, and its times are next.
    private var isInTimes = false

    init() {}

    init(logTime: Int64, ahead: Int64, limits: EncodingLimits, keyCount: Int) {
        header.append(ImageFormat.magic)
        header.append(littleEndian: ImageFormat.version)
        header.append(littleEndian: logTime)
        header.append(littleEndian: ahead)
        for limit in limits.fields { header.append(varint: UInt64(limit)) }
        header.append(varint: UInt64(keyCount))
    }

    mutating func writeHeader(_ bytes: inout ByteBuffer) {
        guard !header.isEmpty else { return }
        bytes.append(header.readable)
        header = ByteBuffer()
    }

    /// Adds the bytes from `start` on to the checksum.
    mutating func sum(_ bytes: borrowing ByteBuffer, from start: Int) {
        let all = bytes.readable
        checksum = CRC32C.checksum(all.extracting(start..<all.count), continuing: checksum)
    }

    /// Appends the end of the image; `start` as in `sum`.
    mutating func writeEnd(_ bytes: inout ByteBuffer, from start: Int) {
        bytes.append(ImageFormat.end)
        bytes.append(varint: keys)
        sum(bytes, from: start)
        bytes.append(littleEndian: checksum)
    }

    /// Appends a key, or continues it, until `bytes` holds `limit` bytes. Returns whether the key
    /// is complete.
    mutating func write(
        _ item: Item, in database: Int, _ bytes: inout ByteBuffer, limit: Int
    ) -> Bool {
        if partial == nil {
            writeHead(item, in: database, &bytes)
            position = 0
        }
        partial = item
        guard writeValue(item, &bytes, limit) else { return false }
        partial = nil
        keys += 1
        return true
    }

    /// Whether the item's value is partly written. It must not be spilled then.
    func isWithin(_ item: Item) -> Bool { partial == item }

    /// Appends a whole value, without the count of its bytes or elements.
    static func writeWhole(_ item: Item, _ bytes: inout ByteBuffer) {
        var writer = ImageWriter()
        let isWhole = writer.writeValue(item, &bytes, .max)
        invariant(isWhole, "a value was cut without a limit")
    }

    private mutating func writeHead(
        _ item: Item, in database: Int, _ bytes: inout ByteBuffer
    ) {
        if database != self.database {
            self.database = database
            bytes.append(ImageFormat.database)
            bytes.append(varint: UInt64(database))
        }
        var tag = item.imageTagByte
        if item.hasExpiry { tag |= ImageFormat.expiryFlag }
        if item.isRaw, item.imageTag == .bytes { tag |= ImageFormat.rawFlag }
        bytes.append(tag)
        if item.hasExpiry { bytes.append(littleEndian: item.expiry) }
        bytes.append(lengthPrefixed: item.key)
        switch item.imageTag {
        case .integer, .composite: break
        case .bytes:
            let count = item.form == .cold ? item.coldBytes : item.stringBytes.count
            bytes.append(varint: UInt64(count))
        default: bytes.append(varint: UInt64(item.elementCount))
        }
    }

    private mutating func writeValue(
        _ item: Item, _ bytes: inout ByteBuffer, _ limit: Int
    ) -> Bool {
        switch item.form {
        case .integer:
            bytes.append(littleEndian: item.integer)
            return true
        case .embedded, .buffer, .shared:
            return writeString(item.stringBytes, &bytes, limit)
        case .listPack, .listTree:
            return writeList(item, &bytes, limit)
        case .hashPack:
            return writePack(item.pack, &bytes, limit) { pack, offset, bytes in
                bytes.append(lengthPrefixed: pack[offset])
                let value = pack.offset(after: offset)
                bytes.append(lengthPrefixed: pack[value])
                return pack.offset(after: value)
            }
        case .sortedSetPack:
            return writePack(item.pack, &bytes, limit) { pack, offset, bytes in
                let entry = pack[offset]
                bytes.append(entry.extracting(0..<8))
                bytes.append(lengthPrefixed: entry.extracting(8..<entry.count))
                return pack.offset(after: offset)
            }
        case .intset:
            let integers = item.integers
            while position < integers.count {
                if bytes.count >= limit { return false }
                bytes.append(littleEndian: integers[position])
                position += 1
            }
            return true
        case .hashTree:
            return unsafe writeTree(item.tree.pointee, &bytes, limit) { _, field, value, bytes in
                bytes.append(lengthPrefixed: field)
                bytes.append(lengthPrefixed: value)
            }
        case .setTree:
            return unsafe writeTree(item.tree.pointee, &bytes, limit) { _, member, _, bytes in
                bytes.append(lengthPrefixed: member)
            }
        case .sortedSetTrees:
            let trees = unsafe item.sortedSetTrees
            return unsafe writeTree(trees.pointee.byScore, &bytes, limit) {
                key, member, mark, bytes in
                let score = Score.fromSortKey(key, isNegativeZero: mark.count > 0)
                bytes.append(littleEndian: score.bitPattern)
                bytes.append(lengthPrefixed: member)
            }
        case .timedHash:
            let hash = item.timedHash
            if !isInTimes {
                guard writeValue(hash.fields, &bytes, limit) else { return false }
                bytes.append(varint: UInt64(hash.times.elementCount))
                isInTimes = true
                position = 0
            }
            guard writeValue(hash.times, &bytes, limit) else { return false }
            isInTimes = false
            return true
        case .composite: return writeComposite(item, &bytes, limit)
        case .cold:
            // In one piece, because a loaded copy may be gone by the next slice.
            invariant(position == 0, "a value was spilled while it was partly written")
            if let loaded = unsafe item.cold.pointee.loaded {
                Self.writeWhole(loaded, &bytes)
            } else {
                let stored = unsafe item.cold.pointee.stored
                unsafe item.cold.pointee.tier.withBytes(of: stored) { bytes.append($0) }
            }
            return true
        }
    }

    private mutating func writeString(
        _ string: Span<UInt8>, _ bytes: inout ByteBuffer, _ limit: Int
    ) -> Bool {
        // A long string is written in parts of at least 4 KB.
        let part = min(string.count - position, max(limit - bytes.count, 4096))
        bytes.append(string.extracting(position..<position + part))
        position += part
        return position == string.count
    }

    private mutating func writeList(
        _ item: Item, _ bytes: inout ByteBuffer, _ limit: Int
    ) -> Bool {
        let count = item.elementCount
        guard position < count else { return true }
        var done = position
        func write(_ element: Span<UInt8>) -> Bool {
            bytes.append(lengthPrefixed: element)
            done += 1
            return bytes.count < limit
        }
        if item.form == .listPack {
            let pack = item.pack
            _ = pack.lendRun(from: pack.offset(ofEntry: position), atMost: count, write)
        } else {
            unsafe item.listTree.pointee.forEach(in: position..<count, write)
        }
        position = done
        return position == count
    }

    private mutating func writePack(
        _ pack: Listpack, _ bytes: inout ByteBuffer, _ limit: Int,
        _ entry: (Listpack, Int, inout ByteBuffer) -> Int
    ) -> Bool {
        while position < pack.byteCount {
            if bytes.count >= limit { return false }
            position = entry(pack, position, &bytes)
        }
        return true
    }

    private mutating func writeComposite(_ item: Item, _ bytes: inout ByteBuffer, _ limit: Int)
        -> Bool
    {
        let type = item.compositeType
        if position == 0 { type.encodeHead(of: item, into: &bytes) }
        // Meanwhile `position` is relative to the current tree.
        var passed = 0
        defer { position += passed }
        for index in 0..<type.treeCount {
            let isWritten = type.withTree(index, of: item) { tree in
                if position < tree.count {
                    guard writeTree(tree, &bytes, limit, { Self.write(index, $0, $1, $2, &$3) })
                    else { return false }
                }
                position -= tree.count
                passed += tree.count
                return true
            }
            guard isWritten else { return false }
        }
        return true
    }

    /// Appends an entry of a composite value.
    static func write(
        _ tree: Int, _ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>,
        _ bytes: inout ByteBuffer
    ) {
        bytes.append(UInt8(tree))
        bytes.append(littleEndian: prefix)
        bytes.append(lengthPrefixed: key)
        bytes.append(lengthPrefixed: value)
    }

    private mutating func writeTree(
        _ tree: borrowing RankedTree, _ bytes: inout ByteBuffer, _ limit: Int,
        _ entry: (UInt64, Span<UInt8>, Span<UInt8>, inout ByteBuffer) -> Void
    ) -> Bool {
        var done = position
        tree.forEach(in: position..<tree.count) { prefix, key, value in
            entry(prefix, key, value, &bytes)
            done += 1
            return bytes.count < limit
        }
        position = done
        return position == tree.count
    }
}

extension Item {
    var imageTagByte: UInt8 { imageTag == .composite ? kind.compositeTag : imageTag.rawValue }

    var imageTag: ImageTag {
        switch form {
        case .integer: .integer
        case .embedded, .buffer, .shared: .bytes
        case .listPack, .listTree: .list
        case .hashPack: .hashPack
        case .hashTree: .hash
        case .intset: .intset
        case .setTree: .set
        case .sortedSetPack: .sortedSetPack
        case .sortedSetTrees: .sortedSet
        case .timedHash: timedHash.fields.form == .hashPack ? .timedHashPack : .timedHash
        case .composite: .composite
        case .cold: unsafe cold.pointee.tag
        }
    }
}

extension IdempotenceWindow {
    /// 31 bits, which are 0 for the default, as in images from before this setting.
    fileprivate var bits: Int { (size ^ Self().size) << 17 | (seconds ^ Self().seconds) }

    fileprivate init(bits: Int) {
        self.init()
        seconds = max(1, seconds ^ (bits & 0x1_ffff))
        size = max(1, size ^ (bits >> 17))
    }
}

extension EncodingLimits {
    /// The only one of `fields` that may exceed 32 bits.
    static let wideField = 6

    /// The limits in the order of an image's header.
    public var fields: [Int] {
        [
            hashMaxListpackEntries, hashMaxListpackValue, setMaxIntsetEntries,
            zsetMaxListpackEntries, zsetMaxListpackValue, streamNodeMaxBytes,
            idempotenceWindow.bits << 32 | streamNodeMaxEntries,
            Int(clusterVersion) << 20 | hllSparseMaxBytes, Int(importID) << 2 | expiry.rawValue,
        ]
    }

    /// Sets the limit at `index` in that order.
    public mutating func setField(_ index: Int, to value: Int) {
        switch index {
        case 0: hashMaxListpackEntries = value
        case 1: hashMaxListpackValue = value
        case 2: setMaxIntsetEntries = value
        case 3: zsetMaxListpackEntries = value
        case 4: zsetMaxListpackValue = value
        case 5: streamNodeMaxBytes = value
        case Self.wideField:
            streamNodeMaxEntries = value & 0xffff_ffff
            idempotenceWindow = IdempotenceWindow(bits: value >> 32)
        case 7:
            hllSparseMaxBytes = value & 0xf_ffff
            clusterVersion = UInt32(clamping: value >> 20)
        default:
            expiry = ExpiryMode(rawValue: value & 3) ?? .active
            importID = UInt32(truncatingIfNeeded: value >> 2)
        }
    }
}
