internal import Protos
internal import RPC
internal import Skein

/// The nodes that serve a tenant.
enum MemberList {
    static func serve(_ request: EmptyRequest, _ call: Call, _ tenant: Tenant) throws {
        try tenant.members.send(about: tenant, for: call) { result in
            var response = MemberListResponse()
            response.header = tenant.localHeader
            response.members = try Fields(result.get()).all.map { try member(Fields($0)) }
            call.reply(response)
        }
    }

    private static func member(_ row: Fields) throws -> Member {
        var member = Member()
        member.id = try row.unsigned(0)
        member.name = try row.text(1)
        member.peerUrls = [try row.text(2)]
        member.clientUrls = [try row.text(3)]
        return member
    }
}
