internal import Bytes
internal import Cluster
public import NodeCore
internal import NodeWAL
internal import PeerProtocol
public import Peers
public import Raft
public import Replication
internal import Settings
public import Slots
internal import Snapshotting

/// Splits groups: see `Splitting.swift` in `Cluster` for the steps.
///
/// Once the map shows a split, the upper slots are unavailable until the old group has no locks. A lock can last as
/// long as another group's outage. So the leader first closes its group to new cross-group transactions, and asks the
/// system group only when all locks are released. If either takes too long, it reopens the group.
///
///     open --closing--> closed --no locks--> drained --map--> split entry --> open
///                         '------- timeout -----'--> reopening entry --> open
///
/// A new group has no snapshot at first. If the node restarts, replaying the old group's log recreates the new group's
/// state. That log must therefore reach back to the split until the new group has a local snapshot, which is requested
/// immediately.
///
/// One long wait remains: if the system group logs the split only after the group has reopened, and a lock has become stuck in
/// between, the upper slots wait for that lock.
extension Groups {
    /// The most entries by which a follower may lag when a split begins. The new group's commands wait until it catches
    /// up.
    private static let lagMax: LogIndex = 1000

    /// A request to the system group may get lost, and is repeated no more often than this.
    static let submitInterval = Interval.milliseconds(20)

    /// The longest pause between two attempts at an automatic split.
    private static let backoffMax = Interval.seconds(600)

    // MARK: The old group's leader

    /// Requests a split at `slot`, forwarding the request if this node is not the leader. The split begins once no
    /// replica is lagging, moving or writing a snapshot, and no lock is stuck.
    public mutating func requestSplit(
        _ group: GroupID, at slot: HashSlot, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard replicas.contains(group), replicas[group].isLeader else {
            if let leader = replicas.leader(of: group, context) {
                peers.send(.request, of: group, to: leader) {
                    OperatorRequest.split(at: slot).encode(into: &$0)
                }
            }
            return
        }
        splits.requests[group] = Splits.Request(slot: slot, isAutomatic: false)
        splits.endBackoff(group)
        context.reconcile(at: context.now.boot)
    }

    /// How long a closed group waits for its locks to be released, and then again for the map. Cross-group transactions
    /// retry meanwhile, so both together stay below their own timeout.
    func drainTimeout(_ context: borrowing NodeContext) -> Interval {
        max(
            Interval(nanoseconds: context.configuration.requestTimeout.nanoseconds / 4),
            context.liveness.longestTimeout)
    }

    /// Whether the entries that the group's leader has just applied call for `considerSplits`.
    func isSplitStepDue(_ group: GroupID) -> Bool {
        replicas[group].isClosedForSplit && !replicas[group].state.isRetired
            && (replicas[group].isDrained || splits.closedSince[group] == nil)
            || splits.tenantParents.contains(group)
    }

    /// Takes the next step for each group that this node leads. Returns whether there is more to do.
    mutating func considerSplits(
        _ map: ClusterMap, _ peers: borrowing Peers, _ context: inout NodeContext
    ) -> Bool {
        var isPending = false
        dropObsoleteRequests(map, now: context.now.boot, context)
        for group in replicas.ids.data
        where replicas[group].isLeader
            && (replicas[group].isClosedForSplit || splits.requests[group] != nil)
            && !replicas[group].state.isRetired && !map.isMerging(group.raw)
        {
            isPending = true
            if replicas[group].isClosedForSplit {
                proceed(withClosed: group, map, &context)
            } else {
                beginSplit(group, map, peers, context)
            }
        }
        splits.tenantParents = []
        for child in map.groups where child.merge == nil {
            guard let parent = child.parent.map({ GroupID($0) }), replicas.contains(parent),
                replicas[parent].isLeader
            else { continue }
            isPending = true
            guard replicas[parent].core.committedInTerm, hasFinalMembers(parent, map),
                replicas[parent].state.includes(child.slots)
            else { continue }
            let (id, slots) = (GroupID(child.id), child.slots)
            let isLogged =
                slots.holdsTenants
                ? replicas[parent].proposeSplit(into: id, tenants: slots, context.moment)
                : replicas[parent].proposeSplit(into: id, at: slots.first, context.moment)
            if isLogged {
                let place = slots.holdsTenants ? slots.text : "\(slots.first.raw)"
                context.log(.notice, "group-split group=\(parent) at=\(place) into=\(child.id)")
            } else if slots.holdsTenants {
                splits.tenantParents.append(parent)
            }
        }
        return isPending
    }

