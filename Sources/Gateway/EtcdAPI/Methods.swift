internal import NIOCore
internal import Protos
internal import RPC
internal import SwiftProtobuf

/// A method of the API.
struct Method {
    enum Handler {
        case open((Call, Tenant) throws -> Void)
        case loggedIn((Context) -> Void)
    }

    /// Which directions are streams. The raw values are those of the label `grpc_type`.
    enum Kind: String {
        case unary
        case serverStream = "server_stream"
        case duplex = "bidi_stream"
    }

    /// In gRPC.
    let name: String
    /// Under `/v3/`.
    let jsonPaths: [String]
    let kind: Kind
    let handler: Handler

    static func all(_ sessions: Sessions, progressInterval: TimeAmount) -> [Method] {
        let authentication = Authentication(sessions: sessions)
        return [
            single("etcdserverpb.KV/Range", "kv/range", by: KV.range),
            single("etcdserverpb.KV/RangeStream", isStreaming: true, by: KV.rangeStream),
            single("etcdserverpb.KV/Put", "kv/put", by: KV.put),
            single("etcdserverpb.KV/DeleteRange", "kv/deleterange", by: KV.delete),
            single("etcdserverpb.KV/Txn", "kv/txn", by: KV.transaction),
            single("etcdserverpb.KV/Compact", "kv/compaction", by: KV.compact),

            duplex("etcdserverpb.Watch/Watch", "watch") { WatchCall($0, progressInterval).start() },

            single("etcdserverpb.Lease/LeaseGrant", "lease/grant", by: Leases.grant),
            single(
                "etcdserverpb.Lease/LeaseRevoke", "lease/revoke", "kv/lease/revoke",
                by: Leases.revoke),
            duplex("etcdserverpb.Lease/LeaseKeepAlive", "lease/keepalive") {
                KeepAliveCall($0).start()
            },
            single(
                "etcdserverpb.Lease/LeaseTimeToLive", "lease/timetolive", "kv/lease/timetolive",
                by: Leases.timeToLive),
            single(
                "etcdserverpb.Lease/LeaseLeases", "lease/leases", "kv/lease/leases", by: Leases.list
            ),

            single("etcdserverpb.Maintenance/Alarm", "maintenance/alarm", by: Maintenance.alarm),
            single("etcdserverpb.Maintenance/Status", "maintenance/status", by: Maintenance.status),
            single(
                "etcdserverpb.Maintenance/Defragment", "maintenance/defragment",
                by: Maintenance.defragment),
            single("etcdserverpb.Maintenance/Hash", "maintenance/hash", by: Maintenance.hash),
            single("etcdserverpb.Maintenance/HashKV", "maintenance/hashkv", by: Maintenance.hashKV),
            single(
                "etcdserverpb.Maintenance/Snapshot", "maintenance/snapshot", isStreaming: true,
                by: SnapshotCall.start),
            single(
                "etcdserverpb.Maintenance/MoveLeader", "maintenance/transfer-leadership",
                by: Maintenance.moveLeader),

            single("v3lockpb.Lock/Lock", "lock/lock", by: Locks.lock),
            single("v3lockpb.Lock/Unlock", "lock/unlock", by: Locks.unlock),
            single("v3electionpb.Election/Campaign", "election/campaign", by: Elections.campaign),
            single("v3electionpb.Election/Proclaim", "election/proclaim", by: Elections.proclaim),
            single("v3electionpb.Election/Leader", "election/leader", by: Elections.leader),
            single(
                "v3electionpb.Election/Observe", "election/observe", isStreaming: true,
                by: Elections.observe),
            single("v3electionpb.Election/Resign", "election/resign", by: Elections.resign),

            // Patroni lists the members before it authenticates.
            open("etcdserverpb.Cluster/MemberList", "cluster/member/list", by: MemberList.serve),
            open(
                "etcdserverpb.Auth/Authenticate", "auth/authenticate",
                by: authentication.authenticate),
            open("etcdserverpb.Auth/AuthStatus", "auth/status", by: authentication.status),
            open("grpc.health.v1.Health/Check", by: Probes.check),
            open("grpc.health.v1.Health/Watch", isStreaming: true, by: Probes.watch),
        ]
    }

    /// Why there is no method at this path.
    static func refusal(of path: String, isGRPC: Bool) -> Status {
        let reasons = [
            ("Auth/", "auth/", "users and their rights are managed with ACL SETUSER"),
            ("Cluster/", "cluster/", "members are managed with `skein node`"),
            (
                "Maintenance/Downgrade", "maintenance/downgrade",
                "there is no etcd storage to downgrade"
            ),
        ]
        for (grpc, json, reason) in reasons
        where ["/etcdserverpb." + grpc, "/v3/" + json, "/v3beta/" + json].contains(
            where: path.hasPrefix)
        {
            return Status(.unimplemented, "skein: " + reason)
        }
        return isGRPC
            ? Status(.unimplemented, "unknown service or method") : Status(.notFound, "Not Found")
    }

    /// Has one request.
    private static func single<Request: Message>(
        _ name: String, _ paths: String..., isStreaming: Bool = false,
        by handle: @escaping (Request, Context) throws -> Void
    ) -> Method {
        Method(
            name: name, jsonPaths: paths, kind: isStreaming ? .serverStream : .unary,
            handler: .loggedIn { context in context.call.receiveOne { try handle($0, context) } })
    }

    /// Has a stream in each direction.
    private static func duplex(_ name: String, _ path: String, start: @escaping (Context) -> Void)
        -> Method
    {
        Method(name: name, jsonPaths: [path], kind: .duplex, handler: .loggedIn(start))
    }

    /// Has one request, and needs no authentication.
    private static func open<Request: Message>(
        _ name: String, _ paths: String..., isStreaming: Bool = false,
        by handle: @escaping (Request, Call, Tenant) throws -> Void
    ) -> Method {
        Method(
            name: name, jsonPaths: paths, kind: isStreaming ? .serverStream : .unary,
            handler: .open { call, tenant in call.receiveOne { try handle($0, call, tenant) } })
    }
}
