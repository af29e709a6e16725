internal import Bytes
public import Commands
public import NodeCore
internal import RESP
public import Raft
internal import Replication
public import Routing

/// What backups and cuts need of a session: see `Engine+Snapshot` and `Engine+Cuts`.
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

    /// Whether a session still exists, and has a command that waits after `retryLater`.
    public func isRetrying(_ session: SessionID) -> Bool {
        guard let index = sessions.index(of: session) else { return false }
        return sessions[index].pipeline.blockedSince != nil
    }

    /// The label of the cut before a command; nil unless it is a flush, or executes a transaction with one.
    public func flushLabel(_ index: Int, _ spec: CommandSpec) -> String? {
        switch spec.scope {
        case .everyGroup(.flush):
            let name = spec.name.description.uppercased()
            return name == "FLUSHDB" ? "\(name) \(sessions[index].database)" : name
        case .node(.exec), .node(.once):
            guard let transaction = sessions[index].transaction, !transaction.isSpoiled else {
                return nil
            }
            for id in transaction.tableIDs {
                let queued = CommandTable.all[Int(id)]
                guard case .everyGroup(.flush) = queued.scope else { continue }
                return "\(queued.name.description.uppercased()) in MULTI"
            }
            return nil
        default: return nil
        }
    }
}