    /// Drops the split state of groups that this node no longer leads, and requests that the map has accepted or cannot
    /// accept.
    private mutating func dropObsoleteRequests(
        _ map: ClusterMap, now: Instant, _ context: borrowing NodeContext
    ) {
        for (group, request) in splits.requests {
            guard
                !replicas.contains(group) || !replicas[group].isLeader
                    || map.refusal(ofSplitting: group.raw, at: request.slot) != nil
                    || request.isAutomatic && !maySplitAutomatically(map, context)
                        && map.policyBoundary(in: group.raw) != request.slot
            else { continue }
            splits.requests[group] = nil
            splits.endBackoff(group)
            // There is nothing to wait for.
            splits.closedSince[group] = now - drainTimeout(context) - drainTimeout(context)
        }
        for group in splits.closedSince.keys
        where !replicas.contains(group) || !replicas[group].isLeader
            || !replicas[group].isClosedForSplit
        {
            splits.closedSince[group] = nil
        }
    }

    private mutating func beginSplit(
        _ group: GroupID, _ map: ClusterMap, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) {
        guard let request = splits.requests[group] else { return }
        guard prepareToSplit(group, map, peers, context) else {
            if request.isAutomatic { splits.requests[group] = nil }
            return
        }
        replicas[group].proposeClosing(at: request.slot, context.moment)
    }

    /// Asks for the split of a closed group, or reopens it. A new leader has no request, and only waits in case its
    /// predecessor's request reaches the map.
    private mutating func proceed(
        withClosed group: GroupID, _ map: ClusterMap, _ context: inout NodeContext
    ) {
        let since = splits.closedSince[group] ?? context.now.boot
        splits.closedSince[group] = since
        guard !map.isSplitting(group.raw) else { return }
        let isDrained = replicas[group].isDrained
        if context.now.boot < since + drainTimeout(context) {
            if isDrained { submitSplit(group, context) }
            return
        }
        // The last request needs time to arrive.
        if isDrained, context.now.boot < since + drainTimeout(context) + drainTimeout(context) {
            return
        }
        if let request = splits.requests[group], !splits.isBackingOff(group, now: context.now.boot)
        {
            // The system group's leader may be configured differently, and always refuse automatic splits.
            let pause = drainTimeout(context) + drainTimeout(context)
            let longest = request.isAutomatic ? max(pause, Self.backoffMax) : pause
            splits.backOff(group, within: pause...longest, now: context.now.boot)
            if request.isAutomatic { splits.requests[group] = nil }
            context.log(
                .warning,
                "split-postponed group=\(group) reason=\(isDrained ? "map-unchanged" : "keys-locked")"
            )
        }
        replicas[group].proposeReopening(context.moment)
    }

    private mutating func submitSplit(_ group: GroupID, _ context: borrowing NodeContext) {
        guard let request = splits.requests[group],
            request.submittedAt + Self.submitInterval <= context.now.boot
        else { return }
        splits.requests[group]?.submittedAt = context.now.boot
        let message: OperatorRequest =
            request.isAutomatic
            ? .suggestSplit(group: group.raw, at: request.slot)
            : .changeNodes(.split(group: group.raw, at: request.slot))
        events.append(.request(message))
    }

    /// Returns whether a split would be quick now. If only a snapshot is in its way, the next one is put off.
    mutating func prepareToSplit(
        _ group: GroupID, _ map: ClusterMap, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        guard replicas[group].core.committedInTerm, hasFinalMembers(group, map),
            !snapshots.unsaved.needLog(of: group),
            replicas.leader(of: .system, context) != nil,
            !splits.isBackingOff(group, now: context.now.boot),
            !replicas[group].state.hasLocks(olderThan: drainTimeout(context), context.moment)
        else { return false }
        let commit = replicas[group].core.commit
        // A link can outlast its node for minutes, and the plan of a merge would time out, or the disks fill up.
        let isUrgent = map.isMerging(group.raw) || outgrowsDisks(group, context)
        let areCurrent = replicas[group].core.followers.allSatisfy {
            $0.isReader || !peers.isLinked($0.id) || isUrgent && !context.reaches($0.id)
                || $0.state == .replicate
                    && replicas.expectedMatch(of: $0, in: group, context) + Self.lagMax >= commit
        }
        // A snapshot of all of the node's data takes so long that the halves might no longer fit beside it.
        let abandonsSnapshot =
            replicas.ids.data.count { !replicas[$0].state.holdsTenants } == 1
            && outgrowsDisks(group, context)
        return areCurrent
            && (abandonsSnapshot || snapshots.awaitBreak(in: group, now: context.now.boot))
    }

    /// Whether the group's members are stable and its voters match the map. They become the new group's initial
    /// members, and its first leader adds the read replicas.
    private func hasFinalMembers(_ group: GroupID, _ map: ClusterMap) -> Bool {
        let members = replicas[group].core.members
        return !members.isChanging
            && members == replicas[group].core.committedMembers
            && map.placement(of: group.raw)?.voters == members.voters.map(\.raw)
    }

    // MARK: Every replica

