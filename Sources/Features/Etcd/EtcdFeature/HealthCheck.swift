internal import Bytes
internal import CommandTasks
internal import NodeCore
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// `SKEIN.PROXY secret HEALTH tenant`: a linearizable read of the tenant, on the path that its clients' reads take.
///
/// The reply is an error if they would fail. Otherwise it is 1 if puts are refused for lack of space, and 0 if not.
struct HealthCheck: CommandTask {
    private let tenant: [UInt8]
    /// Whether the group's leader may refuse writes that add data, for lack of memory or disk space.
    private let mayRefuseGrowth: Bool

    var step: ServiceStep { .task { _ in self } }

    init(of tenant: [UInt8], _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
    {
        self.tenant = tenant
        guard let group = context.group(ofTenant: tenant) else {
            mayRefuseGrowth = false
            return
        }
        let leader = replicas.leader(of: group, context).flatMap(context.cluster.hello(of:))
        mayRefuseGrowth =
            context.growthRefusal(in: group) != nil
            || leader.map { $0.refusesForMemory || $0.refusesForDisk } == true
    }

    func discardStep() -> Bool { true }

    func finish(after error: String) -> TaskStep {
        let isFull = error.hasPrefix("OOM") || error.hasPrefix("MISCONF")
        return isFull ? .reply { $0.integer(1) } : .error(error)
    }

    func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        guard let group = context.group(ofTenant: tenant), context.access.isCurrent,
            !context.isLoading
        else { return .error("LOADING The node is starting") }
        guard let status = replies.last?.elements.last?.elements else {
            // Unlike STATUS, even an empty transaction fails while the tenant is closed to clients.
            // An empty write changes nothing, but is refused like a put.
            let probe = call(mayRefuseGrowth ? "WRITE" : "READ", ["0", "0", "0"], group)
            return .ask([probe, call("STATUS", [], group)])
        }
        let alarm = status.drop { $0 != .bulk(Array("nospace".utf8)) }.dropFirst().first
        return .reply { $0.integer(alarm == .integer(0) ? 0 : 1) }
    }

    private func call(_ subcommand: String, _ arguments: [String], _ group: GroupID) -> GroupCall {
        let words = ["SKEIN.ETCD", subcommand].map { Array($0.utf8) } + [tenant]
        return GroupCall(
            group: group, database: 0, arguments: words + arguments.map { Array($0.utf8) },
            isWrite: subcommand == "WRITE")
    }
}
