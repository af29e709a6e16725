internal import Access
internal import Bytes
internal import Cluster
internal import Membership
public import NodeCore
internal import Raft
internal import Settings

extension Engine {
    /// A new follower must replay the archive, so a node that is only slow keeps its own for this long.
    private static let followerHostSilenceMax = Interval.seconds(3)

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

    /// Whether the host should run the standby's one follower. It stays where it is until that node is silent, and then
    /// the system group's leader takes over.
    public var hostsFollower: Bool {
        guard context.configuration.isStandby, context.whyNoMember == nil else { return false }
        let host = standbyRecord.node
        if host == membership.id.raw { return true }
        let isMember = membership.map?.members.contains { $0.id == host } == true
        if isMember, let heard = context.liveness.lastHeard(from: NodeID(host)),
            context.now.boot < heard + Self.followerHostSilenceMax
        {
            return false
        }
        return hostsArchiver
    }
}
