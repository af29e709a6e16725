internal import Access
internal import AccessControl
internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Slots
internal import Store
internal import Tenants

/// `SKEIN.ETCD SNAPSHOT tenant id node revision offset`. The client's node checks the permission for every piece, and asks the
/// node that has the copy, which may be itself.
extension EtcdService {
    private struct SnapshotRequest {
        let name: TenantSnapshots.Name
        /// 0 in the first request.
        let node: NodeID
        /// The copy must have at least this one.
        let revision: Int64
        /// Negative to drop the copy.
        let offset: Int

        init?(_ request: NodeRequest) {
            guard request.count == 7, Tenant.isValid(name: request.arguments[2]),
                let id = request.integer(3), let node = request.integer(4).flatMap(UInt16.init),
                let revision = request.integer(5), let offset = request.integer(6)
            else { return nil }
            name = TenantSnapshots.Name(tenant: request.arguments[2], id: id)
            (self.node, self.revision, self.offset) = (NodeID(node), revision, Int(offset))
        }
    }

    private static let noReplica: StaticString =
        "ETCD 14 skein: no node that can be reached has a current replica of the tenant"

    func forwardSnapshot(
        _ request: NodeRequest, of user: User?, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep {
        guard let parsed = SnapshotRequest(request) else {
            return .reply { $0.error(ErrorText.syntax) }
        }
        guard let user,
            TenantRights(of: user, in: parsed.name.tenant, for: Etcd.subcommand("snapshot"))
                .readsAll
        else { return .reply { $0.error(text: TenantError.denied.rawValue) } }
        guard let node = parsed.node.raw > 0 ? parsed.node : source(for: parsed, replicas, context)
        else { return .reply { $0.error(Self.noReplica) } }
        return .ask([node], (0..<request.count).map(request.text)) { replies, writer in
            let reply = replies[0].1
            writer.raw(reply.span)
        }
    }

    /// This node if it has a replica, and otherwise preferably the leader.
    private func source(
        for request: SnapshotRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> NodeID? {
        guard let group = context.group(ofTenant: request.name.tenant) else { return nil }
        if replicas.committedTenant(request.name.tenant, context) != nil { return context.id }
        let leader = replicas.leader(of: group, context)
        let others = replicas.servers(of: group, context).filter {
            $0 != context.id && context.reaches($0)
        }
        return others.first { $0 == leader } ?? others.first
    }

    func reply(
        toInquiry request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext, to writer: inout ReplyWriter
    ) {
        guard request.word(1) == "snapshot", let parsed = SnapshotRequest(request) else {
            return writer.error(ErrorText.syntax)
        }
        guard parsed.offset >= 0 else {
            snapshots.end(parsed.name)
            return writer.ok()
        }
        if parsed.node.raw == 0, !snapshots.contains(parsed.name),
            let error = beginSnapshot(parsed, replicas, context)
        {
            return writer.error(text: error)
        }
        switch snapshots.read(parsed.name, at: parsed.offset, now: context.now.boot) {
        case .unknown:
            writer.error(
                "ETCD 10 skein: the snapshot was not read for a minute, or its node has restarted")
        case .notReady: writer.error("TRYAGAIN Values are being loaded")
        case .bytes(let bytes, let revision):
            writer.array(3)
            writer.integer(Int64(context.id.raw))
            writer.integer(revision)
            writer.bulk(bytes.span)
        }
    }

    /// Returns the error, if any.
    private func beginSnapshot(
        _ request: SnapshotRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> String? {
        guard let tenant = replicas.committedTenant(request.name.tenant, context) else {
            return Self.noReplica.description
        }
        guard tenant.revision >= request.revision else { return "TRYAGAIN The replica is behind" }
        do throws(TenantError) { try tenant.checkServing() } catch { return error.rawValue }
        guard snapshots.begin(request.name, of: tenant, now: context.now.boot) else {
            return "ETCD 8 skein: too many snapshots are in progress"
        }
        return nil
    }
}

extension LocalReplicas {
    /// A copy of the tenant. Nil unless this node has a complete replica that is no older than its log was at the node's start.
    /// A node cannot tell by itself which entries of that log are committed, so after a restart this takes a quorum.
    fileprivate func committedTenant(_ name: [UInt8], _ context: borrowing NodeContext) -> Tenant? {
        // The map may not show a split or a merge yet, and the tenant would then pass for an empty one.
        guard var group = context.group(ofTenant: name) else { return nil }
        // The quorum may have been lost before the tenant could be split off.
        if !contains(group), let parent = context.map?.group(group.raw)?.parent {
            group = GroupID(parent)
        }
        guard hasKeys(of: group),
            servers(of: group, context).contains(context.id), self[group].hasState,
            self[group].state.applied > 0, self[group].hasAppliedOldLog,
            !self[group].state.isRetired,
            self[group].state.hasTenants(at: HashSlot.of(key: name.span))
        else { return nil }
        return self[group].state.context.keyspace.committed(TenantTable.self).tenant(name)
    }
}
