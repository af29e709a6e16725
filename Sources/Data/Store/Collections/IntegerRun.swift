internal import Bytes

/// A small set of integers in ascending order, in one allocation.
///
///     capacity 4 | count 4 | integers 8 x capacity
///
/// A handle, not an owner, like `Listpack`: a change may move the run. An empty run has no memory.
@safe
struct IntegerRun {
    // @safe: every index is checked against the count; only the owner frees the memory.
    private var block: UnsafeMutableRawPointer?

    private static let headerBytes = 8

    init() { unsafe block = nil }

    /// Restores a run from its `address`; 0 is the empty run.
    init(address: UInt) { unsafe block = UnsafeMutableRawPointer(bitPattern: address) }

    var address: UInt { unsafe UInt(bitPattern: block) }

    private var capacity: Int {
        unsafe block.map { unsafe Int($0.load(as: UInt32.self)) } ?? 0
    }

    private(set) var count: Int {
        get { unsafe block.map { unsafe Int($0.load(fromByteOffset: 4, as: UInt32.self)) } ?? 0 }
        nonmutating set {
            unsafe block!.storeBytes(of: UInt32(newValue), toByteOffset: 4, as: UInt32.self)
        }
    }

    private var numbers: UnsafeMutablePointer<Int64> {
        unsafe (block! + Self.headerBytes).assumingMemoryBound(to: Int64.self)
    }

    /// Heap bytes of the run.
    var allocatedBytes: Int {
        unsafe block == nil ? 0 : HeapBlock.bytes(Self.headerBytes + capacity * 8)
    }

    subscript(index: Int) -> Int64 {
        invariant(index >= 0 && index < count, "integer out of range")
        return unsafe numbers[index]
    }

    /// The index of the first integer that is not below `number`, and whether it equals `number`.
    func search(_ number: Int64) -> (index: Int, found: Bool) {
        let index = (0..<count).partitionPoint { self[$0] >= number }
        return (index, index < count && self[index] == number)
    }

    /// Inserts an integer before the one at `index`; the caller keeps the order.
    mutating func insert(_ number: Int64, at index: Int) {
        let before = count
        invariant(index >= 0 && index <= before, "integer out of range")
        if before == capacity { resize(to: before < 64 ? before + 1 : before + before / 4) }
        unsafe (numbers + index + 1).update(from: numbers + index, count: before - index)
        unsafe numbers[index] = number
        count = before + 1
    }

    mutating func remove(at index: Int) {
        let rest = count - 1
        invariant(index >= 0 && index <= rest, "integer out of range")
        unsafe (numbers + index).update(from: numbers + index + 1, count: rest - index)
        count = rest
        if rest == 0 { return destroy() }
        if capacity > 16, rest < capacity / 4 { resize(to: rest * 2) }
    }

    private mutating func resize(to wanted: Int) {
        var moved = allocated(wanted)
        let count = count
        if count > 0 { unsafe moved.numbers.update(from: numbers, count: count) }
        moved.count = count
        destroy()
        swap(&self, &moved)
    }

    private func allocated(_ wanted: Int) -> IntegerRun {
        let headroom = HeapBlock.usable(Self.headerBytes + max(wanted, 1) * 8) - Self.headerBytes
        var run = IntegerRun()
        let block = UnsafeMutableRawPointer.allocate(
            byteCount: Self.headerBytes + headroom / 8 * 8, alignment: 8)
        unsafe block.storeBytes(of: UInt32(headroom / 8), as: UInt32.self)
        unsafe run.block = block
        run.count = 0
        return run
    }

    /// Lets a pass move the run; the returned one replaces it.
    func moved(_ pass: inout Defragmentation) -> IntegerRun {
        guard let block = unsafe block else { return self }
        let moved = unsafe pass.move(block, bytes: Self.headerBytes + capacity * 8)
        return IntegerRun(address: UInt(bitPattern: moved))
    }

    /// An independent copy.
    func copied() -> IntegerRun {
        guard count > 0 else { return IntegerRun() }
        let copy = allocated(count)
        unsafe copy.numbers.update(from: numbers, count: count)
        copy.count = count
        return copy
    }

    /// Frees the memory; the run is then empty.
    mutating func destroy() {
        unsafe block?.deallocate()
        unsafe block = nil
    }

    /// Checks that the integers ascend; for tests and the simulator.
    func checkInvariants() {
        for index in 0..<max(count - 1, 0) {
            invariant(self[index] < self[index + 1], "an intset does not ascend")
        }
    }
}
