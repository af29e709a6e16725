internal import ClusterMode
internal import Commands
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing
internal import Settings
internal import Slots

/// What is different for clients of `redirect-port`.
extension Session {
    /// Whether the client's commands may have keys in several groups.
    func maySpanGroups(_ context: borrowing NodeContext) -> Bool {
        !isInClusterMode || context.configuration.crossSlot
    }

    /// The target groups of a whole-keyspace or script command.
    func groupsAsked(
        _ router: borrowing Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> [GroupID] {
        isInClusterMode
            ? Redirects.groupsAsked(router, replicas, context) : router.dataGroups
    }

    /// The slots that DBSIZE and KEYS cover; nil if those are all slots of `groupsAsked`.
    func listedSlots(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> [SlotRange]?
    {
        guard isInClusterMode, Redirects.usesReplicas(context) else { return nil }
        return ClusterTopology(replicas, context).master.slots
    }

    /// Where a keyed command of a client in cluster mode is served.
    func direct(
        _ request: Request, _ spec: CommandSpec, ownSlots: OwnSlots, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> Redirects.Direction {
        Redirects.direct(
            request, spec, secure: info.isSecure, followerReads: wantsFollowerReads,
            staleReads: consistency.level != .linearizable, ownSlots: ownSlots, router,
            replicas, context)
    }

    /// The error if a client in cluster mode may not queue this command in its transaction; nil if it may.
    func refusal(
        ofQueueing request: Request, _ spec: CommandSpec, ownSlots: OwnSlots,
        _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> String? {
        switch spec.scope {
        case .keyed where router.hasDataGroups:
            if case .refused(let text) = direct(
                request, spec, ownSlots: ownSlots, router, replicas, context)
            {
                return text
            }
            if let slot = Redirects.slot(of: request, spec).0 { transaction?.note(slot) }
            return nil
        // The replicas execute these, and know nothing of cluster mode.
        case .node(.select) where (1..<16).contains(request.integer(at: 1) ?? 0):
            return Redirects.noSelect
        case .everyGroup(.swapDatabases): return Redirects.noSwap
        default: return nil
        }
    }
}
