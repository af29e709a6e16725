internal import Bytes
internal import NodeCore

/// Decides when the host has the allocator return free memory to the system.
///
/// Memory is returned in steps of `EngineLimits.releaseBytes`, because each step blocks the event loop: 64 MiB of small
/// keys take about 30 ms. A final step follows once all garbage is freed: keys are freed in hash order, so most pages
/// only become free at the end.
struct FreedMemory {
    /// Dropped keys are waiting to be freed.
    private(set) var hasGarbage = false
    /// The peak memory usage of keys and scripts since memory was last returned.
    private var usedBytesMark = 0
    /// Memory was returned while garbage was left, so it is returned again when all garbage is
    /// freed.
    private var returnsAtEnd = false
    /// The host is to return memory after this turn.
    private var isDue = false

    /// Called once a turn, after some garbage was freed.
    mutating func note(usedBytes: Int, hasGarbage: Bool) {
        self.hasGarbage = hasGarbage
        usedBytesMark = max(usedBytesMark, usedBytes)
        let isEnd = returnsAtEnd && !hasGarbage
        guard isEnd || usedBytesMark - usedBytes >= EngineLimits.releaseBytes else { return }
        usedBytesMark = usedBytes
        isDue = true
        returnsAtEnd = hasGarbage
    }

    /// Forces a release, at a client's request or during defragmentation.
    mutating func purge() { isDue = true }

    /// Whether the host is to return memory now.
    mutating func takeDue() -> Bool { exchange(&isDue, with: false) }

    func checkInvariants() {
        invariant(!returnsAtEnd || hasGarbage, "memory is still to be returned without garbage")
    }
}
