internal import Bytes

/// One pass over the keyspaces of a node, which makes pages of the heap free after many keys have gone (`BlockMover`).
///
/// Call `Keyspace.defragment` on each keyspace until that is done, and then `release` until `isReleased`. Keys may change
/// between the calls. The pass then overlooks a few blocks, which only costs their pages.
///
/// What is moved depends on addresses. The number of calls does not, so a simulated run stays repeatable.
public struct Defragmentation: ~Copyable {
    /// Looking at so many bytes counts as one more step.
    private static let bytesPerStep = 1024
    private static let returnBytes = 32 << 20

    private var mover: BlockMover
    /// Where the last slice stopped: the positions of the nested calls of `each`.
    private var path: [Int] = []
    private var depth = 0
    /// Steps that this slice may still take.
    private var budget = 0
    /// All steps so far. As many are allowed for releasing.
    private var steps = 0
    /// About so many bytes are still to be released, and were released since pages were last returned.
    private var holeBytes: Int
    private var unreturnedBytes = 0
    /// Whether `release` has freed everything.
    public private(set) var isReleased = false

    /// - Parameters:
    ///   - holeBytes: the bytes of keys that were freed; more than 0.
    ///   - liveBytes: the bytes of those that are left.
    ///   - salt: a number that differs from pass to pass.
    public init(holeBytes: Int, liveBytes: Int, salt: UInt64) {
        mover = BlockMover(holeBytes: holeBytes, liveBytes: liveBytes, salt: salt)
        self.holeBytes = holeBytes
    }

    /// Forgets the position in a keyspace that has gone, so that the next one is visited from its beginning.
    public mutating func abandonKeyspace() { path = [] }

    /// Frees a part of the emptied memory, in about the time of `budget` steps. Returns whether the allocator should
    /// return its free pages to the system now.
    public mutating func release(budget: Int) -> Bool {
        let slices = steps / budget + 1
        mover.release(count: (mover.heldCount + slices - 1) / slices)
        steps = max(0, steps - budget)
        isReleased = slices == 1
        // Returning pages takes time, so it is done in parts.
        unreturnedBytes += holeBytes / slices
        holeBytes -= holeBytes / slices
        guard isReleased || unreturnedBytes >= Self.returnBytes else { return false }
        unreturnedBytes = 0
        return true
    }

    // MARK: Walking

    mutating func beginSlice(budget: Int) {
        invariant(depth == 0 && !isReleased, "a slice of a pass that cannot go on")
        self.budget = budget
    }

    /// Calls `body` with the positions below `count`, from where the last slice stopped. Both return false if the slice has
    /// ended first. Each slice finishes at least one position.
    @inline(__always)
    mutating func each(_ count: Int, _ body: (inout Self, Int) -> Bool) -> Bool {
        let level = depth
        if path.count == level { path.append(0) }
        depth += 1
        defer { depth -= 1 }
        while path[level] < count {
            guard body(&self, path[level]) else { return false }
            // What was there when the last slice stopped may have had more levels.
            path.removeLast(path.count - level - 1)
            path[level] += 1
            if budget <= 0 { return false }
        }
        path.removeLast(path.count - level)
        return true
    }

    /// Takes one step with a block that was allocated with `bytes`, and returns where it is now.
    @unsafe
    mutating func move(_ block: UnsafeMutableRawPointer, bytes: Int) -> UnsafeMutableRawPointer {
        let cost = 1 + min(bytes, BlockMover.blockBytesMax) / Self.bytesPerStep
        budget -= cost
        steps += cost
        return unsafe mover.move(block, bytes: bytes)
    }

    /// Moves an array of `count` values if necessary, charges the budget, and returns the array's address.
    @unsafe
    mutating func move<T>(_ block: UnsafeMutablePointer<T>, count: Int) -> UnsafeMutablePointer<T> {
        unsafe move(UnsafeMutableRawPointer(block), bytes: count * MemoryLayout<T>.stride)
            .assumingMemoryBound(to: T.self)
    }
}
