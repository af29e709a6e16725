internal import NIOCore
internal import RPC

/// The limits that all tenants share.
struct SharedLimits {
    let sessions = SharedLimit(Limits.sessionsMax)
    let logins = SharedLimit(Limits.loginsMax), passwordLogins = SharedLimit(Limits.loginsMax)
    let nodeConnections = SharedLimit(Limits.nodeConnectionsMax)
    let commandBytes = SharedLimit(Limits.commandBytesMax)
}

enum Limits {
    /// The operations of a transaction's branch, and the size of a write, as in etcd.
    static let operationsMax = 128
    static let writeBytesMax = 3 << 19
    /// What the node takes in one command: the items of a transaction, leases or pairs; and ranges.
    static let itemsMax = 4096
    static let rangesMax = 1024

    /// How often a long read of the current revision starts over because a compaction has passed it. Then it fails as compacted.
    static let restartsMax = 3

    /// A further login replaces the tenant's session that has been idle longest, or else is refused.
    static let sessionsMax = 2000
    /// Pending authentication attempts, from one address and from all. Further ones are refused.
    static let loginsPerAddressMax = 256
    static let loginsMax = 1024
    /// The node takes a few more, beside `maxclients`. Beyond it, calls that need another one fail.
    static let nodeConnectionsMax = 5000
    static let idleTimeout = TimeAmount.seconds(15)
    /// The commands without a reply on one connection, and their size on all. Further ones are refused.
    static let commandsInFlightMax = 32_768
    static let commandBytesMax = 512 << 20
    /// How often, and after what pause, a command is repeated that the node has refused for load.
    static let retriesMax = 200
    static let retryPause = TimeAmount.milliseconds(20)

    /// Of the heartbeat, the checks of deadlines, and the retries of watches.
    static let tick = TimeAmount.milliseconds(250)
    /// After so long without a leader, calls fail that have asked for one.
    static let leaderlessTimeout = TimeAmount.seconds(3)
    /// For health checks, metrics and the member list.
    static let probeTimeout = TimeAmount.seconds(5)
    /// How often the node is made to ask its peers for their ports, so that it still knows them when they are down.
    static let memberRefresh = TimeAmount.seconds(2)
    /// A token that is in use is renewed when it has less time left than this.
    static let tokenRenewalMargin = TimeAmount.minutes(55)
    /// For how long a snapshot waits for a node that makes no progress.
    static let snapshotTimeout = TimeAmount.seconds(30)

    /// Of one user in one tenant: their number, and the size of their keys. Further ones are refused.
    static let watchersMax = 1 << 20
    static let watchedBytesMax = 128 << 20
    /// The keys and values of one revision. The feed leaves a larger one to the watchers, and a watcher that would get more is canceled.
    static let feedRevisionBytesMax = 8 << 20
    static let revisionBytesMax = 40 << 20
    /// Progress requests that wait on one stream. Further ones share the last one's reply.
    static let progressRequestsMax = 64
    /// How long a feed waits at its node before that checks with the leader.
    static let feedWaitMilliseconds = 3000
}
