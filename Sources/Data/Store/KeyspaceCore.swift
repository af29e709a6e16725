internal import Bytes

/// The shared state behind a keyspace and the collections that it lends.
///
/// A noncopyable struct behind a pointer. Both the `Keyspace` and every `ListValue`, `HashValue`
/// and so on of its keys refer to it, because their methods change the keys' items. A class would
/// check exclusive access at run time (some 30 ns per operation, measured).
struct KeyspaceState: ~Copyable {
    var databases: DatabaseArray
    /// See `Keyspace.order`.
    let order: SipHash
    var dropQueue = DropQueue()
    var image = ImageState()
    var speculation = Speculation()
    /// Whether an image or a speculative execution must keep the old states of keys that change.
    var isKeeping = false
    /// Incremented whenever items move or are removed, so that stale handles are detected.
    var version: UInt64 = 0
    /// The number of keys removed because they had expired.
    var expired: UInt64 = 0
    /// Whether `Keyspace.limits` says that nothing expires.
    var isExpirySuspended = false
    var usage = UsageTracking.seconds
    /// For the counters of `UsageTracking.frequency`, which are no replicated state.
    var usageRandom = SeededGenerator(seed: 0)
    /// For each block of slots, how often a key was looked up or set.
    var accesses = InlineArray<128, UInt32>(repeating: 0)
    /// For each block of slots, the accesses by follower reads that have not been reported to the leader yet.
    var followerAccesses = InlineArray<128, UInt32>(repeating: 0)
    /// Whether a follower read is being executed.
    var isFollowerRead = false
    var extensions = Extensions()
    var tiering = TieringState()
    /// Nil unless an export follows some values.
    var editLogs: EditLogs?
    var changedKeys: ChangedKeyLog?
    var derivedBytes = 0
    var expected = ExpectedKeys()
    private let addressOnly = AddressOnly()

    init(order: SipHash, isOrdered: Bool) {
        self.order = order
        databases = DatabaseArray(count: Keyspace.databaseCount, isOrdered: isOrdered)
    }
}

/// A reference to a `KeyspaceState`, copied freely; the `Keyspace` frees the state.
///
/// `KeyspaceCore+Change.swift` contains the only functions that change keys.
@safe
struct KeyspaceCore {
    private let base: UnsafeMutablePointer<KeyspaceState>

    init(order: SipHash, isOrdered: Bool) {
        unsafe base = .allocate(capacity: 1)
        unsafe base.initialize(to: KeyspaceState(order: order, isOrdered: isOrdered))
    }

    func destroy() {
        unsafe base.deinitialize(count: 1)
        unsafe base.deallocate()
    }

    var state: KeyspaceState {
        @inline(__always)
        unsafeAddress { unsafe UnsafePointer(base) }
        @inline(__always)
        nonmutating unsafeMutableAddress { unsafe base }
    }

    /// Heap bytes of everything. O(1).
    var heapBytes: Int {
        var sum = state.dropQueue.bytes + state.image.bytes + state.speculation.bytes
        sum += state.derivedBytes
        for database in 0..<Keyspace.databaseCount {
            sum += state.databases[database].heapBytes
        }
        for part in state.extensions.parts { sum += part.byteCount }
        return sum
    }
}
