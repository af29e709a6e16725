public import Bytes
public import Cluster
public import NodeCore
public import PeerProtocol
public import Peers
public import Planning
public import Raft
internal import Replication
internal import Settings

/// The state of the host's work to prepare a single-node cluster for its first additional member.
public enum FirstExpansion: Equatable {
    case notAsked, wanted
    case failed(String)
}

/// This node's place in the cluster: its identity, the cluster map, joining and leaving, placement, and the cluster
/// clock.
///
/// It shares its state with the other components by publishing a `ClusterView`, and requests actions from them with
/// `Order`s. The engine collects both after each call (`publish`, `takeOrders`).
public struct Membership: ~Copyable {
    /// An action for another component. Orders must be carried out in sequence.
    public enum Order {
        /// Append a record to the WAL.
        case record(NodeRecord)
        /// Create the replica of the system group.
        case startSystemGroup(isFounder: Bool)
        /// The map has changed: add and retire groups accordingly.
        case arrangeGroups(former: ClusterMap?)
        /// A member is new, and has no link yet.
        case addPeer(NodeID)
        case removePeer(NodeID)
        /// A peer is connected (again): whatever was in flight to it is lost.
        case linkUp(NodeID)
        case linkDown(NodeID)
        /// This node is leaving and holds no more keys, so it will be expelled in a moment.
        case prepareRemoval
        /// This node was expelled: its replicas stop participating.
        case mute
        /// The replicas may vote again, because they have caught up or this node has stopped waiting to catch up.
        case resumeVoting(isCaughtUp: Bool)
        /// The users changed while this node was partitioned or frozen, so it may have authorized commands that it should not have.
        case cancelUnsentCommands
        /// Cluster-wide directives or users have changed.
        case settingsChanged
        /// A peer has confirmed a version of the settings, or this node's have become current: commands that wait for that can continue.
        case settingsConfirmed
    }

    public var identity: Identity { didSet { isViewStale = true } }
    var status: MembershipStatus { didSet { isViewStale = true } }
    var roster: Roster { didSet { isViewStale = true } }
    var logTrust: LogTrust { didSet { isViewStale = true } }
    var loads = GroupLoadTable() { didSet { isViewStale = true } }
    /// What the clients of all nodes have sent lately.
    public internal(set) var traffic = Traffic()
    /// When the plan last had relief for a node's memory.
    var reliefAt = Instant(nanoseconds: .min)
    public internal(set) var pendingJoins = PendingJoins()
    public internal(set) var settings: SettingsChanges
    var clusterClock = ClusterClock()
    public var firstExpansion = FirstExpansion.notAsked
    /// Leadership may be unbalanced, so `arrangeLeaders` must recompute its plan.
    var leadsTooMany = true
    /// Whether this node was building an index at the last `peersWatched`.
    var wasWarmingUp = false
    /// The groups that this node is to hand to a better region, as of the last check.
    var leaderReturns: [GroupID: LeaderReturn] = [:]
    /// When this node last learned that a leaving node holds no more keys.
    var vacatedAt = Instant(nanoseconds: .min)
    /// A link that was opened before this time may have been sent an outdated hello.
    var helloChangedAt = Instant(nanoseconds: .min)
    /// When this node may begin a bootstrap; in the distant future unless it is waiting only for that.
    public internal(set) var foundsAt = Instant.distantFuture
    /// The version of the system group's map that this node examined last.
    var examinedVersion = 0
    /// The group for which `repair-needs-memory` was logged last.
    var groupShortOfMemory: UInt32?
    var orders: [Order] = []
    private var isViewStale = true
    private let addressOnly = AddressOnly()

    /// - Parameters:
    ///   - machine: identifies the machine's current boot.
    ///   - lacksWritten: the WAL has lost writes that were not synced.
    public init(
        _ beginning: InitialNodeState, machine: UInt64, lacksWritten: Bool,
        _ context: inout NodeContext
    ) {
        let history = beginning.history
        identity = Identity(
            beginning.me.id, history, machine: machine, isWitness: context.configuration.witness,
            random: &context.random)
        status = MembershipStatus(history)
        settings = SettingsChanges(file: context.configuration)
        roster = Roster(
            versions: context.cluster.versions, map: beginning.map, members: beginning.members,
            seen: history.seen)
        logTrust = LogTrust(
            mayLackEntries: lacksWritten || history.running?.mayLackEntries(on: machine) ?? false)
    }

