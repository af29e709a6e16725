internal import Bytes
internal import Cluster
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Planning
internal import RESP
internal import Sessions
internal import Slots

extension Engine {
    /// `SKEIN.MERGE group other`: merges two adjacent groups, after the smaller one has moved to the nodes of the other.
    /// Replies with the first slot of the merged group once the plan is in the log; SKEIN.GROUPS shows the progress.
    mutating func merge(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        if let refusal = refusal(index) { return reply(index, refusal) }
        guard let map = currentMap(index) else { return clients.retryLater(index, context) }
        var pair: [ClusterMap.Group] = []
        for at in 1...2 {
            guard let number = request.integer(at), let id = UInt32(exactly: number),
                let group = map.group(id) ?? map.retiredGroup(id)
            else { return reply(index, "ERR Unknown group \(request.shown(at))") }
            pair.append(group)
        }
        let ids = pair.map(\.id)
        let parents = map.successor(of: ids[0])?.merge?.parents.map(\.id)
        if pair[0].partner == ids[1] || parents?.sorted() == ids.sorted() {
            let first = min(pair[0].slots.first, pair[1].slots.first)
            return reply(index) { $0.integer(Int64(first.raw)) }
        }
        if let reason = map.refusal(ofMerging: ids[0], with: ids[1]) {
            return reply(index, "ERR The groups cannot be merged: \(reason)")
        }
        let loads = context.cluster.loads
        pair.sort { loads[$0.id]?.load.bytes ?? 0 < loads[$1.id]?.load.bytes ?? 0 }
        let conditions = membership.conditions(
            for: map, now: context.now.boot, groups.replicas, peers, context)
        if let reason = PlacementPlanner.refusal(
            ofMoving: pair[0], to: pair[1].placement.voters, map, conditions)
        {
            return reply(index, "ERR The groups cannot be merged: \(reason)")
        }
        guard
            pair.reduce(0, { $0 + (loads[$1.id]?.load.bytes ?? 0) }) <= conditions.smallestDiskBytes
                / 3
        else {
            return reply(
                index,
                "ERR The groups cannot be merged: the smallest disk may not hold the snapshots of so large a group"
            )
        }
        return submit(.planMerge(group: pair[0].id, with: pair[1].id), index)
    }
}
