internal import Access
internal import Bytes
internal import Cluster
internal import Membership
public import NodeCore
internal import Raft
internal import Settings

extension Engine {

    @_spi(Admin) public var standbyRecord: StandbyRecord {
        let bytes = membership.map?.settings.values[StandbyRecord.key]
        return bytes.flatMap { StandbyRecord(decoding: $0) } ?? StandbyRecord()
    }

    @_spi(Admin) public var standbyUsers: StandbyUsers {
        StandbyUsers(
            table: context.access.users,
            adopted: membership.map?.settings.values[Membership.adoptedUsersKey] ?? [])
    }

    /// Whether this is a standby whose default user is the primary's.
    var hasAdoptedDefaultUser: Bool {
        context.configuration.isStandby
            && !standbyUsers.ownUsers.contains { $0.name == User.defaultName }
    }

}
