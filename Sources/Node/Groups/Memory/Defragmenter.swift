internal import Bytes
internal import NodeCore
internal import Raft
internal import Replication
internal import Store

/// Schedules defragmentation of the keys' memory, and tracks its progress.
///
/// A pass is due once the keys' memory usage has stayed an eighth below its peak for `timeout`. The work is therefore
/// proportional to the memory freed, and a queue that fills and drains causes none. A pass holds on to most of the holes, so new keys
/// would make the heap grow. It therefore waits while the keys grow, and is abandoned if they begin to.
public struct Defragmenter {
    /// A class, so that the pass is not stored inline in `Groups`.
    private final class Pass {
        var blocks: Defragmentation
        /// The groups that are still to be visited; the last one is next.
        var groups: [GroupID]

        init(_ blocks: consuming Defragmentation, groups: [GroupID]) {
            self.blocks = blocks
            self.groups = groups
        }
    }

    private static let timeout = Interval.seconds(3)

    /// The keys' peak memory usage since the last pass began.
    private var peakBytes = 0
    /// When the next pass begins, unless the keys grow again; and their lowest size since that was decided. It falls while the
    /// garbage of a flush is freed.
    private var due: (at: Instant, keyBytes: Int)?
    /// What the last pass has counted on.
    private var begun = (keyBytes: 0, peakBytes: 0)
    private var pass: Pass?
    /// Whether the pass can continue immediately.
    private(set) var hasWork = false

    public var isRunning: Bool { pass != nil }

    /// Returns the bytes that were freed, if a pass is to begin now.
    mutating func takeDue(keyBytes: Int, atLeast least: Int, now: Instant) -> Int? {
        peakBytes = max(peakBytes, keyBytes)
        let freed = peakBytes - keyBytes
        guard freed >= max(least, peakBytes / 8) else {
            due = nil
            return nil
        }
        if let due, keyBytes - due.keyBytes > freed / 64 { self.due = nil }
        let next = due ?? (now + Self.timeout, keyBytes)
        due = (next.at, min(next.keyBytes, keyBytes))
        guard now >= next.at, !isRunning else { return nil }
        begun = (keyBytes, peakBytes)
        peakBytes = keyBytes
        due = nil
        return freed
    }

    /// Whether the keys have grown so much that the pass must end. It is then due again once they have stopped.
    mutating func abandons(keyBytes: Int) -> Bool {
        guard keyBytes - begun.keyBytes > (begun.peakBytes - begun.keyBytes) / 16 else {
            return false
        }
        peakBytes = max(peakBytes, begun.peakBytes)
        return true
    }
}

/// Returns the memory of deleted or migrated keys to the OS, even where it is interleaved with live keys.
extension Defragmenter {
    /// Does one turn's share of the work.
    mutating func defragment(
        keyBytes: Int, _ freedMemory: inout FreedMemory, _ replicas: inout LocalReplicas,
        _ context: inout NodeContext
    ) {
        if let freed = self.takeDue(
            keyBytes: keyBytes, atLeast: context.limits.defragmentBytes, now: context.now.boot)
        {
            context.log(.notice, "defragmenting freed=\(freed) left=\(keyBytes)")
            let salt = UInt64(truncatingIfNeeded: context.now.boot.nanoseconds)
            self.pass = Pass(
                Defragmentation(holeBytes: freed, liveBytes: keyBytes, salt: salt),
                groups: Array(replicas.ids.data))
        }
        guard let pass = self.pass else { return }
        self.hasWork = true
        if !pass.groups.isEmpty, abandons(keyBytes: keyBytes) { pass.groups = [] }
        guard let group = pass.groups.last else { return release(pass, &freedMemory, context) }
        guard replicas.contains(group) else {
            pass.blocks.abandonKeyspace()
            pass.groups.removeLast()
            return
        }
        guard replicas[group].canDefragment else {
            // The snapshot or the script causes turns of its own.
            self.hasWork = false
            return
        }
        if replicas[group].defragment(&pass.blocks, budget: context.limits.defragmentSteps) {
            pass.groups.removeLast()
        }
    }

    private mutating func release(
        _ pass: Pass, _ freedMemory: inout FreedMemory, _ context: borrowing NodeContext
    ) {
        if pass.blocks.release(budget: context.limits.defragmentSteps) { freedMemory.purge() }
        guard pass.blocks.isReleased else { return }
        self.pass = nil
        self.hasWork = false
    }
}
