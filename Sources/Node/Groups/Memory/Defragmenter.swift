internal import Bytes
internal import NodeCore
internal import Raft
internal import Replication
internal import Store

/// Decides when a node moves its keys together, and knows how far that has come.
///
/// It is due when an eighth of the keys' bytes has gone, and has stayed away for a while. So the work is in proportion to what
/// was freed, and a queue that fills and drains causes none.
public struct Defragmenter {
    /// A class, so that the node's state does not grow by it.
    private final class Pass {
        var blocks: Defragmentation
        /// The groups that are still to be visited; the last one is next.
        var groups: [GroupID]

        init(_ blocks: consuming Defragmentation, groups: [GroupID]) {
            self.blocks = blocks
            self.groups = groups
        }
    }

    private static let patience = Interval.seconds(3)

    /// The most bytes that keys took since the last pass began.
    private var peakBytes = 0
    /// When the next pass begins, unless the keys grow again.
    private var dueAt: Instant?
    private var pass: Pass?
    /// Whether the pass can go on at once.
    public private(set) var hasWork = false

    public var isRunning: Bool { pass != nil }

    /// Returns the bytes that were freed, if a pass is to begin now.
    private mutating func takeDue(keyBytes: Int, atLeast least: Int, now: Instant) -> Int? {
        peakBytes = max(peakBytes, keyBytes)
        let freed = peakBytes - keyBytes
        guard freed >= max(least, peakBytes / 8) else {
            dueAt = nil
            return nil
        }
        let due = dueAt ?? now + Self.patience
        dueAt = due
        guard now >= due, !isRunning else { return nil }
        (peakBytes, dueAt) = (keyBytes, nil)
        return freed
    }
}

/// Gives the memory of keys that were removed, or have moved to other nodes, back to the system although other keys stay.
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
