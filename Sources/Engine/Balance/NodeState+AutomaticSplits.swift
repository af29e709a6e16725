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
        let total = loads.total(of: map)
        // The widest first, so that the groups are of like size when their number reaches its limit.
        let meters = loads.meters.sorted {
            ($1.value.slots.count, $0.key) < ($0.value.slots.count, $1.key)
        }
        for (group, meter) in meters {
            guard let decision = decideSplit(of: meter, total: total, in: map),
                decision.outcome != .refused
            else { continue }
            let slot = decision.slot
            guard
                map.refusal(ofSplitting: group.raw, at: slot) == nil, splits.requests[group] == nil,
                !replicas[group].isClosedForSplit, isReadyToSplit(group, map, now: now),
                // A member that is away would have to catch up with a chain of splits.
                replicas[group].core.members.voters.allSatisfy({ $0 == id || peers.isLinked($0) })
            else { continue }
            if !meter.isSplitSuggested {
                loads.meters[group]?.isSplitSuggested = true
                let line =
                    "split-suggested group=\(group) at=\(slot.raw) reason=\(decision.reason.rawValue)"
                if decision.outcome == .forced {
                    let keys = meter.affinity.example(at: Int(slot.raw) / HashSlot.perBlock)
                    log(.warning, "\(line) \(Self.explanation(keys: keys))")
                } else {
                    log(.notice, line)
                }
            }
            splits.requests[group] = Splits.Request(slot: slot, isAutomatic: true)
            roster.check(at: now.boot)
            return
        }
    }

    private func decideSplit(of meter: LoadMeter, total: GroupLoad?, in map: ClusterMap)
        -> SplitPolicy.Decision?
    {
        let policy = SplitPolicy(
            bytes: configuration.splitSize, shareBytes: configuration.splitShareSize,
            rate: configuration.splitLoad, groupsMax: configuration.splitMaxGroups)
        return policy.decide(
            meter.slots, blocks: meter.blocks, total: total, in: map,
            avoiding: meter.affinity.protected)
    }

    /// What an operator can do about keys that are used together.
    static let affinityRemedy = "give keys that are used together a common hash tag"

    static func explanation(keys: String) -> String {
        "keys=\"\(keys)\" remedy=\"\(affinityRemedy)\""
    }

    /// What operators should know about a group's keys that are used together.
    func notice(of meter: LoadMeter) -> LoadReport.Notice? {
        guard let map, !meter.affinity.protected.isEmpty else { return nil }
        if configuration.autoSplit,
            let decision = decideSplit(of: meter, total: loads.total(of: map), in: map),
            decision.outcome == .refused
        {
            let boundary = Int(decision.slot.raw) / HashSlot.perBlock
            return LoadReport.Notice(.keptTogether, keys: meter.affinity.example(at: boundary))
        }
        // The figures from before a split fade with the group's later commands.
        let end = meter.slots.blocks.upperBound
        guard meter.affinity.protected.contains(end) else { return nil }
        return LoadReport.Notice(.splitApart, keys: meter.affinity.example(at: end))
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
