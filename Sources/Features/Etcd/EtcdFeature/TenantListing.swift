internal import Access
internal import Cluster
public import CommandTasks
public import Commands
public import NodeCore
public import RESP
internal import Raft

/// `SKEIN.ETCD LIST`: the etcd tenants of all groups in which a user may use some key, in order.
public struct TenantListing: CommandTask {
    private let spec: CommandSpec
    private let user: [UInt8]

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
        if replies.isEmpty {
            return .ask(
                groups.map {
                    GroupCall(
                        group: GroupID($0.id), database: 0,
                        arguments: ["SKEIN.FEED", "tenants"].map { Array($0.utf8) })
                })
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
