public import Bytes

/// A hash: fields with values. This is a handle to the value of a key, or to a value without a key;
/// it is valid until the key is removed or gets another value.
///
/// A small hash is one listpack of field, value, field, value in insertion order. Beyond
/// `EncodingLimits` it becomes a tree in content order (SipHash of the field, field), and stays
/// one. `HashValue+Times.swift` is about fields that expire.
public struct HashValue: CollectionHandle {
    public let place: CollectionPlace
    let order: SipHash
    /// Log time. Fields that have expired by then are treated as absent.
    let now: Int64

    /// An empty hash; `order` is the cluster's hash function, which determines the order of
    /// iteration.
    public init(order: SipHash) {
        self.order = order
        place = CollectionPlace(empty: .hashPack)
        now = .min
    }

    init(_ place: CollectionPlace, order: SipHash, now: Int64) {
        self.place = place
        self.order = order
        self.now = now
    }

    /// The number of fields.
    public var count: Int { item.elementCount - dueCount }

    public var isEmpty: Bool { count == 0 }

    // MARK: Fields

    /// Calls `body` with the value of `field`; nil if there is no such field. `body` must not
    /// access the hash.
    public func withValue<R>(of field: Span<UInt8>, _ body: (Span<UInt8>) -> R) -> R? {
        let item = item
        switch item.form {
        case .hashPack: return item.pack.withValue(ofField: field, body)
        case .timedHash: return isDue(field) ? nil : fields.withValue(of: field, body)
        default: return unsafe item.tree.pointee.withValue(order.hash(field), field, body)
        }
    }

    public func contains(_ field: Span<UInt8>) -> Bool {
        withValue(of: field) { _ in true } ?? false
    }

    /// Sets the value of `field`, which then does not expire unless it `keepsTime`. Returns true if
    /// the field is new.
    public func set(
        _ field: Span<UInt8>, _ value: Span<UInt8>, keepsTime: Bool = false, limits: EncodingLimits
    ) -> Bool {
        if place.hasEditLog { record(field) }
        guard !isTimed else {
            return setTimed(field, value, keepsTime: keepsTime, limits: limits)
        }
        return place.change { open in
            let longest = limits.hashMaxListpackValue
            if open.item.form == .hashPack, field.count > longest || value.count > longest {
                convert(open)
            }
            guard open.item.form == .hashPack else {
                return unsafe open.item.tree.pointee.insert(order.hash(field), field, value)
            }
            var pack = open.item.pack
            let isNew = pack.setValue(ofField: field, value)
            open.setPack(pack)
            if pack.count / 2 > limits.hashMaxListpackEntries { convert(open) }
            return isNew
        }
    }

    /// Removes `field`. Returns false if it does not exist.
    public func remove(_ field: Span<UInt8>) -> Bool {
        // A search index must not take this for a write, or it would add a document that it has skipped.
        if place.home?.core.state.changedKeys != nil, !contains(field) { return false }
        if place.hasEditLog { record(field) }
        guard !isTimed else { return removeTimed(field) }
        return place.change { open in
            guard open.item.form == .hashPack else {
                return unsafe open.item.tree.pointee.remove(order.hash(field), field)
            }
            var pack = open.item.pack
            let isRemoved = pack.remove(field: field)
            open.setPack(pack)
            return isRemoved
        }
    }

    // MARK: Iteration

    /// Calls `body` with each field and its value, in order, until it returns false.
    public func forEach(_ body: (_ field: Span<UInt8>, _ value: Span<UInt8>) -> Bool) {
        let item = item
        guard item.form != .hashPack else { return item.pack.forEachPair(body) }
        guard item.form != .timedHash else {
            return fields.forEach { isDue($0) || body($0, $1) }
        }
        let tree = unsafe item.tree
        unsafe tree.pointee.forEach(in: 0..<tree.pointee.count) { _, field, value in
            body(field, value)
        }
    }

    /// Calls `body` with the field at `rank` in the order of iteration.
    ///
    /// - Parameter due: the result of `dueRanks`.
    public func withEntry<R>(
        at rank: Int, skipping due: [Int] = [],
        _ body: (_ field: Span<UInt8>, _ value: Span<UInt8>) -> R
    ) -> R {
        let item = item
        invariant(rank >= 0 && rank < item.elementCount - due.count, "hash rank out of range")
        switch item.form {
        case .hashPack: return item.pack.withPair(at: rank, body)
        case .timedHash:
            return fields.withEntry(at: Self.rank(rank, skipping: due), body)
        default:
            return unsafe item.tree.pointee.withEntry(at: rank) { _, field, value in
                body(field, value)
            }
        }
    }

    /// One step of HSCAN from `cursor`: passes on all fields at once from a listpack, otherwise at
    /// least `wanted`. Returns the next cursor, 0 at the end.
    public func scan(
        from cursor: UInt64, wanted: Int,
        _ body: (_ field: Span<UInt8>, _ value: Span<UInt8>) -> Void
    ) -> UInt64 {
        let item = item
        switch item.form {
        case .hashTree:
            return unsafe item.tree.pointee.scan(from: cursor, wanted: wanted, body)
        case .timedHash:
            return fields.scan(from: cursor, wanted: wanted) {
                if !isDue($0) { body($0, $1) }
            }
        default:
            forEach {
                body($0, $1)
                return true
            }
            return 0
        }
    }

    // MARK: Inside

    /// Tells the edit logs of a field that is about to change, even if it has expired.
    func record(_ field: Span<UInt8>) {
        let all = isTimed ? fields : self
        place.record(member: field, oldBytes: all.withValue(of: field) { $0.count } ?? 0) {
            let time = time(of: field)
            return all.withValue(of: field) { MemberState(value: $0.copied, time: time) }
        }
    }

    private func convert(_ open: OpenItem) {
        var tree = RankedTree()
        open.item.pack.forEachPair { field, value in
            let isNew = tree.insert(order.hash(field), field, value)
            invariant(isNew, "a packed hash held a field twice")
            return true
        }
        open.setBoxed(tree, form: .hashTree)
    }

    /// Checks the whole structure. O(n), for tests and the simulator.
    public func checkInvariants() {
        guard !isTimed else { return checkTimes() }
        guard item.form != .hashPack else {
            item.pack.checkInvariants()
            invariant(item.pack.count % 2 == 0, "a packed hash has a field without a value")
            return
        }
        let tree = unsafe item.tree
        unsafe tree.pointee.checkInvariants()
        unsafe tree.pointee.forEach(in: 0..<tree.pointee.count) { prefix, field, _ in
            invariant(prefix == order.hash(field), "a field stands under another's hash")
            return true
        }
    }
}