    /// Records this start, and begins to look for the other members.
    public mutating func start(
        _ history: NodeHistory, lacksWritten: Bool, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        if history.name == nil {
            orders.append(
                .record(.identity(name: context.configuration.nodeName, storeID: identity.storeID)))
        }
        orders.append(.record(bootRecord(context)))
        if logTrust.mayLackEntries {
            context.log(
                .warning,
                "may-lack-entries reason=\"the \(lacksWritten ? "disk has lost writes" : "machine went down") while appendfsync was relaxed; no vote until caught up\""
            )
        }
        for position in identity.skipList { context.log(.notice, "skips-command at=\(position)") }
        // Peers may rely on a start only once its boot record is durable. A crash before that would give the next start
        // the same number, and the same epochs.
        context.liveness.takePart(false)
        if id.raw != 0 { context.liveness.join(as: id) }
        arrangePeers(&peers, &context)
        if let map = map { adoptSettings(of: map, &context) }
        if let expulsion = history.expulsion {
            status.expel(expulsion)
            return becomeMute(expulsion.reason, &context)
        }
        if context.configuration.join, status.membership == .empty {
            becomeMute(Self.waitsToBeMet, &context)
        }
        if context.configuration.wasMember {
            refuseToFound(because: "it has been a member of a cluster", &peers, &context)
        }
        lookForFounders(&peers, context)
        if let map = map { context.configuration.replicationFactor = map.replicationFactor }
    }

    public var id: NodeID { identity.id }
    public var map: ClusterMap? { roster.map }
    /// The membership state. Never `mute`: see `ClusterView.muteReason`.
    public var state: MembershipState { status.membership }
    /// All nodes of the cluster by ascending id, including those that are leaving; before genesis, the founders.
    public var members: [Roster.Member] { roster.members }

    /// Brings the `ClusterView` up to date.
    public mutating func publish(_ peers: inout Peers, _ context: inout NodeContext) {
        if peers.isSummaryStale {
            context.cluster.peers = peers.takeSummaries()
            if !settings.pending.isEmpty { orders.append(.settingsConfirmed) }
        }
        considerCurrency(&context)
        guard isViewStale else { return }
        isViewStale = false
        context.cluster.origin = identity.origin
        context.cluster.storeID = identity.storeID
        context.cluster.isStarted = identity.isStarted
        context.cluster.skipList = identity.skipList
        context.cluster.muteReason = status.muteReason
        context.cluster.isExpelled = status.expulsion != nil
        context.cluster.mayLackEntries = logTrust.mayLackEntries
        context.cluster.adopt(roster.map)
        context.cluster.founders = roster.founders
        if map == nil { context.cluster.quorum.planned = roster.founders }
        context.cluster.names = Dictionary(
            uniqueKeysWithValues: roster.members.map { ($0.id, $0.name) })
        context.cluster.loads = loads.reports
    }

    /// Whether `publish` or `takeOrders` has anything to do.
    public func hasNews(_ peers: borrowing Peers) -> Bool {
        isViewStale || !orders.isEmpty || peers.isSummaryStale
    }

    public mutating func takeOrders() -> [Order] { exchange(&orders, with: []) }

    /// Notes that every record ordered so far is in WAL batch `batch` or an earlier one.
    public mutating func recorded(in batch: UInt64) {
        if !identity.isRecorded { identity.startRecorded(in: batch) }
        if status.isEntering { status.recorded(in: batch) }
    }

    /// Completes the startup, bootstrap or join that was waiting for the WAL to be durable up to `batch`.
    public mutating func logDurable(
        upTo batch: UInt64, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        if !identity.isStarted, identity.begins(durable: batch) {
            if status.membership != .empty, status.muteReason == nil {
                context.liveness.takePart(true)
            }
            context.reconcile(at: context.now.boot)
            greetLinks(&peers, &context)
            considerBootstrap(peers, &context)
        }
        guard status.isEntering else { return }
        switch status.enters(durable: batch) {
        case .founding:
            // The bootstrap record is durable, so this node may vote.
            context.liveness.takePart(true)
            orders.append(.startSystemGroup(isFounder: true))
        case .joining(let map): finishJoining(map, &peers, &context)
        case nil: break
        }
    }

