internal import Bytes
internal import Groups
internal import Membership
internal import NodeCore
internal import NodeWAL
internal import PeerProtocol
internal import Raft
internal import Settings
internal import Snapshotting

/// Measures the node's disk, and tells the peers, which place leaders and replicas by it.
extension Engine {
    /// Gives `DiskWatch` a sample, and probes an idle disk for the next one.
    mutating func sampleDisk() {
        let (now, limit) = (context.now.boot, context.configuration.diskStallLimit)
        var wait = context.liveness.takeLongestSync(now: now)
        if context.configuration.appendfsync == .everysec {
            wait = max(wait, groups.wal.unsyncedTime(now: now) - .seconds(1))
        }
        // The snapshot thread has a low priority, so only a long wait says something about the disk.
        let snapshotWait = groups.snapshots.diskWait(now: now)
        if snapshotWait > limit { wait = max(wait, snapshotWait) }

        let before = context.capacity.disk.condition
        context.capacity.disk.add(wait: wait, stallLimit: limit)
        if context.capacity.onDisk == .ample, context.whyNoMember == nil, !context.isShuttingDown {
            groups.wal.probe(ifIdleFor: context.capacity.disk.probeInterval, now: now)
        }
        let condition = context.capacity.disk.condition
        guard condition != before else { return }
        let details = "wait_ms=\(wait.milliseconds) effect=\"this node gives up its leaderships\""
        switch condition {
        case .ok: context.log(.notice, "disk-recovered")
        case .slow: context.log(.warning, "disk-slow \(details)")
        case .stalled: context.log(.warning, "disk-stalled \(details)")
        }
        membership.sendHelloAgain(&peers, context)
    }

    /// The size of the WAL's new segment files.
    public var walSegmentBytes: Int { groups.wal.segmentBytes }

    /// Fits the WAL's limit to the disk, and announces `Hello.diskBytes` when it has changed.
    mutating func noteDiskSize(_ facts: HostFacts) {
        let estimate = facts.diskShare(peerCount: context.cluster.peers.count)
        if facts.diskTotalBytes > 0 {
            // The WAL can reach three times its limit during a snapshot. A witness needs no space for snapshots.
            let share = estimate / (context.configuration.witness ? 2 : 8)
            context.capacity.walBytesMax = max(share, 8 * walSegmentBytes)
        }
        // The directory's size is 0 until it has been measured.
        guard !context.configuration.witness, facts.diskTotalBytes > 0, facts.diskUsedBytes > 0,
            context.capacity.announcedDisk.update(estimate: estimate, now: context.now.boot)
        else { return }
        membership.announceDiskSize(&peers, context)
    }
}