    /// Creates the replica of a split child, or discards its keys if the child is not placed here or already has its
    /// own state here. The latter happens when a replay of the parent's log reaches the split again.
    public mutating func settle(
        _ splitChild: SplitChild, of parent: GroupID, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        snapshots.abandonSnapshot(
            of: parent, reason: "the group was split", &replicas, &peers, &context)
        // The parent's snapshot still has the child's keys, and every start and every new replica would load them. The
        // next one is written when the new group no longer needs the log.
        if snapshots.groups[parent].newestIndex > 0, !replicas[parent].isWitness {
            snapshots.want(parent)
        }
        let child = splitChild.group
        let index = splitChild.index
        guard let term = replicas[parent].core.log.term(at: index) else {
            invariantFailed("the entry that split \(parent) is gone")
        }
        // The map may be older than the split.
        let isHeld = context.map?.placement(of: child.raw)?.names(context.id.raw) ?? true
        guard isHeld, !replicas.contains(child), !snapshots.hasListed(child),
            context.map?.isDropped(child.raw) != true,
            let restored = beginLog(of: child, after: index, term: term, context)
        else {
            replicas[parent].discard(splitChild)
            splits.mustArrange = true
            return
        }
        let founders =
            context.map?.placement(of: child.raw)?.founders.map { NodeID($0) }
            ?? replicas[parent].core.members(asOf: index)?.voters ?? context.cluster.founders
        addChild(splitChild.take(), of: parent, founders: founders, restored: restored, &context)
        context.log(.notice, "group-created group=\(child) from=\(parent) after=\(index)")
    }

    /// The log of a group that a split or merge creates; nil if the group has a history of its own here.
    mutating func beginLog(
        of child: GroupID, after index: LogIndex, term: Term, _ context: borrowing NodeContext
    ) -> RestoredGroup? {
        var isUnknown = false
        guard
            var restored = recovered.takeBirth(
                of: child, after: index, term: term, isUnknown: &isUnknown)
        else { return nil }
        if isUnknown {
            wal.begin(child, after: index, term: term)
            // An earlier process may have promised something before its record was durable.
            restored.directoryWasEmpty =
                context.now.boot - context.diagnostics.startedAt > promiseLimit.recorded
            // The truncated WAL may have held this group.
            if !groupsUnderRepair.isEmpty {
                if !groupsUnderRepair.contains(child) { groupsUnderRepair.append(child) }
                wal.write(NodeRecord.distrusted(groupsUnderRepair.map(\.raw)))
            }
        }
        return restored
    }

    /// Registers the replica of such a group, and requests its first snapshot.
    mutating func addChild(
        _ state: consuming ReplicatedState, of parent: GroupID, founders: [NodeID],
        restored: consuming RestoredGroup, _ context: inout NodeContext
    ) {
        let child = state.group
        let core = core(of: child, founders: founders, restored: restored, &context)
        add(core, state, &context)
        snapshots.add(child, [], isInherited: false)
        snapshots.want(child)
        snapshots.unsaved.begin(child, from: parent)
        assignReaderPhase(of: child, parent: parent, context)
        if replicas[parent].isLeader { replicas[child].core.campaignSoon(now: context.now.boot) }
    }

    /// Whether a local replica will split off the group once it has applied enough of its log. Until then the new group
    /// gets no replica, since one could vote without having its data.
    func awaitsSplit(_ group: ClusterMap.Group) -> Bool {
        guard !snapshots.hasListed(GroupID(group.id)) else { return false }
        return replicas.ids.data.contains {
            $0.raw < group.id && replicas[$0].state.includes(group.slots)
        }
    }

    /// Lets a replica that is to be dropped first split off the groups that stay here: after a restart, its log may be
    /// their only copy on this node. Returns whether it has entries left to apply first.
    mutating func replaysSplits(
        of group: GroupID, _ map: ClusterMap, _ context: borrowing NodeContext
    ) -> Bool {
        guard let placement = map.placement(of: group.raw), !replicas[group].lacksState,
            map.allGroups.contains(where: {
                $0.id > group.raw && replicas[group].state.includes($0.slots)
                    && map.isHeld($0, by: context.id.raw) && !$0.placement.onlyReads(context.id)
                    && !replicas.contains(GroupID($0.id))
            })
        else { return false }
        replicas[group].replay(upTo: placement.since, term: placement.term)
        return replicas[group].state.applied < replicas[group].core.commit
    }

    /// Whether a replica here has yet to split off a child, which may have voted and acknowledged entries before a
    /// restart.
    public func awaitsSplits(_ context: borrowing NodeContext) -> Bool {
        guard let map = context.map, replicas.contains(.system),
            replicas[.system].state.applied == replicas[.system].core.commit
        else {
            return true
        }
        return map.allGroups.contains {
            !replicas.contains(GroupID($0.id)) && !$0.placement.onlyReads(context.id)
                && (map.isHeld($0, by: context.id.raw)
                    || recovered.holdsEntries(of: GroupID($0.id)))
        }
    }
}