    /// Call it in each full turn, before `Groups` ends its turn.
    public mutating func endTurn(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        if control.replicas.contains(.system) {
            considerQuorum(control.replicas[.system].core, &context)
        }
        if !context.access.isCurrent || context.access.confirmedAt + .seconds(1) <= context.now.boot
        {
            considerCurrency(&context)
        }
        watchClocks(&control, peers, &context)
        if foundsAt <= context.now.boot {
            considerBootstrap(peers, &context)
            foundsAt = .distantFuture
        }
        considerGenesis(&control, peers, &context)
        considerSpace(&control, peers, &context)
    }

    /// Called once a second, when the peers' health is known.
    public mutating func peersWatched(
        _ control: inout LeaderControl, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        tellAwaited(now: context.now.boot, control.replicas, &peers, &context)
        probeIdleLinks(&peers, context)
        lookForFounders(&peers, context)
        considerIndexes(&control, &context)
        considerLeaderRegions(&control, peers, &context)
        considerPreference(&control, &peers, &context)
        arrangeLeaders(&control, peers, &context)
    }

    /// When leaderships are next considered for a transfer.
    public func leadersDeadline(
        _ replicas: borrowing LocalReplicas, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) -> Instant {
        prefersPeer(replicas, peers, context) || leadsTooMany && !peers.isEmpty
            || !leaderReturns.isEmpty
            || !peers.isEmpty && (wasWarmingUp || context.liveness.isWarmingUp)
            ? peers.watchAt : .distantFuture
    }

    /// When the cluster clock is next compared with those of the peers.
    public func clockDeadline(_ replicas: borrowing LocalReplicas) -> Instant {
        replicas.contains(.system) && state == .bound ? clusterClock.checkAt : .distantFuture
    }

    /// Tells the host which nodes to dial for SKEIN.MEET.
    public mutating func flush(into outbox: inout Outbox, _ context: borrowing NodeContext) {
        if !context.isShuttingDown { pendingJoins.dial(into: &outbox, now: context.now.boot) }
    }

    /// The last record before the process exits. If the log may lack entries, this is the boot record again, because a
    /// clean-stop record would hide the gap.
    public func stopRecord(_ context: borrowing NodeContext) -> NodeRecord {
        logTrust.mayLackEntries ? bootRecord(context) : identity.stopRecord
    }

    /// The WAL record of this start.
    func bootRecord(_ context: borrowing NodeContext) -> NodeRecord {
        identity.bootRecord(
            syncMode: context.configuration.syncMode, mayLackEntries: logTrust.mayLackEntries)
    }

    public func checkInvariants(_ replicas: borrowing LocalReplicas, _ peers: borrowing Peers) {
        identity.checkInvariants()
        status.checkInvariants()
        roster.checkInvariants()
        pendingJoins.checkInvariants()
        loads.checkInvariants()
        clusterClock.checkInvariants()
        invariant(orders.isEmpty, "an order that nobody has carried out")
        invariant(
            !isViewStale && !peers.isSummaryStale, "the other parts have an old view of the cluster"
        )

        invariant(
            (status.membership == .bound) == (map != nil), "a member of a cluster without a map")
        if let map = map {
            invariant(
                map.member(id.raw)?.storeID == identity.storeID.raw,
                "the map names another directory for this node")
            invariant(
                peers.count + 1 == map.members.count, "a member of the cluster is no peer")
        }
        invariant(
            status.membership != .bootstrapping || status.admitted.contains(identity.admitted),
            "a founder is not among the founders")
        invariant(peers.index(of: id) == nil, "a node is its own peer")
        invariant(id.raw > 0 || status.membership == .empty, "a member without an id")
        invariant(
            replicas.contains(.system) == (status.membership != .empty)
                || status.expulsion != nil,
            "a node without the system group is a member")
    }
}
