public import Bytes
public import Raft

/// A table of values indexed by group. Groups are added and removed while the node runs, and a removed group may be
/// added again. An id is never reused for another group.
///
/// Each value has an allocation of its own: it stays in place while others come and go, and the compiler need
/// not look into it to check an access to another part of the node.
///
/// The table also tracks which groups a turn must look at. Any mutating access marks a group as touched, so no caller can forget to.
@safe
public struct GroupTable<Value: ~Copyable>: ~Copyable {
    /// Indexed by `GroupID.raw`.
    @usableFromInline var places: [UnsafeMutablePointer<Value>?]
    @usableFromInline var marks = GroupMarks()
    public private(set) var ids = GroupIDs()

    /// The groups that are not quiescent.
    @inlinable public var active: GroupIDs { marks.active }
    /// The groups that the end of the turn must look at.
    @inlinable public var due: GroupIDs { marks.due }
    /// The groups that were accessed through `subscript(unmarked:)` since `forgetVisited`.
    @inlinable public var visited: [GroupID] { marks.visited }
    /// Incremented whenever a value quiesces or wakes.
    @inlinable public var quiescenceVersion: Int { marks.quiescenceVersion }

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
        while unsafe places.count <= number { unsafe places.append(nil) }
        marks.add(group)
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
        marks.remove(group)
        unsafe places[Int(group.raw)] = nil
        ids.remove(group)
        defer { unsafe place.deallocate() }
        return unsafe place.move()
    }

    @inlinable
    public func isActive(_ group: GroupID) -> Bool { marks[group] != .quiescent }

    @inlinable
    public func isDue(_ group: GroupID) -> Bool { marks[group] == .due || isTouched(group) }

    /// Whether there was a mutating access since `markSettled`.
    @inlinable
    public func isTouched(_ group: GroupID) -> Bool { marks[group] == .touched }

    @inlinable
    public mutating func markSettled(_ group: GroupID) { marks.markSettled(group) }

    /// Removes a settled group from `due`.
    @inlinable
    public mutating func markIdle(_ group: GroupID) { marks.markIdle(group) }

    /// Marks all active groups as touched.
    @inlinable
    public mutating func touchActive() { marks.touchActive() }

    @inlinable
    public mutating func quiesce(_ group: GroupID) { marks.quiesce(group) }

    /// Marks a group as active and touched. Does nothing if the group is not in the table.
    @inlinable
    public mutating func wake(_ group: GroupID) {
        if contains(group), !isTouched(group) { marks.touch(group) }
    }

    /// Space for a thousand splits of every slot.
    private static var idsMax: UInt32 { 1 << 24 }

    /// A group's value, in place. The group must be in the table. See `Slab` for why this uses addressors.
    @inlinable
    public subscript(group: GroupID) -> Value {
        unsafeAddress { unsafe UnsafePointer(place(of: group)) }
        unsafeMutableAddress { unsafe activePlace(of: group) }
    }

    /// A group's value, for a change that causes no work and moves no timer. The group is only listed in `visited`.
    @inlinable
    public subscript(unmarked group: GroupID) -> Value {
        unsafeAddress { unsafe UnsafePointer(place(of: group)) }
        unsafeMutableAddress {
            let place = unsafe place(of: group)
            marks.visit(group)
            return unsafe place
        }
    }

    @inlinable
    public mutating func forgetVisited() { marks.forgetVisited() }

    /// - Parameter others: the ids of another table, which must equal this table's.
    @inlinable
    public func checkInvariants(sameAs others: GroupIDs) {
        invariant(ids == others, "a group is in some tables only")
        var count = 0
        for number in unsafe places.indices where unsafe places[number] != nil { count += 1 }
        invariant(count == ids.count, "\(count) values for \(ids.count) groups")
        marks.checkInvariants(ids)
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
        let place = unsafe place(of: group)
        if !isTouched(group) { marks.touch(group) }
        return unsafe place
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

    mutating func insert(_ group: GroupID) {
        sorted.append(group)
        var at = sorted.count - 1
        while at > 0, sorted[at - 1] > group {
            sorted.swapAt(at - 1, at)
            at -= 1
        }
    }

    /// Cheapest for the highest ids.
    mutating func remove(_ group: GroupID) {
        if sorted.last == group {
            sorted.removeLast()
        } else if let at = sorted.lastIndex(of: group) {
            sorted.remove(at: at)
        }
    }
}
