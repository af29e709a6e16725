internal import Protos
internal import RPC
internal import Skein

/// The nodes that serve a tenant. Anybody may ask, and the node asks all others, so the calls that wait share one command.
final class MemberList {
    private static let waitersMax = 4096

    private var waiters: [Call] = []

    static func serve(_ request: EmptyRequest, _ call: Call, _ tenant: Tenant) throws {
        let list = tenant.members
        guard list.waiters.count < waitersMax else { throw Status.overloaded }
        list.waiters.append(call)
        guard list.waiters.count == 1 else { return }
        let connection = tenant.node.connect()
        connection.send(tenant.node.proxy("MEMBERS", tenant.name)) { result in
            connection.close()
            for call in exchange(&list.waiters, with: []) {
                call.attempt {
                    var response = MemberListResponse()
                    response.header = tenant.localHeader
                    response.members = try Fields(result.get()).all.map { try member(Fields($0)) }
                    call.reply(response)
                }
            }
        }
    }

    private static func member(_ row: Fields) throws -> Member {
        var member = Member()
        member.id = try row.unsigned(0)
        member.name = try row.text(1)
        member.peerUrls = [try row.text(2)]
        // That of a node which is down is unknown.
        member.clientUrls = [try row.text(3)].filter { !$0.isEmpty }
        return member
    }
}
