internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Splits that nobody has asked for (`SplitPolicy`). A group's leader suggests one, since it alone knows where the middle
/// is. The system group's leader logs it unless there are enough groups, which it alone knows for sure.
extension NodeState {
    func maySplitAutomatically(_ map: ClusterMap) -> Bool {
        configuration.autoSplit && map.groups.count < configuration.splitMaxGroups
    }

    /// Called once a second, when the meters have been read. A suggestion that comes to nothing is made again.
    mutating func suggestSplit(now: ClockReading) {
        guard let map, maySplitAutomatically(map), !shutdown.hasBegun, room.onDisk == .ample,
            // Each new group needs a snapshot at once, and a node writes one at a time.
            splits.unsaved.isEmpty
        else { return }
        let policy = SplitPolicy(
            bytes: configuration.splitSize, shareBytes: configuration.splitShareSize,
            rate: configuration.splitLoad, groupsMax: configuration.splitMaxGroups)
        let total = loads.total(of: map)
        // The widest first, so that the groups are of like size when their number reaches its limit.
        let meters = loads.meters.sorted {
            ($1.value.slots.count, $0.key) < ($0.value.slots.count, $1.key)
        }
        for (group, meter) in meters {
            guard
                let (slot, reason) = policy.split(
                    meter.slots, blocks: meter.blocks, total: total, in: map),
                map.refusal(ofSplitting: group.raw, at: slot) == nil, splits.requests[group] == nil,
                !replicas[group].isClosedForSplit, isReadyToSplit(group, map, now: now),
                // A member that is away would have to catch up with a chain of splits.
                replicas[group].core.members.voters.allSatisfy({ $0 == id || peers.isLinked($0) })
            else { continue }
            if !meter.isSplitSuggested {
                loads.meters[group]?.isSplitSuggested = true
                log(
                    .notice,
                    "split-suggested group=\(group) at=\(slot.raw) reason=\(reason.rawValue)")
            }
            splits.requests[group] = Splits.Request(slot: slot, isAutomatic: true)
            roster.check(at: now.boot)
            return
        }
    }

    mutating func considerSuggestion(toSplit group: UInt32, at slot: HashSlot, now: ClockReading) {
        // This node's map may not show yet what it has applied in this turn.
        guard configuration.autoSplit, let bytes = replicas[.system].state.map,
            let applied = try? ClusterMap(decoding: bytes.span),
            applied.groups.count < configuration.splitMaxGroups
        else { return }
        proposeNodes(.split(group: group, at: slot), now: now)
    }
}
