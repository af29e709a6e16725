public import Bytes
public import Raft

/// A table of values indexed by group. Groups are added and removed while the node runs, and a removed group may be
/// added again. An id is never reused for another group.
///
/// Each value has an allocation of its own: it stays in place while others come and go, and the compiler need
/// not look into it to check an access to another part of the node.
///
/// A value can be quiesced, and any mutating access wakes it. So no caller can forget to wake it: see `Quiescence`.
@safe
public struct GroupTable<Value: ~Copyable>: ~Copyable {
    @usableFromInline enum Activity { case quiescent, settled, touched }

    /// Indexed by `GroupID.raw`.
    @usableFromInline var places: [UnsafeMutablePointer<Value>?]
    @usableFromInline var activities: [Activity] = []
    public private(set) var ids = GroupIDs()
    public private(set) var active = GroupIDs()
    /// Incremented whenever a value quiesces or wakes.
    public private(set) var quiescenceVersion = 0

    public init() {
        unsafe places = []
    }

    deinit {
        for group in ids {
            guard let place = unsafe places[Int(group.raw)] else { continue }
            unsafe place.deinitialize(count: 1)
            unsafe place.deallocate()
        }
    }

    @inlinable
    public func contains(_ group: GroupID) -> Bool {
        let number = Int(group.raw)
        return unsafe number < places.count && places[number] != nil
    }

    /// The group with the number that an operator gave; nil if it is not in the table.
    public func group(numbered number: Int64) -> GroupID? {
        guard let raw = UInt32(exactly: number), contains(GroupID(raw)) else { return nil }
        return GroupID(raw)
    }

    public mutating func add(_ group: GroupID, _ value: consuming Value) {
        invariant(!contains(group), "\(group) is there already")
        invariant(group.raw < Self.idsMax, "\(group) is no group that a map can name")
        let number = Int(group.raw)
        while unsafe places.count <= number {
            unsafe places.append(nil)
            activities.append(.quiescent)
        }
        let place = UnsafeMutablePointer<Value>.allocate(capacity: 1)
        unsafe place.initialize(to: value)
        unsafe places[number] = place
        ids.insert(group)
        wake(group)
    }

    @discardableResult
    public mutating func remove(_ group: GroupID) -> Value {
        guard contains(group), let place = unsafe places[Int(group.raw)] else {
            invariantFailed("\(group) is not there")
        }
        quiesce(group)
        unsafe places[Int(group.raw)] = nil
        ids.remove(group)
        defer { unsafe place.deallocate() }
        return unsafe place.move()
    }

    @inlinable
    public func isActive(_ group: GroupID) -> Bool {
        let number = Int(group.raw)
        return number < activities.count && activities[number] != .quiescent
    }

    /// Whether there was a mutating access since `markSettled`.
    @inlinable
    public func isTouched(_ group: GroupID) -> Bool {
        let number = Int(group.raw)
        return number < activities.count && activities[number] == .touched
    }

    @inlinable
    public mutating func markSettled(_ group: GroupID) {
        if isTouched(group) { activities[Int(group.raw)] = .settled }
    }

    public mutating func quiesce(_ group: GroupID) {
        activities[Int(group.raw)] = .quiescent
        active.remove(group)
        quiescenceVersion += 1
    }

    /// Marks a group as active and touched. Does nothing if the group is not in the table.
    @inlinable
    public mutating func wake(_ group: GroupID) {
        guard contains(group) else { return }
        if !isActive(group) { activate(group) }
        activities[Int(group.raw)] = .touched
    }

    @usableFromInline
    mutating func activate(_ group: GroupID) {
        active.insert(group)
        quiescenceVersion += 1
    }

    /// Space for a thousand splits of every slot.
    private static var idsMax: UInt32 { 1 << 24 }

    /// A group's value, in place. The group must be in the table. See `Slab` for why this uses addressors.
    @inlinable
    public subscript(group: GroupID) -> Value {
        unsafeAddress { unsafe UnsafePointer(place(of: group)) }
        unsafeMutableAddress { unsafe activePlace(of: group) }
    }

    /// - Parameter others: the ids of another table, which must equal this table's.
    @inlinable
    public func checkInvariants(sameAs others: GroupIDs) {
        invariant(ids == others, "a group is in some tables only")
        var count = 0
        for number in unsafe places.indices where unsafe places[number] != nil { count += 1 }
        invariant(count == ids.count, "\(count) values for \(ids.count) groups")
        var activeCount = 0
        for group in ids where isActive(group) { activeCount += 1 }
        invariant(activeCount == active.count, "a group is active, and not listed")
        var last: GroupID?
        for group in ids {
            invariant(contains(group), "\(group) has no value")
            if let last { invariant(last < group, "groups out of order") }
            last = group
        }
    }

    @inlinable
    func place(of group: GroupID) -> UnsafeMutablePointer<Value> {
        let number = Int(group.raw)
        guard unsafe number < places.count, let place = unsafe places[number] else {
            missing(group)
        }
        return unsafe place
    }

    @inlinable
    mutating func activePlace(of group: GroupID) -> UnsafeMutablePointer<Value> {
        if !isTouched(group) { wake(group) }
        return unsafe place(of: group)
    }
}

/// Out of line, so that the code to build the message is not duplicated at every access.
@inline(never)
@usableFromInline
func missing(_ group: GroupID) -> Never { invariantFailed("\(group) is not on this node") }

/// The groups of a table, ascending: the system group first, if it is there.
public struct GroupIDs: RandomAccessCollection, Equatable {
    @usableFromInline var sorted: [GroupID] = []

    @inlinable public var startIndex: Int { 0 }
    @inlinable public var endIndex: Int { sorted.count }
    @inlinable public subscript(position: Int) -> GroupID { sorted[position] }

    /// A custom iterator: the standard one allocates in debug builds, and turns iterate over all groups.
    public struct Iterator: IteratorProtocol {
        @usableFromInline let sorted: [GroupID]
        @usableFromInline var position = 0

        @inlinable init(_ sorted: [GroupID]) { self.sorted = sorted }

        @inlinable public mutating func next() -> GroupID? {
            guard position < sorted.count else { return nil }
            position += 1
            return sorted[position - 1]
        }
    }

    @inlinable public func makeIterator() -> Iterator { Iterator(sorted) }

    /// The groups that hold keys.
    public var data: ArraySlice<GroupID> {
        sorted.first == .system ? sorted.dropFirst() : sorted[...]
    }

    /// The group that holds all keys, if there is only one data group. Called for every command.
    @inlinable public var onlyData: GroupID? {
        sorted.count == 2 && sorted[0] == .system ? sorted[1] : nil
    }

    fileprivate mutating func insert(_ group: GroupID) {
        sorted.insert(group, at: sorted.firstIndex { $0 > group } ?? sorted.endIndex)
    }

    fileprivate mutating func remove(_ group: GroupID) { sorted.removeAll { $0 == group } }
}
