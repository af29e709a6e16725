internal import Cluster
internal import Raft
internal import Slots
internal import Snapshot

/// Groups come and go: the operator's splits and merges, and what must be left of them in the end.
extension Simulation {
    /// The tenant groups of the newest map.
    var tenantGroups: [UInt32] { map?.tenantGroups.map(\.id) ?? [] }

    /// The groups that hold keys in the newest map, in the order of their slots.
    var liveGroups: [UInt32] { map?.keyGroups.map(\.id) ?? Array(1...UInt32(options.groups)) }

    var groupCount: Int { map?.keyGroups.count ?? options.groups }

    /// Whether the newest map has given the group's slots to the child of a merge.
    func isMerged(_ group: UInt32) -> Bool {
        guard let map, group != 0 else { return false }
        return map.isDropped(group) || map.retiredGroup(group) != nil
    }

    /// Whether the newest map makes the node a read replica of the group.
    func isReader(_ number: Int, of group: UInt32) -> Bool {
        map?.placement(of: group)?.readers.contains(UInt16(nodes[number].raftID)) == true
    }

    /// Takes a node's map if it is the newest, and counts the splits and merges that it brings.
    func noteMap(_ next: ClusterMap) {
        let last = map ?? next
        guard
            (next.epoch, next.revision, next.settings.version) >= (
                last.epoch, last.revision, last.settings.version
            )
        else { return }
        map = next
        if next.policies != last.policies { counts.add(.policyChanged) }
        for group in next.groups where !group.placement.readers.isEmpty {
            let arriving = last.placement(of: group.id)?.arrivingReaders ?? []
            counts.add(.readerAdded, group.placement.readyReaders.count(where: arriving.contains))
        }
        for child in last.groups where next.group(child.id)?.merge == nil {
            noteEnd(ofMergeInto: child, next)
        }
        for group in next.groups where group.id > last.lastGroup {
            counts.add(
                group.slots.holdsTenants
                    ? .tenantsSplit : group.merge == nil ? .groupSplit : .groupsMerged)
            if let merge = group.merge, operations.merged.isDisjoint(with: merge.parents.map(\.id))
            {
                counts.add(.mergedUnasked)
            }
        }
    }

    /// A voter for which the merge has not waited may start without the groups that came from the parents' logs.
    private func noteEnd(ofMergeInto child: ClusterMap.Group, _ next: ClusterMap) {
        guard let merge = child.merge else { return }
        let descendants = next.allGroups.filter { group in
            merge.parents.contains { $0.slotsAtBirth.contains(group.slots.first) }
        }
        for node in nodes where !merge.savedOn.contains(UInt16(node.raftID)) {
            node.dropped.formUnion(descendants.map(\.id))
        }
    }

    /// The operator wants more groups.
    func splitGroup() {
        guard groupCount < max(12, options.groups + 8) else { return }
        operate("SKEIN.SPLIT \(faultRandom.pick(liveGroups))")
    }

    /// The operator wants fewer groups. The last one is split instead, so that there is something to merge next time.
    func mergeGroups() {
        guard groupCount > 1 else { return splitGroup() }
        let lower = faultRandom.integer(0...groupCount - 2)
        let pair = liveGroups[lower...lower + 1].shuffled(using: &faultRandom)
        operations.merged.formUnion(pair)
        operate("SKEIN.MERGE \(pair[0]) \(pair[1])")
    }

    /// The merges in progress, and the replicas and files that running members still have of parents, in words.
    var unfinishedMerges: [String] {
        var work = (map?.groups ?? []).compactMap { group in
            group.partner.map { "g\(group.id) is to merge with g\($0)" }
                ?? group.merge.map { "g\(group.id) is saved on \($0.savedOn)" }
        }
        for number in presentNodes {
            guard let process = nodes[number].process else { continue }
            work += process.readings().map(\.group).filter(isMerged).map { "n\(number) has g\($0)" }
            // A start leaves damaged files for `skein check`.
            for id in nodes[number].snapshots.ids
            where isMerged(id.group.raw) && !process.findings.damagedSnapshots.contains(id) {
                work.append("n\(number) has \(id.fileName)")
            }
        }
        return work
    }
}
