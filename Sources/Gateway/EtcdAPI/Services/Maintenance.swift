internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// The Maintenance service, without snapshots.
enum Maintenance {
    /// What clients are told. kube-apiserver relies on progress requests only from 3.5.13 on.
    static let version = "3.6.0"

    static func status(_ request: EmptyRequest, _ context: Context) {
        let tenant = context.tenant
        let lane: Session.Lane = tenant.leader == 0 && context.session.mayReadStale ? .stale : .read
        context.send(tenant.command("STATUS"), on: lane) { header, reply in
            let fields = try reply.array(2)
            var response = StatusResponse()
            response.header = header
            (response.version, response.storageVersion) = (version, version)
            // etcdctl divides by the size.
            response.dbSize = max(1, try fields.integer(named: "bytes"))
            response.dbSizeInUse = response.dbSize
            response.dbSizeQuota = try fields.integer(named: "quota")
            response.leader = tenant.leader
            response.raftTerm = header.raftTerm
            response.raftIndex = UInt64(clamping: try fields.integer(named: "index"))
            response.raftAppliedIndex = response.raftIndex
            if tenant.leader == 0 { response.errors.append(Status.noLeader.message) }
            if try fields.integer(named: "nospace") != 0 {
                response.errors.append("memberID:\(tenant.member) alarm:NOSPACE ")
            }
            context.call.reply(response)
        }
    }

    /// The only alarm is NOSPACE. It belongs to the tenant, and each member reports it as its own.
    static func alarm(_ request: AlarmRequest, _ context: Context) throws {
        let tenant = context.tenant
        func reply(_ header: ResponseHeader, isListed: Bool) {
            var alarm = AlarmMember()
            alarm.memberID = request.action == .get ? tenant.member : request.memberID
            alarm.alarm = .nospace
            var response = AlarmResponse()
            response.header = header
            response.alarms = isListed ? [alarm] : []
            context.call.reply(response)
        }
        switch (request.action, request.alarm) {
        case (.activate, .nospace):
            context.send(tenant.command("ALARM", "ON"), on: .write) { header, _ in
                reply(header, isListed: true)
            }
        case (.deactivate, .nospace):
            context.send(tenant.command("ALARM", "OFF"), on: .write) {
                reply($0, isListed: try $1.integer(2) != 0)
            }
        case (.get, .none), (.get, .nospace):
            context.send(tenant.command("STATUS"), on: .read) {
                reply($0, isListed: try $1.array(2).integer(named: "nospace") != 0)
            }
        case (.get, _), (.deactivate, _), (.activate, .none):
            context.send(tenant.command("STATUS"), on: .read) { header, _ in
                reply(header, isListed: false)
            }
        default: throw Status(.unimplemented, "skein: NOSPACE is the only alarm")
        }
    }

    /// Compaction has already freed the space.
    static func defragment(_ request: EmptyRequest, _ context: Context) {
        context.send(context.tenant.command("STATUS"), on: .read) { header, _ in
            context.reply(only: header)
        }
    }

    static func hash(_ request: EmptyRequest, _ context: Context) {
        context.send(context.tenant.command("HASH", 0), on: .bulk) {
            context.call.reply(try digest($0, $1))
        }
    }

    static func hashKV(_ request: HashRequest, _ context: Context) {
        context.send(context.tenant.command("HASH", request.revision), on: .bulk) { header, reply in
            var response = try digest(header, reply)
            let compacted = try reply.integer(3)
            response.compactRevision = compacted > 0 ? compacted : -1
            response.hashRevision = request.revision > 0 ? request.revision : header.revision
            context.call.reply(response)
        }
    }

    private static func digest(_ header: ResponseHeader, _ reply: Fields) throws -> HashResponse {
        try .with {
            $0.header = header
            $0.hash = UInt32(truncatingIfNeeded: try reply.integer(2))
        }
    }

    static func moveLeader(_ request: MoveLeaderRequest, _ context: Context) {
        let command = NodeCommand("SKEIN.TRANSFER", context.tenant.group, String(request.targetID))
        context.session.send(command, on: .bulk) { result in
            guard case .failure(let failure) = result else {
                return awaitLeader(request.targetID, context, ticks: 20)
            }
            context.call.end(failure.code == .unknown ? .badTransferee : failure)
        }
    }

    /// So that a Status after the response names the new leader.
    private static func awaitLeader(_ member: UInt64, _ context: Context, ticks: Int) {
        guard context.tenant.leader != member else {
            return context.reply(only: context.tenant.localHeader)
        }
        guard ticks > 0 else { return context.call.end(.timedOut) }
        context.tenant.node.after(Limits.tick) { awaitLeader(member, context, ticks: ticks - 1) }
    }
}
