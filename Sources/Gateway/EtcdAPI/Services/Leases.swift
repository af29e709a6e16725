internal import Foundation
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// The Lease service, without keep-alives.
enum Leases {
    static func grant(_ request: LeaseGrantRequest, _ context: Context) {
        context.send(context.tenant.command("GRANT", request.id, request.ttl), on: .write) {
            header, reply in
            context.call.reply(
                try LeaseResponse(header, id: reply.integer(2), seconds: reply.integer(3)))
        }
    }

    static func revoke(_ request: LeaseName, _ context: Context) {
        context.send(on: .write) { rights in
            var command = context.tenant.command("REVOKE")
            command.add(within: rights.writable)
            command.add(request.id)
            return command
        } then: { header, _ in
            context.reply(only: header)
        }
    }

    static func timeToLive(_ request: LeaseTimeToLiveRequest, _ context: Context) {
        context.send(on: .read) { rights in
            var command = context.tenant.command("TTL")
            if request.keys { command.add(within: rights.readable) }
            command.add(request.id)
            command.add(request.keys ? "k" : "")
            return command
        } then: { header, reply in
            var response = LeaseTimeToLiveResponse()
            response.header = header
            response.id = request.id
            response.ttl = try reply.integer(2)
            response.grantedTtl = try reply.integer(3)
            let keys = try reply.array(4)
            response.keys = try keys.all.indices.map { Data(try keys.bytes($0)) }
            context.call.reply(response)
        }
    }

    static func list(_ request: EmptyRequest, _ context: Context) {
        var response = LeaseLeasesResponse()
        scan(context) { leases in
            response.leases += try leases.map { lease in try .with { $0.id = try lease.integer(0) }
            }
            try context.call.hold(bytes: response.leases.count * MemoryLayout<LeaseName>.stride)
        } end: { header in
            response.header = header
            context.call.reply(response)
        }
    }

    /// Reads all leases in slices, each lease as its id and its granted seconds.
    private static func scan(
        _ context: Context, after id: Int64? = nil, each: @escaping ([Fields]) throws -> Void,
        end: @escaping (ResponseHeader) throws -> Void
    ) {
        let command =
            id.map { context.tenant.command("LEASES", "AFTER", $0) }
            ?? context.tenant.command("LEASES")
        context.send(command, on: .bulk) { header, reply in
            let leases = try reply.rows(2)
            guard let last = try leases.last?.integer(0) else { return try end(header) }
            try each(leases)
            try context.whenWritable { scan(context, after: last, each: each, end: end) }
        }
    }
}

extension LeaseResponse {
    init(_ header: ResponseHeader, id: Int64, seconds: Int64) {
        self.init()
        self.header = header
        self.id = id
        ttl = seconds
    }
}
