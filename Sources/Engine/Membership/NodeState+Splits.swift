internal import Bytes
internal import Cluster
internal import PeerProtocol
internal import Raft
internal import Replication

/// Splits groups: see `Splitting.swift` in `Cluster` for the steps.
///
/// A new group has no snapshot at first. If the node restarts, the old group's log makes the new one's state again. So that
/// log must reach back to the split until the new group has a snapshot here, which it gets at once.
extension NodeState {
    /// Voters may lag behind by so many entries when a group is split. Until they are there, the new group's commands wait.
    private static let lagMax: LogIndex = 1000

    // MARK: The old group's leader

    /// Somebody wants a group split. Its leader does that as soon as no replica lags, moves or writes a snapshot.
    mutating func requestSplit(_ group: GroupID, at slot: HashSlot, now: ClockReading) {
        guard replicas.contains(group), replicas[group].isLeader else {
            askLeader(of: group, for: .split(at: slot))
            return
        }
        splits.want(group, at: slot)
        roster.check(at: now.boot)
    }

    /// Takes the next step for each group that this node leads. Returns whether there is more to do.
    mutating func considerSplits(_ map: ClusterMap, now: ClockReading) -> Bool {
        var isPending = false
        for group in splits.wishes.keys.sorted() {
            guard let slot = splits.wishes[group], replicas.contains(group),
                replicas[group].isLeader,
                map.refusal(ofSplitting: group.raw, at: slot) == nil
            else {
                splits.endWish(group)
                continue
            }
            isPending = true
            if isReadyToSplit(group, map) {
                submit(.split(group: group.raw, at: slot), now: now)
            }
        }
        for child in map.groups {
            guard let parent = child.parent.map({ GroupID($0) }), replicas.contains(parent),
                replicas[parent].isLeader
            else { continue }
            isPending = true
            guard replicas[parent].core.committedInTerm, hasFinalMembers(parent, map),
                replicas[parent].state.slots?.contains(child.slots.first) == true
            else { continue }
            replicas[parent].spansGroups = spansGroups
            let isLogged = replicas[parent].proposeSplit(
                into: GroupID(child.id), at: child.slots.first, moment(now))
            if isLogged {
                log(
                    .notice,
                    "group-split group=\(parent) at=\(child.slots.first.raw) into=\(child.id)")
            }
        }
        return isPending
    }

    /// Whether a split would be quick now.
    func isReadyToSplit(_ group: GroupID, _ map: ClusterMap) -> Bool {
        guard replicas[group].core.committedInTerm, hasFinalMembers(group, map),
            snapshots.groups[group].holder == nil, !splits.needLog(of: group)
        else { return false }
        let commit = replicas[group].core.commit
        return replicas[group].core.followers.allSatisfy {
            !peers.isLinked($0.id) || $0.state == .replicate && $0.match + Self.lagMax >= commit
        }
    }

    /// Whether the group's members are those of the map, who will be the new group's first ones.
    private func hasFinalMembers(_ group: GroupID, _ map: ClusterMap) -> Bool {
        let members = replicas[group].core.members
        return !members.isChanging && members.learners.isEmpty
            && members == replicas[group].core.committedMembers
            && map.placement(of: group.raw)?.voters == members.voters.map(\.raw)
    }

    // MARK: Every replica

    /// Makes a replica of a group that was split off, or drops its keys if it has a life of its own here: a replay of the old
    /// group's log comes by the split again.
    mutating func settle(_ offspring: Offspring, of parent: GroupID, now: ClockReading) {
        abandonSnapshot(of: parent, reason: "the group was split")
        let (child, index) = (offspring.group, offspring.index)
        guard let term = replicas[parent].core.log.term(at: index) else {
            invariantFailed("the entry that split \(parent) is gone")
        }
        // The map may be older than the split.
        let known = map?.group(child.raw)
        let isHeld = known.map { map?.isHeld($0, by: id.raw) ?? true } ?? true
        var isUnknown = false
        guard isHeld, !replicas.contains(child), !snapshots.hasListed(child),
            var restored = recovered.takeBirth(
                of: child, after: index, term: term, isUnknown: &isUnknown)
        else {
            replicas[parent].discard(offspring)
            splits.mustArrange = true
            return
        }
        if isUnknown {
            wal.begin(child, after: index, term: term)
            // An earlier process may have promised something before its record was durable.
            restored.directoryWasEmpty = now.boot - diagnostics.startedAt > restartSilence
            if !logTrust.distrustedGroups.isEmpty {
                logTrust.alsoDistrust(child)
                wal.write(NodeRecord.distrusted(logTrust.distrustedGroups.map(\.raw)))
            }
        }
        let founders =
            map?.placement(of: child.raw)?.founders.map { NodeID($0) }
            ?? replicas[parent].core.members(asOf: index)?.voters ?? roster.founders
        let core = core(of: child, founders: founders, restored: restored, now: now)
        add(core, offspring.take(), now: now)
        snapshots.add(child, [], isInherited: false)
        snapshots.want(child)
        splits.begin(child, from: parent, isEarly: known == nil)
        if replicas[parent].isLeader { replicas[child].campaignSoon(now: now.boot) }
        log(.notice, "group-born group=\(child) from=\(parent) after=\(index)")
    }

    /// Whether a replica here will still split off the group, when it has applied its log that far. Until then there is none of
    /// the new group, which could vote without knowing its data.
    func awaitsSplit(_ group: ClusterMap.Group) -> Bool {
        guard !snapshots.hasListed(GroupID(group.id)) else { return false }
        return replicas.ids.data.contains {
            $0.raw < group.id
                && replicas[$0].state.slots?.contains(group.slots.first) == true
        }
    }

    /// Whether a replica here has still to split off another one, which may have voted and acknowledged entries before a
    /// restart.
    var awaitsSplits: Bool {
        guard let map, replicas[.system].state.applied == replicas[.system].core.commit else {
            return true
        }
        return map.groups.contains {
            !replicas.contains(GroupID($0.id))
                && (map.isHeld($0, by: id.raw) || recovered.holdsEntries(of: GroupID($0.id)))
        }
    }

    // MARK: Clients

    /// The map divides the slots in another way. From now on commands go to the new groups, but none overtakes an earlier one
    /// of its client that is still on its way to the old group.
    mutating func noteSplits(since former: ClusterMap, _ map: ClusterMap) {
        for group in map.groups where former.group(group.id) == nil {
            let parent = GroupID(former.group(for: group.slots.first))
            splits.note(parent)
            loads.divide(parent.raw, for: group)
            routes[GroupID(group.id)].follow(parent, routes[parent].marks)
        }
    }
}
