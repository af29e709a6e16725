internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Store

/// Growth that a leader refuses: when its keys take more than `maxmemory` or than the smallest node has, and on a disk
/// that is nearly full. As in Redis, it refuses the commands with the flag `denyoom`. Reads, and
/// commands that remove data, continue.
///
/// The leader decides before it proposes, and the refusal takes the command's place in the log. So
/// the order within a session, exactly-once execution and equal states on all replicas need nothing
/// else. Only the arguments stay out of the log. When the disk is short of room, most commands are
/// refused before that (NodeState+Space).
extension NodeState {
    /// Bytes of keys that are held only for a snapshot in progress.
    var imageBytes: Int {
        replicas.ids.reduce(0) { $0 + replicas[$1].state.context.keyspace.imageHeldBytes }
    }

    /// Bytes of removed keys that are not freed yet: those that wait for `reclaim`, which keeps up
    /// with the input, and those that a snapshot still needs.
    private var removedBytes: Int {
        replicas.awake.reduce(0) {
            $0 + replicas[$1].state.context.keyspace.garbageBytes
                + replicas[$1].state.context.keyspace.imageHeldBytes
        }
    }

    /// Checks the limits. Once per turn is enough: most commands add no more than their arguments, and `AllocationBudget`
    /// bounds the others.
    mutating func checkGrowth(now: ClockReading) {
        var memory = MemoryLimits(
            keyBytes: keyBytes - removedBytes,
            on: .init(
                processBytes: diagnostics.host.memoryBytes, maxMemory: configuration.maxMemory))
        for at in peers.indices {
            memory.add(
                .init(
                    processBytes: peers[at].hello?.processBytes ?? 0,
                    maxMemory: peers[at].hello?.maxMemory ?? 0))
        }
        memory.divide(among: replicas.ids.count - 1)
        room.memoryShare = memory.share
        room.refuseGrowth(
            room.hasBeenShort(now: now.boot) ? .disk : memory.isExceeded ? .memory : nil)
    }

    /// Tells the peers if the memory that this process can have has changed much.
    mutating func noteProcessMemory(_ bytes: Int) {
        guard !configuration.witness, abs(bytes - room.announcedBytes) > room.announcedBytes / 8
        else {
            return
        }
        room.announcedBytes = bytes
        sendHelloAgain()
    }
}
