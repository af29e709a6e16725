internal import Bytes
public import Commands
public import NodeCore
internal import RESP
public import Raft
internal import Replication
public import Routing

/// The steps of SKEIN.SNAPSHOT that go through a group. `Engine+Snapshot` has the others.
extension Clients {
    /// Waits until this node's replica has caught up, by running a linearizable follower read (DBSIZE) on it.
    public mutating func syncReplica(
        _ index: Int, _ group: GroupID, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if let reason = takeRefusal(index) { return reply(index, reason, &context) }
        let size = PackedRequest([Array("DBSIZE".utf8)])
        router.routes[group].append(
            size.request, to: .followerReads, flags: sessions[index].flags, database: 0,
            session: sessions[index].id, ticket: sessions[index].pipeline.order.next,
            command: UInt16(spec.id), now: context.now.boot)
        sessions[index].pipeline.begin(.followerReads, group)
        return .started
    }

    /// Hands a backup's mark to the coordinator as a cross-group transaction that locks all groups.
    public mutating func markAllGroups(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let item = sessions[index].nextItem(UInt16(spec.id), now: context.now)
        let packed = PackedRequest(request.arguments)
        sessions[index].pipeline.begin(.writes, .undetermined)
        dispatcher.coordinate(
            packed.request, .command, item, of: &sessions[index], flags: [], database: 0, &router,
            &context)
        return .started
    }
}
