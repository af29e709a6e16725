internal import Access
internal import AccessControl
public import Commands
public import NodeCore
internal import RESP
internal import Replication
public import Routing

extension Clients {
    /// `SKEIN.SESSION OPEN [WINDOW n]`: any data group can log it. Returns nil if it must be
    /// retried.
    public mutating func openOnceSession(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let opening = PackedRequest(request.arguments)
        guard request.count <= 4, let window = OnceCall.window(ofOpening: opening.request) else {
            return reply(index, &context) { $0.error(OnceCall.noWindow) }
        }
        if let reason = takeRefusal(index) {
            return reply(index, reason, &context)
        }
        if let reason = context.cluster.muteReason {
            return reply(index, "CLUSTERDOWN \(reason)", &context)
        }
        guard router.hasDataGroups else { return retryLater(index, context) }
        let groups = router.dataGroups
        let group = groups[Int(sessions[index].info.id) % groups.count]
        if let refusal = context.diskRefusal(adds: false, in: group) {
            return reply(index, refusal.error, &context)
        }
        guard dispatcher.awaitCapacity(&sessions[index], in: router.routes[group], context) == nil
        else { return nil }
        sessions[index].pipeline.blockedSince = nil
        sessions[index].pipeline.begin(.writes, group)
        let logged = OnceCall.opening(window: window, user: sessions[index].login.user?.number ?? 0)
        enqueue(
            index, group, logged, .sessionOpening, command: UInt16(spec.id),
            isWrite: true, &router, context)
        return .started
    }
}
