public import Bytes
public import Tiering

/// A `ValueStore` in a dictionary, with faults. The simulation adds the delays. Not for several threads.
public final class SimulatedStore: ValueStore, @unchecked Sendable {
    /// What happens to the next `get` of a value that exists.
    public enum Damage: CaseIterable, Sendable {
        case flippedBit, truncated, otherValue, missing, readError
    }

    /// Puts fail for lack of space, after they have stored a part of their batch.
    public var isFull = false
    public var nextDamage: Damage?
    /// Whether `nextDamage` has struck.
    public private(set) var hasDamaged = false
    /// Called at the start of each `get`.
    public var onGet = {}
    private var values: [ValueID: [UInt8]] = [:]

    public init() {}

    public var count: Int { values.count }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        for id in batch.ids.prefix(isFull ? batch.ids.count / 2 : .max) {
            values[id] = batch.withValue(id) { $0.copied }
        }
        if isFull { throw .full }
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        onGet()
        guard var value = values[id] else { return false }
        if nextDamage != nil { hasDamaged = true }
        switch nextDamage.take() {
        case nil: break
        case .flippedBit: value[Int(id) % value.count] ^= 1 << (id % 8)
        case .truncated: value.removeLast()
        case .otherValue: value = values[id - 1] ?? values[id + 1] ?? []
        case .missing: return false
        case .readError: throw .failed("Input/output error")
        }
        bytes.append(value)
        return true
    }

    public func delete(_ ids: [ValueID]) { for id in ids { values[id] = nil } }

    public func reclaimSpace() {}
}

extension ColdTier {
    /// A tier over a `SimulatedStore`, for tests without a node.
    public convenience init(simulated store: SimulatedStore, limits: Limits = .spillingEverything) {
        self.init(store, limits: limits) { invariantFailed($0) }
    }
}
