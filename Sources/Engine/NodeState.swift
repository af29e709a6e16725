internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Snapshot
internal import Store
internal import WAL

/// The state of a node except its clients' sessions: replicas, routes, peers, log, identity.
struct NodeState: ~Copyable {
    var configuration: Configuration
    let limits: NodeLimits
    let liveness: PairLiveness
    var random: SeededGenerator

    var identity: Identity
    var standing: Standing
    var roster: Roster
    var meetings = Meetings()
    var logTrust: LogTrust
    var recovered: RecoveredDirectory

    /// This node's replicas: of the system group, and of the groups that the map gives to it.
    var replicas = GroupTable<Replica>()
    /// Groups that are being split, or are new.
    var splits = Splits()
    /// Commands that came to a group which had given their keys away.
    var moved = MovedCommands()
    /// Commands whose keys are in several groups.
    var coordinated = CoordinatedCommands()
    /// The route to each group of the cluster.
    var routes = GroupTable<Route>()
    /// Attempts to change the members of each group that is here.
    var memberChanges = GroupTable<MemberChange>()

    var sleepers = Sleepers()

    var peers = Peers()

    var wal: NodeLog
    var snapshots: SnapshotBoard
    var freedMemory = FreedMemory()
    var defragmenter = Defragmenter()
    var begunScans = BegunScans()
    var room = Room()
    /// After a start this node neither votes nor campaigns for this long: an earlier process may
    /// have promised a leader that much.
    var restartSilence: Interval
    /// The time of day by the majority's clocks.
    var clusterClock = ClusterClock()
    /// What this turn may still apply.
    var applyAllowance: ApplyAllowance

    var clients = ClientAccounts()
    var waiting = WaitingSessions()
    var pushes = Pushes()
    var pubsub: PubSub
    var heldMessages = HeldMessages()
    var monitors = Monitors()
    var busyGroups = BusyGroups()
    var scripts = NodeScripts()
    /// The node that SENTINEL named last.
    var announcedMaster: SentinelView.Place?
    var diagnostics: Diagnostics
    var decoder = ArgumentDecoder()
    /// Memory for answers, while they are delivered.
    var spareAnswers = Answers()
    /// Groups that the cluster no longer has. Their clients are still to be answered.
    var retiredGroups: [GroupID] = []
    var loads = LoadBoard()
    /// Another node may have less to lead than this one: see `spreadLeaders`.
    var leadsTooMany = true
    /// Groups that this node holds, and is to hold no longer.
    var leaving: [GroupID] = []
    /// Groups that this node is to hold, and in which it does not vote yet.
    var arriving: [GroupID] = []
    /// Leaders of groups that are not in this node's map yet.
    var earlyLeaders: [GroupID: Route.Target] = [:]
    var scratch = ByteBuffer()
    var shutdown = Shutdown()
    private let addressOnly = AddressOnly()

    /// 0 until this node belongs to a cluster, unless it is one of the founders.
    var id: NodeID { identity.id }
    /// The newest map of the cluster that this node has seen; nil before genesis.
    var map: ClusterMap? { roster.map }

    /// Whether there are groups that hold keys.
    var hasDataGroups: Bool { routes.ids.count > 1 }
    var origin: Origin { identity.origin }

    /// This node's settings that affect applied state.
    var loggedSettings: LoggedSettings {
        var encodings = EncodingLimits()
        encodings.hashMaxListpackEntries = configuration.encodings.hashEntries
        encodings.hashMaxListpackValue = configuration.encodings.hashValueBytes
        encodings.setMaxIntsetEntries = configuration.encodings.intsetEntries
        encodings.zsetMaxListpackEntries = configuration.encodings.sortedSetEntries
        encodings.zsetMaxListpackValue = configuration.encodings.sortedSetValueBytes
        return LoggedSettings(
            once: ClientSessions.Limits(
                bytes: configuration.onceMaxSize,
                idleMilliseconds: configuration.onceTimeout.milliseconds),
            encodings: encodings)
    }

    /// For commands that name no key.
    var anyDataGroup: GroupID {
        guard let group = routes.ids.data.first else { invariantFailed("no group holds keys") }
        return group
    }

    mutating func log(_ level: LogLine.Level, _ text: String) {
        diagnostics.log(level, text)
    }

    func name(of node: NodeID) -> String { roster.name(of: node) }

    /// Stops the node, because continuing would break a guarantee.
    mutating func fail(_ reason: String) { diagnostics.fail(reason) }
}
