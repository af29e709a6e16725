internal import Bytes
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication
internal import Store

/// Growth that a leader refuses: `maxmemory` with `noeviction`, when its keys take more, and a disk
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

    /// Checks the limits. Once per turn is enough, since a turn's commands add little.
    mutating func checkGrowth(now: ClockReading) {
        let isOver =
            configuration.maxMemory > 0 && keyBytes - removedBytes > configuration.maxMemory
        room.refuseGrowth(room.hasBeenShort(now: now.boot) ? .disk : isOver ? .memory : nil)
    }
}
