internal import Bytes

/// Numbers byte strings in the order of their arrival. Open addressing, with all text in one array. Nothing is removed.
///
/// The caller supplies the hashes, which must depend on a secret.
struct TermTable {
    private struct Entry {
        /// Where its text ends.
        let end: UInt32
        let hash: UInt32
    }

    private var text: [UInt8] = []
    private var entries: [Entry] = []
    /// A number plus one, or 0. The count is a power of two, and at least a third are free.
    private var slots: [UInt32] = []

    var count: Int { entries.count }
    var textBytes: Int { text.count }
    var heapBytes: Int { text.heapBytes + entries.heapBytes + slots.heapBytes }

    subscript(number: Int) -> Span<UInt8> {
        @_lifetime(borrow self) @inline(__always)
        get {
            let start = number == 0 ? 0 : Int(entries[number - 1].end)
            let span = text.span.extracting(start..<Int(entries[number].end))
            return unsafe _overrideLifetime(span, borrowing: self)
        }
    }

    /// As much of the hash as the table uses.
    func hash(of number: Int) -> UInt64 { UInt64(entries[number].hash) }

    func find(_ term: Span<UInt8>, hash: UInt64) -> Int? {
        guard !slots.isEmpty else { return nil }
        let found = slots[slot(for: term, hash: UInt32(truncatingIfNeeded: hash))]
        return found == 0 ? nil : Int(found) - 1
    }

    /// The numbers of the terms with this hash.
    func find(hash: UInt64) -> [Int] {
        guard !slots.isEmpty else { return [] }
        let hash = UInt32(truncatingIfNeeded: hash)
        var (slot, found) = (Int(hash) & (slots.count - 1), [Int]())
        while slots[slot] != 0 {
            if entries[Int(slots[slot]) - 1].hash == hash { found.append(Int(slots[slot]) - 1) }
            slot = (slot + 1) & (slots.count - 1)
        }
        return found
    }

    /// The term's number, which is the former `count` if it is new.
    mutating func intern(_ term: Span<UInt8>, hash: UInt64) -> Int {
        if 3 * entries.count >= 2 * slots.count { grow() }
        let hash = UInt32(truncatingIfNeeded: hash)
        let slot = slot(for: term, hash: hash)
        if slots[slot] == 0 {
            text.reserveModestly(term.count)
            unsafe term.withUnsafeBufferPointer { unsafe text.append(contentsOf: $0) }
            entries.appendModestly(Entry(end: UInt32(text.count), hash: hash))
            slots[slot] = UInt32(entries.count)
        }
        return Int(slots[slot]) - 1
    }

    /// Keeps the memory of a small table.
    mutating func removeAll() {
        guard slots.count <= 1024, text.count <= 64 << 10 else { return self = TermTable() }
        text.removeAll(keepingCapacity: true)
        entries.removeAll(keepingCapacity: true)
        for at in slots.indices { slots[at] = 0 }
    }

    @inline(__always)
    private func slot(for term: Span<UInt8>, hash: UInt32) -> Int {
        var slot = Int(hash) & (slots.count - 1)
        while slots[slot] != 0 {
            let number = Int(slots[slot]) - 1
            if entries[number].hash == hash, self[number].hasSameBytes(as: term) { break }
            slot = (slot + 1) & (slots.count - 1)
        }
        return slot
    }

    private mutating func grow() {
        slots = Array(repeating: 0, count: max(16, 2 * slots.count))
        for number in entries.indices {
            var slot = Int(entries[number].hash) & (slots.count - 1)
            while slots[slot] != 0 { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = UInt32(number + 1)
        }
    }
}

// An index is mostly arrays. If they doubled when they grow, a third of its memory would be unused.
extension Array {
    /// About the size of its heap block. Not by `capacity`, which depends on the allocator's state, since the engine must be
    /// deterministic.
    var heapBytes: Int { isEmpty ? 0 : count * MemoryLayout<Element>.stride + 40 }

    @inline(__always)
    mutating func reserveModestly(_ extra: Int) {
        if count + extra > capacity { reserveCapacity(count + extra + count / 4 + 8) }
    }

    @inline(__always)
    mutating func appendModestly(_ element: Element) {
        reserveModestly(1)
        append(element)
    }
}
