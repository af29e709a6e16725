internal import Bytes
internal import Store
internal import Tiering

/// A change's place in the history.
struct Position: Comparable {
    var revision: Int64
    /// Ascends with every change of a tenant, and so orders those of one revision.
    var sequence: Int64 = 0

    static func < (left: Position, right: Position) -> Bool {
        (left.revision, left.sequence) < (right.revision, right.sequence)
    }

    static func end(of revision: Int64) -> Position { Position(revision: revision, sequence: .max) }
}

/// A key with its value and etcd's metadata, as a change gives them.
public struct Pair {
    public var key: [UInt8]
    public var value: [UInt8] = []
    public var created: Int64 = 0
    public var modified: Int64
    /// Counts the key's changes since its creation. 0 is a tombstone.
    public var number: Int64 = 0
    public var lease: Int64 = 0

    /// A tombstone.
    public init(key: [UInt8], modified: Int64) {
        self.key = key
        self.modified = modified
    }
}

/// A stored `Pair`. It is immutable but for where its value is, so indexes, images and rollbacks share it.
public final class Version {
    private enum Storage {
        case resident([UInt8])
        case cold(ValueID)
    }

    public let key: [UInt8]
    public let created: Int64
    public let number: Int64
    public let lease: Int64
    let position: Position
    let valueBytes: Int
    let digest: UInt64
    private let residency: Residency
    private var storage: Storage
    /// Whether it was written or read since the clock hand last passed.
    private var isUsed = true

    init(_ pair: Pair, sequence: Int64, in residency: Residency) {
        key = pair.key
        created = pair.created
        number = pair.number
        lease = pair.lease
        position = Position(revision: pair.modified, sequence: sequence)
        valueBytes = pair.value.count
        var hash = StateHash(seed: XXH3.hash(pair.value.span))
        hash.feed(pair.key.span)
        hash.feed(pair.created)
        hash.feed(pair.modified)
        hash.feed(pair.number)
        hash.feed(pair.lease)
        digest = hash.value
        self.residency = residency
        storage = .resident(pair.value)
        residency.add(heap: bytes)
        residency.noteValue(bytes: valueBytes)
    }

    deinit {
        guard let cold else { return residency.add(heap: -bytes) }
        cold.tier.release(cold.value)
        residency.add(heap: valueBytes - bytes, cold: -valueBytes)
    }

    public var modified: Int64 { position.revision }
    var isTombstone: Bool { number == 0 }
    /// Its logical size, which the quota counts.
    var bytes: Int { key.count + valueBytes + TenantLimits.versionOverheadBytes }

    private var cold: (tier: ColdTier, value: StoredValue)? {
        guard case .cold(let id) = storage, let tier = residency.tier else { return nil }
        return (tier, StoredValue(id: id, length: valueBytes))
    }

    /// Lends the value, and blocks if `requestValue` would not return 0. A cold value stays cold.
    public func withValue<Result>(isUse: Bool = true, _ body: (Span<UInt8>) -> Result) -> Result {
        if isUse { isUsed = true }
        if case .resident(let value) = storage { return body(value.span) }
        guard let cold else { invariantFailed("a cold value without a tier") }
        return cold.tier.withBytes(of: cold.value, body)
    }

    /// Starts to load the value if using it would block. Returns the bytes that are awaited then, and otherwise 0.
    public func requestValue(inBackground: Bool = false) -> Int {
        guard let cold, !cold.tier.request(cold.value, inBackground: inBackground) else { return 0 }
        return valueBytes
    }

    /// See `TenantTable.discardFurtherValues`.
    func discardValue() { storage = .resident([]) }

    /// Lets the clock hand pass, which takes the value unless it was used.
    func visit(_ sweep: inout Sweep, _ tier: ColdTier) {
        sweep.visits -= 1
        guard case .resident(let value) = storage, tier.takes(valueBytes) else { return }
        sweep.noteCandidate()
        guard !exchange(&isUsed, with: false) || sweep.isUrgent, sweep.storeBytes > 0 else {
            return
        }
        storage = .cold(tier.add { $0.append(value) }.id)
        residency.add(heap: -valueBytes, cold: valueBytes)
        sweep.bytes -= valueBytes
        sweep.storeBytes -= valueBytes
    }
}

/// Where the versions of a tenant, or of all tenants of a group, are on this node. It is not replicated state, and
/// includes versions that only an image still needs.
final class Residency {
    private(set) var heapBytes = 0
    private(set) var coldBytes = 0
    /// Known from the first sweep on.
    var tier: ColdTier?
    /// The clock hand: the rank of a tenant's next version, or of a group's next tenant.
    var hand = 0
    /// The group's, which includes this one's bytes.
    var total: Residency? {
        didSet {
            oldValue?.add(heap: -heapBytes, cold: -coldBytes)
            total?.add(heap: heapBytes, cold: coldBytes)
        }
    }

    func add(heap: Int, cold: Int = 0) {
        heapBytes += heap
        coldBytes += cold
        total?.add(heap: heap, cold: cold)
    }

    /// Tells a tier that has run out of values to spill that there is one again.
    fileprivate func noteValue(bytes: Int) {
        if let tier, tier.takes(bytes) { tier.pressure.lacksCandidates = false }
    }
}

extension ColdTier {
    /// A version is spilled once and never decoded, so the larger of the tier's bounds applies.
    fileprivate func takes(_ bytes: Int) -> Bool {
        bytes >= limits.valueBytes.lowerBound && bytes <= limits.returningBytesMax
    }
}
