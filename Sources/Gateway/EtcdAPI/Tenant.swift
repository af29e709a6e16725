internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// What this process knows of a tenant that it serves.
final class Tenant {
    let name: String
    let node: Node
    /// From the heartbeat. The leader is 0 while the node has no contact with one.
    private(set) var cluster: UInt64 = 0, member: UInt64 = 0, leader: UInt64 = 0
    private(set) var group: Int64 = 0
    /// Whether the leader has been missing for longer than an election takes, or the node `isUnresponsive`.
    private(set) var isLeaderless = false
    /// Whether the node has been silent for so long that its peers consider it dead. A shorter silence is only a slow command.
    private(set) var isUnresponsive = false
    private var heardAt = NIODeadline.now()
    /// The first of the latest heartbeats without a leader.
    private var leaderLostAt: NIODeadline?
    private var lastLeader: UInt64 = 0
    /// The highest that any reply has had.
    private(set) var revision: Int64 = 1
    private(set) var term: UInt64 = 1
    /// By user.
    private var feeds: [[UInt8]: FeedReader] = [:]
    let members = SharedCommand("MEMBERS"), health = SharedCommand("HEALTH")
    let metrics = Metrics()
    let sessions: SharedLimit.Share
    /// Passwords have a limit of their own, because throttled guesses stay long, and must not lock out tokens and certificates.
    let logins, passwordLogins: PendingLogins

    init(name: String, _ node: Node, _ limits: SharedLimits) {
        self.name = name
        self.node = node.sharing(limits)
        sessions = SharedLimit.Share(of: limits.sessions)
        logins = PendingLogins(within: limits.logins)
        passwordLogins = PendingLogins(within: limits.passwordLogins)
    }

    func update(cluster: UInt64, member: UInt64, group: Int64, leader: UInt64) {
        (self.cluster, self.member, self.group, self.leader) = (cluster, member, group, leader)
        heardAt = .now()
        leaderLostAt = leader == 0 ? leaderLostAt ?? heardAt : nil
        isUnresponsive = false
        isLeaderless = leaderLostAt.map { heardAt - $0 > Limits.leaderlessTimeout } ?? false
        if leader != 0, exchange(&lastLeader, with: leader) != leader { metrics.leaderChanges += 1 }
    }

    /// - Parameter busyLimit: for how long the node may be silent.
    func tick(now: NIODeadline, busyLimit: TimeAmount) {
        if now - heardAt > busyLimit { (isUnresponsive, isLeaderless) = (true, true) }
        feeds = feeds.filter { $0.value.tick() }
    }

    /// The beginning of a `SKEIN.ETCD` command.
    func command(_ subcommand: String, _ arguments: any CommandArgument...) -> NodeCommand {
        var command = NodeCommand()
        command.add("SKEIN.ETCD")
        command.add(subcommand)
        command.add(name)
        for argument in arguments { command.add(argument.argumentBytes) }
        return command
    }

    /// Notes the revision and the term with which each reply of the group begins.
    func read(_ result: Result<Reply, Status>) throws -> (header: ResponseHeader, fields: Fields) {
        let fields = try Fields(result.get())
        let replied = try fields.integer(0)
        revision = max(revision, replied)
        term = max(term, try fields.unsigned(1))
        return (header(revision: replied), fields)
    }

    func header(revision: Int64) -> ResponseHeader {
        var header = localHeader
        header.revision = revision
        header.raftTerm = term
        return header
    }

    /// For responses without the group. An old term would make Patroni reject this node, but a missing one does not.
    var localHeader: ResponseHeader {
        var header = ResponseHeader()
        header.clusterID = cluster
        header.memberID = member
        return header
    }

    var hasFeeds: Bool { !feeds.isEmpty }
    var watchers: Int { feeds.values.reduce(0) { $0 + $1.feed.watchers } }

    /// - Parameter revision: after which the feed begins if it is new.
    func feed(of user: [UInt8], revision: Int64) -> FeedReader {
        let reader = feeds[user] ?? FeedReader(self, revision: revision)
        feeds[user] = reader
        return reader
    }
}
