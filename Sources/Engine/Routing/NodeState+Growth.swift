internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Scripting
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

    /// Divides the memory anew. Once per turn is enough: most commands add no more than their arguments, and
    /// `AllocationBudget` bounds the others.
    ///
    /// - Parameter keyBytes: including garbage, which `reclaim` frees as fast as commands make it, and what snapshots keep.
    mutating func checkGrowth(keyBytes: Int, now: ClockReading) {
        var (garbage, imageBytes, pendingBytes) = (0, 0, 0)
        for group in replicas.awake {
            garbage += replicas[group].state.context.keyspace.garbageBytes
            imageBytes += replicas[group].state.context.keyspace.imageHeldBytes
            pendingBytes += replicas[group].state.pendingCommandBytes
        }
        var memory = MemoryLimits(
            keyBytes: keyBytes - garbage - imageBytes, pendingBytes: pendingBytes,
            on: .init(
                processBytes: diagnostics.host.memoryBytes, maxMemory: configuration.maxMemory))
        for at in peers.indices {
            memory.add(
                .init(
                    processBytes: peers[at].hello?.processBytes ?? 0,
                    maxMemory: peers[at].hello?.maxMemory ?? 0))
        }
        memory.divide(among: replicas.ids.count - 1)
        room.memory = memory
        if let bytes = memory.scriptBytes(besides: imageBytes) { scripts.memory.bytesMax = bytes }
        checkClientMemory(
            atMost: memory.clientBytes(besides: imageBytes + scripts.memory.usedBytes))
        room.refuseGrowth(
            room.hasBeenShort(now: now.boot) ? .disk : memory.isExceeded ? .memory : nil)
    }

    /// Limits what snapshots in progress may keep, and abandons those that have kept more.
    mutating func limitImages() {
        let imaging = snapshots.groups.awake.count { replicas[$0].state.context.keyspace.isImaging }
        guard imaging > 0 else { return }
        for group in snapshots.groups.awake where replicas[group].state.context.keyspace.isImaging {
            if replicas[group].limitImage(toBytes: room.memory.imageBytes / imaging) { continue }
            abandonSnapshot(
                of: group,
                reason: "there is no memory for the values that have changed since it began")
        }
    }

    /// Whether the replicas have memory for a command that is sent in fragments.
    enum LargeAdmission { case admitted, mustWait, refused }

    func admission(ofLargeCommand bytes: Int) -> LargeAdmission {
        let inFlight = routes.awake.reduce(0) { $0 + routes[$1].largeCommands.byteCount }
        guard inFlight + bytes > room.memory.largeCommandBytes else { return .admitted }
        return inFlight > 0 ? .mustWait : .refused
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
