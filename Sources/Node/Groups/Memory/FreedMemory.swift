internal import Bytes
internal import NodeCore

/// Decides when the host has the allocator return free memory to the system.
///
/// That happens whenever much was freed, in steps, because each blocks the loop: 64 MiB of small
/// keys take some 30 ms. One more step follows when the last garbage is freed: keys are freed in the
/// order of their hashes, so most pages become free only then.
struct FreedMemory {
    /// Dropped keys are waiting to be freed.
    private(set) var hasGarbage = false
    /// The most bytes that keys and scripts took since memory was last returned.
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

    /// A client asks for it, or keys have moved together.
    mutating func purge() { isDue = true }

    /// Whether the host is to return memory now.
    mutating func takeDue() -> Bool {
        defer { isDue = false }
        return isDue
    }

    func checkInvariants() {
        invariant(!returnsAtEnd || hasGarbage, "memory is still to be returned without garbage")
    }
}
