internal import Access
internal import Cluster
public import CommandTasks
public import Commands
public import NodeCore
public import RESP
internal import Raft
internal import Slots

/// `SKEIN.ETCD LIST`: the etcd tenants of all groups in which a user may use some key, in order.
public struct TenantListing: CommandTask {
    private let spec: CommandSpec
    private let user: [UInt8]
    /// The first slots of the tenant groups that were asked.
    private var asked: [Int64] = []

    public init(_ spec: CommandSpec, user: [UInt8]) {
        self.spec = spec
        self.user = user
    }

    public func discardStep() -> Bool { true }

    public mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext)
        -> TaskStep
    {
        guard let groups = context.map?.groups, !groups.isEmpty else {
            return .error("CLUSTERDOWN The cluster has no groups yet")
        }
        let known = context.cluster.tenantGroups.map { Int64($0.slots.first.raw) }
        if replies.isEmpty || known != asked {
            asked = known
            return .ask(
                groups.map {
                    GroupCall(
                        group: GroupID($0.id), database: 0,
                        arguments: ["SKEIN.FEED", "tenants"].map { Array($0.utf8) })
                })
        }
        for case .integer(let slot) in replies.flatMap(\.elements) where !asked.contains(slot) {
            return .error("TRYAGAIN A tenant is moving to a group that this node does not know yet")
        }
        guard let user = context.access.users[user] else { return .reply { $0.emptyArray() } }
        let names = Set(replies.flatMap(\.elements).compactMap(\.bytes))
            .filter { !TenantRights(of: user, in: $0, for: spec).isEmpty }
            .sorted { $0.lexicographicallyPrecedes($1) }
        return .reply { writer in
            writer.array(names.count)
            for name in names { writer.bulk(name.span) }
        }
    }
}
