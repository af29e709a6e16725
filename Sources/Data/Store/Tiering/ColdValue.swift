internal import Bytes
internal import Tiering

/// The stub of a value that is in the cold tier: the box behind an item of form `.cold`. It owns a reference to the
/// stored value, which is encoded as in an image (`ImageFormat`), without the count in front.
///
/// A read decodes the value into `loaded` and leaves the stub in place, so that evicting the copy again takes no write.
/// A change *thaws* the value: the copy replaces the stub, and the stored value is released.
///
/// It has 40 bytes, the most that fit into a heap block of 48.
struct ColdValue: ~Copyable {
    let tier: ColdTier
    private let id: ValueID
    /// See `Item.valueDigest`.
    let digest: UInt64
    /// A keyless item with the decoded value. Set only through `cache` and `takeLoaded`.
    private(set) var loaded: Item?
    private let length: UInt32
    /// The number of elements above the low byte, and the `ImageTag` in it.
    private let shape: UInt32

    /// Encodes a value and adds it to the tier.
    init(_ item: Item, in tier: ColdTier) {
        let stored = tier.add { ImageWriter.writeWhole(item, &$0) }
        self.tier = tier
        id = stored.id
        length = UInt32(stored.length)
        digest = item.valueDigest
        shape = UInt32(item.elementCount << 8) | UInt32(item.imageTagByte)
    }

    /// Another owner of the same stored value.
    init(sharing other: borrowing ColdValue) {
        other.tier.retain(other.stored)
        tier = other.tier
        id = other.id
        length = other.length
        digest = other.digest
        shape = other.shape
    }

    deinit {
        if let loaded {
            tier.cachedBytes -= loaded.heapBytes
            OpenItem(removed: loaded).destroy()
        }
        tier.release(stored)
    }

    var stored: StoredValue { StoredValue(id: id, length: Int(length)) }
    var tag: ImageTag { ImageTag(byte: UInt8(truncatingIfNeeded: shape))! }
    /// 0 for a string.
    var elementCount: Int { Int(shape >> 8) }

    var kind: ValueKind {
        switch tag {
        case .integer, .bytes: .string
        case .list: .list
        case .hashPack, .hash, .timedHashPack, .timedHash: .hash
        case .intset, .set: .set
        case .sortedSetPack, .sortedSet: .sortedSet
        case .composite: ValueKind(compositeTag: UInt8(truncatingIfNeeded: shape))
        }
    }

    mutating func cache(_ value: OpenItem) {
        invariant(loaded == nil, "a cold value is loaded twice")
        loaded = value.item
        tier.cachedBytes += value.item.heapBytes
    }

    mutating func takeLoaded() -> OpenItem? {
        guard let item = loaded.take() else { return nil }
        tier.cachedBytes -= item.heapBytes
        return OpenItem(removed: item)
    }
}

extension Item {
    var cold: UnsafeMutablePointer<ColdValue> {
        invariant(form == .cold, "not a cold value")
        return unsafe box(of: ColdValue.self)
    }

    /// The bytes of the value in the cold tier; 0 unless it is cold.
    var coldBytes: Int { form == .cold ? unsafe cold.pointee.stored.length : 0 }

    /// The heap bytes of a cold value's decoded copy; 0 if there is none.
    var cachedBytes: Int { form == .cold ? unsafe cold.pointee.loaded?.heapBytes ?? 0 : 0 }

    /// Whether the value is in memory.
    var isResident: Bool { unsafe form != .cold || cold.pointee.loaded != nil }

    /// The item that holds the value, which must be resident.
    @inline(__always)
    var resident: Item { form == .cold ? loadedCopy : self }

    private var loadedCopy: Item {
        guard let loaded = unsafe cold.pointee.loaded else {
            invariantFailed("a cold value is used without being loaded")
        }
        return loaded
    }

    /// Whether the value may move to the cold tier. Hashes with field expiries never do: background work
    /// changes them, and the index of expiries points into them.
    func isSpillable(within bytes: ClosedRange<Int>) -> Bool {
        switch form {
        case .integer, .timedHash, .cold: false
        // A stub has 24 bits for the count.
        case .composite where !compositeType.isSpillable || elementCount >= 1 << 24: false
        case .embedded, .buffer, .shared: bytes.contains(stringBytes.count)
        default: bytes.contains(heapBytes - blockBytes)
        }
    }
}
