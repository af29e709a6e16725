internal import Bytes

/// Empties a share of the heap, by moving its blocks into the holes of the rest.
///
/// The keys of all groups lie side by side. When two fifths of them are freed, nearly every page keeps some, and the
/// allocator can return none to the system. But then the blocks in two fifths of the address space just fit into the holes
/// of the other three. So the addresses are divided into *regions*, and each region belongs to one of 256 *lots*. The first
/// lots are emptied.
///
/// The allocator cannot be told where to put a block. So whatever it offers in those lots is held, and it is asked again.
/// The blocks that were moved away are held, too, or they would be offered next. That takes no new memory: these were holes.
///
/// Invariant: every held block is in the list of its lot, which is linked through the blocks' first words.
///
/// Rejected: a heap for each group, which would not survive a split; and an allocator that reports how full its pages are, as
/// Redis uses, which would change the size and speed of every allocation.
@safe
struct BlockMover: ~Copyable {
    private static let regionBits: UInt = 18
    private static let lotCount = 256
    /// Larger blocks leave whole pages behind, wherever they are.
    static let blockBytesMax = 64 << 10

    private let salt: UInt
    /// The first block of each lot that is emptied; 0 for none.
    private var lots: [UInt]
    private(set) var heldCount = 0
    private var heldBytes = 0
    /// Nothing moves any more when so much is held. What exceeds the holes is new memory, as when they are too small for the blocks.
    private let heldBytesMax: Int

    /// - Parameters:
    ///   - holeBytes: what was freed.
    ///   - liveBytes: what is left.
    ///   - salt: chooses the regions. The regions of the last pass have nothing to give.
    init(holeBytes: Int, liveBytes: Int, salt: UInt64) {
        invariant(holeBytes > 0 && liveBytes >= 0, "an defragmentation without holes")
        self.salt = UInt(truncatingIfNeeded: salt)
        // Some regions must remain, or no offer would do.
        let count = min(Self.lotCount * holeBytes / (holeBytes + liveBytes), Self.lotCount * 7 / 8)
        lots = Array(repeating: 0, count: count)
        heldBytesMax = holeBytes + holeBytes / 16
    }

    deinit {
        for var block in lots {
            while block != 0 { block = Self.free(block) }
        }
    }

    /// Multiplying by the golden ratio spreads any run of regions evenly over the lots.
    private func lot(of block: UInt) -> Int {
        Int((((block >> Self.regionBits) &+ salt) &* 0x9E37_79B9_7F4A_7C15) >> 56)
    }

    /// Moves a block out of the regions that are emptied, and returns where it is now.
    ///
    /// - Parameter bytes: the size with which it was allocated.
    @unsafe
    mutating func move(_ block: UnsafeMutableRawPointer, bytes: Int) -> UnsafeMutableRawPointer {
        guard unsafe isLeaving(block), MemoryLayout<UInt>.size...Self.blockBytesMax ~= bytes else {
            return unsafe block
        }
        while heldBytes < heldBytesMax {
            let offered = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 16)
            if unsafe isLeaving(offered) {
                unsafe hold(offered, bytes: bytes)
                continue
            }
            unsafe offered.copyMemory(from: block, byteCount: bytes)
            unsafe hold(block, bytes: bytes)
            return unsafe offered
        }
        return unsafe block
    }

    private func isLeaving(_ block: UnsafeMutableRawPointer) -> Bool {
        lot(of: UInt(bitPattern: block)) < lots.count
    }

    private mutating func hold(_ block: UnsafeMutableRawPointer, bytes: Int) {
        let address = UInt(bitPattern: block)
        let lot = lot(of: address)
        unsafe block.storeBytes(of: lots[lot], as: UInt.self)
        lots[lot] = address
        heldCount += 1
        heldBytes += HeapBlock.bytes(bytes)
    }

    /// Frees at most `count` held blocks. It finishes one lot after the other, so whole pages are free after each step.
    mutating func release(count: Int) {
        var left = min(count, heldCount)
        heldCount -= left
        while left > 0 {
            let last = lots.count - 1
            guard lots[last] != 0 else {
                lots.removeLast()
                continue
            }
            lots[last] = Self.free(lots[last])
            left -= 1
        }
    }

    /// Frees a held block, and returns the next one.
    private static func free(_ address: UInt) -> UInt {
        let block = unsafe UnsafeMutableRawPointer(bitPattern: address)!
        defer { unsafe block.deallocate() }
        return unsafe block.load(as: UInt.self)
    }
}
