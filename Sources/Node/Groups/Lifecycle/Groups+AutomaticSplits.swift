internal import Bytes
internal import Cluster
public import NodeCore
public import PeerProtocol
public import Peers
internal import Planning
public import Raft
internal import Replication
internal import Settings
internal import Slots
internal import Snapshotting

/// Automatic splits (`RangePlan`). A group's leader suggests a split, since only it knows when the group is ready. The system
/// group's leader logs the split unless the group limit is reached, which only it can check reliably.
extension Groups {
    func maySplitAutomatically(_ map: ClusterMap, _ context: borrowing NodeContext) -> Bool {
        context.configuration.autoSplit
            && map.keyGroups.count < context.configuration.splitMaxGroups
    }

    /// Called once a second, when the meters have been read. A suggestion that leads to no split is repeated.
    public mutating func suggestSplit(_ peers: borrowing Peers, _ context: inout NodeContext) {
        guard let map = context.map, !context.isShuttingDown,
            context.capacity.onDisk == .ample,
            // Each new group needs a snapshot at once, and a node writes one at a time.
            snapshots.unsaved.parents.isEmpty
        else { return }
        guard !requestTenantGroup(map, peers, context), !suggestPolicySplit(map, peers, &context),
            maySplitAutomatically(map, context)
        else { return }
        // The widest first, so that the groups are of similar size when their number reaches its limit.
        let meters = meters.sorted {
            ($1.value.slots.count, $0.key) < ($0.value.slots.count, $1.key)
        }
        for (group, meter) in meters {
            let decision = decideSplit(of: group, meter, context)
            self.meters[group]?.lastSplitSlot = decision?.slot
            guard let decision, decision.outcome != .refused else { continue }
            let slot = decision.slot
            // While data pours in, the groups' reports are of different moments, and borders seem to jump about.
            let isBorder = context.cluster.ranges?.reason(forCutting: group.raw) != nil
            if isBorder,
                abs(Int(slot.raw) - Int(meter.lastSplitSlot?.raw ?? .max)) > HashSlot.perBlock
            {
                continue
            }
            guard
                map.refusal(ofSplitting: group.raw, at: slot) == nil, splits.requests[group] == nil,
                !replicas[group].isClosedForSplit, prepareToSplit(group, map, peers, context),
                // A disconnected member would have to catch up with a chain of splits. But the replica of one that has been
                // declared dead may be too large to be replaced in one piece.
                outgrowsDisks(group, context)
                    || replicas[group].core.members.voters.allSatisfy({
                        $0 == context.id || peers.isLinked($0) || map.member($0.raw)?.isAway == true
                    })
            else { continue }
            if !meter.isSplitSuggested {
                self.meters[group]?.isSplitSuggested = true
                let line =
                    "split-suggested group=\(group) at=\(slot.raw) reason=\(decision.reason.rawValue)"
                if decision.outcome == .forced {
                    let keys = meter.affinity.example(at: Int(slot.raw) / HashSlot.perBlock)
                    context.log(.warning, "\(line) \(Self.explanation(keys: keys))")
                } else {
                    context.log(.notice, line)
                }
            }
            splits.requests[group] = Splits.Request(slot: slot, isAutomatic: true)
            context.reconcile(at: context.now.boot)
            return
        }
    }

    /// Asks for the group of a tenant that has none yet, and returns whether it did. A tenant that this node serves gets one before
    /// its first write, which the group of keys might refuse. `auto-split` and `split-max-groups` do not apply.
    private mutating func requestTenantGroup(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) -> Bool {
        let served = context.configuration.etcd.listeners.map {
            HashSlot.of(key: Array($0.tenant.utf8).span)
        }
        let stored = meters.keys.sorted().compactMap { replicas[$0].state.sharedTenantSlot }
        for slot in stored + served where map.maySplitTenants(at: slot) {
            let group = GroupID(map.group(for: slot))
            guard meters[group] != nil, splits.requests[group] == nil,
                !replicas[group].isClosedForSplit, prepareToSplit(group, map, peers, context)
            else { continue }
            events.append(.request(.changeNodes(.splitTenants(at: slot))))
            return true
        }
        return false
    }

    /// Suggests a split at a boundary of `placement-overrides`, and returns whether it did. The operator has asked for
    /// it, so `auto-split` and `split-max-groups` do not apply.
    private mutating func suggestPolicySplit(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> Bool {
        guard !map.policies.overrides.isEmpty else { return false }
        for group in meters.keys.sorted() {
            guard let slot = map.policyBoundary(in: group.raw),
                map.refusal(ofSplitting: group.raw, at: slot) == nil, splits.requests[group] == nil,
                !replicas[group].isClosedForSplit, prepareToSplit(group, map, peers, context)
            else { continue }
            context.log(.notice, "split-suggested group=\(group) at=\(slot.raw) reason=policy")
            splits.requests[group] = Splits.Request(slot: slot, isAutomatic: true)
            context.reconcile(at: context.now.boot)
            return true
        }
        return false
    }

    /// Whether the group's split cannot wait for an absent voter. Later, the new groups' snapshots would not fit beside its own.
    func outgrowsDisks(_ group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let blocks = meters[group]?.blocks else { return false }
        return context.cluster.ranges?.outgrowsDisks(bytes: GroupLoad(sumOf: blocks).bytes) == true
    }

    private func decideSplit(
        of group: GroupID, _ meter: LoadMeter, _ context: borrowing NodeContext
    ) -> SplitPolicy.Decision? {
        context.cluster.ranges?.split(
            of: group.raw, meter.slots, blocks: meter.blocks,
            avoiding: meter.affinity.protected)
    }

    /// What an operator can do about keys that are used together.
    public static let affinityRemedy = "give keys that are used together a common hash tag"

    static func explanation(keys: String) -> String {
        "keys=\"\(keys)\" remedy=\"\(affinityRemedy)\""
    }

    /// What operators should know about a group's keys that are used together.
    public func notice(of group: GroupID, _ meter: LoadMeter, _ context: borrowing NodeContext)
        -> LoadReport.Notice?
    {
        guard !meter.affinity.protected.isEmpty else { return nil }
        if let decision = decideSplit(of: group, meter, context), decision.outcome == .refused {
            let boundary = Int(decision.slot.raw) / HashSlot.perBlock
            return LoadReport.Notice(.keptTogether, keys: meter.affinity.example(at: boundary))
        }
        // The metrics from before a split fade with the group's later commands.
        let end = meter.slots.blocks.upperBound
        guard meter.affinity.protected.contains(end) else { return nil }
        return LoadReport.Notice(.splitApart, keys: meter.affinity.example(at: end))
    }
}
