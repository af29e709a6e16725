internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Snapshot
public import WAL

/// The node's history, as recorded in its directory.
struct NodeHistory {
    var name: String?
    var storeID: StoreID?
    var floatBits: UInt8?
    var boots: UInt64 = 0
    /// The processes of the newest starts, newest first: those of `boots`, `boots - 1` and so on.
    var processes: [UInt64] = []
    /// The last start, unless a clean stop followed it.
    var running: Running?
    /// The longest promise to a leader that may still be in force.
    var promised: Interval?

    struct Running {
        var syncMode: UInt8
        var machine: UInt64
        var mayLackEntries: Bool

        /// Whether a start on `machine` may lack entries that were acknowledged. The kernel keeps
        /// the writes of a process that died, but they are lost when the machine goes down. Machine
        /// 0 means that its boot is unknown.
        func mayLackEntries(on machine: UInt64) -> Bool {
            mayLackEntries || (syncMode != 0 && (self.machine != machine || machine == 0))
        }
    }
    var admitted: [Admitted]?
    var map: [UInt8]?
    var distrusted: [UInt32] = []
    var lineage: [Lineage] = []
    var members: [(group: GroupID, encoded: [UInt8])] = []
    var expulsion: Expulsion?
    var seen: [SeenStart] = []
    var skipList: [CommandPosition] = []

    init(_ records: [[UInt8]]) throws(StartError) {
        for record in records {
            do throws(DecodeError) {
                switch try NodeRecord(decoding: record.span) {
                case .identity(let name, let storeID, let floatBits):
                    self.floatBits = floatBits
                    self.name = name
                    self.storeID = storeID
                case .boot(
                    let count, let syncMode, let machine, let mayLackEntries, let processes):
                    noteStart(count, processes)
                    running = Running(
                        syncMode: syncMode, machine: machine, mayLackEntries: mayLackEntries)
                case .stopped(let count, let processes):
                    noteStart(count, processes)
                    running = nil
                case .promised(let milliseconds): promised = .milliseconds(Int64(milliseconds))
                case .bootstrap(let admitted): self.admitted = admitted
                case .bound(let map): self.map = map
                case .distrusted(let groups): distrusted = groups
                case .lineage(let clusters): lineage = clusters
                case .members(let group, let bytes): members.append((GroupID(group), bytes))
                case .expelled(let reason): expulsion = reason
                case .seen(let starts): seen = starts
                case .skipList(let list): skipList = list
                }
            } catch {
                throw .unreadable("a record of the node itself is damaged: \(error)")
            }
        }
    }

    private mutating func noteStart(_ count: UInt64, _ processes: [UInt64]) {
        guard count >= boots else { return }
        boots = count
        self.processes = processes
    }
}

extension Engine {
    /// The number of the next start on this directory, counted from 1. Liveness messages and the
    /// origins of commands carry it.
    public static func nextBoot(after recovered: borrowing RecoveredLog) throws(StartError)
        -> UInt64
    {
        try NodeHistory(recovered.nodeRecords).boots + 1
    }
}

extension Engine {
    /// The number of members in the cluster according to a node's own records; 0 if they do not
    /// say.
    public static func memberCount(in records: [[UInt8]]) -> Int {
        guard let history = try? NodeHistory(records) else { return 0 }
        if let bytes = history.map, let map = try? ClusterMap(decoding: bytes.span) {
            return map.staying.count
        }
        return history.admitted?.count ?? 0
    }

    /// Whether a node's own records hold a cluster map with other nodes, including those that are leaving.
    public static func hasPeers(in records: [[UInt8]]) -> Bool {
        guard let bytes = (try? NodeHistory(records))?.map,
            let map = try? ClusterMap(decoding: bytes.span)
        else { return false }
        return map.members.count > 1
    }
}

/// Validates the directory and the configuration before anything starts.
struct NodeBeginning {
    let history: NodeHistory
    let members: [Roster.Member]
    let me: Roster.Member
    let map: ClusterMap?

    init(
        _ configuration: Configuration, versions: ClosedRange<UInt32>, _ records: [[UInt8]]
    ) throws(StartError) {
        history = try NodeHistory(records)
        if let name = history.name, name != configuration.nodeName {
            throw .foreignDirectory(node: name, configured: configuration.nodeName)
        }
        if let store = history.storeID,
            ClusterMap.isWitness(storeID: store.raw) != configuration.witness
        {
            throw .otherRole(isWitness: !configuration.witness)
        }
        if let bits = history.floatBits, bits != Hello.floatBits { throw .otherProcessor }
        guard let bytes = history.map else {
            map = nil
            guard !configuration.join else {
                guard history.admitted == nil else { throw .foundingUnderWay }
                members = []
                me = Roster.Member(
                    id: NodeID(0), name: configuration.nodeName,
                    host: configuration.bind[0].address, port: configuration.peerPort)
                return
            }
            members = Self.founders(configuration)
            guard let me = members.first(where: { $0.name == configuration.nodeName }) else {
                throw .members("\(configuration.nodeName) is not in it")
            }
            self.me = me
            return
        }
        guard bytes.first ?? 0 >= ClusterMap.formatVersion else {
            throw .unreadable("an older build made it, in a format that this one does not read")
        }
        let map: ClusterMap
        do throws(DecodeError) {
            map = try ClusterMap(decoding: bytes.span)
        } catch {
            throw .unreadable("the cluster map is damaged: \(error)")
        }
        self.map = map
        guard versions.contains(map.clusterVersion) else {
            throw .version(cluster: map.clusterVersion, spoken: versions)
        }
        guard map.members.count == 1 || !configuration.foundsAlone else {
            throw .wouldFoundAnother(members: map.members.count)
        }
        // Once nodes have joined or left, only the map says who the members are.
        if map.epoch == 0, !configuration.join {
            let founders = Self.founders(configuration)
            // After 'skein recover' a lone node has another id than its place in the list.
            let isAlone = founders.count == 1 && map.members.count == 1
            for member in founders
            where map.member(named: member.name)?.id
                != (isAlone ? map.members[0].id : member.id.raw)
            {
                throw .members("\(member.name) is not member \(member.id.raw) of the cluster")
            }
            guard map.members.count == founders.count else {
                throw .members("the cluster has \(map.members.count) members")
            }
        }
        members = Roster.members(of: map, configuration)
        guard let own = history.storeID.flatMap({ map.member(storeID: $0.raw) }),
            let me = members.first(where: { $0.id.raw == own.id })
        else { throw .unreadable("this directory's store id is not in the cluster map") }
        self.me = me
    }

    private static func founders(_ configuration: Configuration) -> [Roster.Member] {
        configuration.members.enumerated().map {
            Roster.Member(
                id: NodeID(UInt16($0.offset + 1)), name: $0.element.name, host: $0.element.host,
                port: $0.element.port)
        }
    }
}

extension NodeState {
    init(
        _ beginning: NodeBeginning, configuration: Configuration, limits: NodeLimits,
        versions: ClosedRange<UInt32>, recovered: consuming RecoveredLog,
        snapshots listed: [SnapshotSummary], seed: UInt64, machine: UInt64, now: ClockReading,
        liveness: PairLiveness
    ) {
        limits.check()
        self.configuration = configuration
        self.limits = limits
        applyAllowance = ApplyAllowance(bytesPerTurn: limits.applyBytesPerTurn)
        self.snapshots = SnapshotBoard(listed: listed, now: now)
        self.liveness = liveness
        diagnostics = Diagnostics(startedAt: now.boot)
        var random = SeededGenerator(seed: seed)
        let history = beginning.history
        identity = Identity(
            beginning.me.id, history, machine: machine, isWitness: configuration.witness,
            random: &random)
        pubsub = PubSub(order: SipHash(key0: identity.process, key1: identity.boot))
        standing = Standing(history)
        roster = Roster(
            versions: versions, map: beginning.map, members: beginning.members, seen: history.seen)
        let promise = configuration.electionTimeout
        let longest = max(history.promised ?? promise, promise)
        restartSilence = longest
        self.random = random
        self.recovered = RecoveredDirectory(recovered, history)
        let wasCut = recovered.wasCut
        let lacksWritten = recovered.lacksWritten
        logTrust = LogTrust(
            mayLackEntries: lacksWritten || history.running?.mayLackEntries(on: machine) ?? false,
            distrusted: history.distrusted.map { GroupID($0) })
        wal = NodeLog(recovered.takeWriter())
        if history.name == nil {
            let record = NodeRecord.identity(name: beginning.me.name, storeID: identity.storeID)
            wal.write(record)
        }
        wal.write(bootRecord)
        if longest != history.promised { wal.write(promiseRecord(longest)) }
        if wasCut {
            distrust(
                [GroupID.system] + (beginning.map?.groups ?? []).map { GroupID($0.id) })
        }
        if logTrust.mayLackEntries {
            log(
                .warning,
                "may-lack-entries reason=\"the \(lacksWritten ? "disk has lost writes" : "machine went down") while appendfsync was relaxed; no vote until caught up\""
            )
        }
        for position in identity.skipList { log(.notice, "skips-command at=\(position)") }
        identity.startRecorded(in: wal.openBatch)
        // Peers may rely on a start only once its boot record is durable. A crash before that would
        // give the next start the same number, and the same epochs.
        liveness.takePart(false)
        if id.raw != 0 { liveness.join(as: id) }
        arrangePeers(now: now)
        if let expulsion = history.expulsion {
            standing.expel(expulsion)
            becomeMute(expulsion.reason)
            return
        }
        if configuration.join, standing.membership == .empty { becomeMute(Self.waitsToBeMet) }
        if standing.membership != .empty {
            addReplica(.system, slots: nil, restored: self.recovered.take(.system), now: now)
        }
        if let map {
            self.configuration.replicationFactor = map.replicationFactor
            arrangeGroups(now: now)
        }
        liveness.isLoading = self.snapshots.isLoading
        log(
            .notice,
            "start node=\(beginning.me.name) boot=\(identity.boot) membership=\(standing.membership)"
        )
    }

    /// How long promises may last, as recorded in the log.
    private func promiseRecord(_ promise: Interval) -> NodeRecord {
        .promised(UInt32(clamping: promise.milliseconds))
    }

    /// Replaces the recorded promise by this start's shorter one, once the promises of earlier
    /// starts have expired.
    mutating func considerPromises(now: Instant) {
        guard restartSilence > configuration.electionTimeout, identity.isStarted,
            now - diagnostics.startedAt > restartSilence
        else { return }
        restartSilence = configuration.electionTimeout
        wal.write(promiseRecord(restartSilence))
    }

    /// The log's record of this start.
    var bootRecord: NodeRecord {
        identity.bootRecord(
            syncMode: configuration.syncMode, mayLackEntries: logTrust.mayLackEntries)
    }

    /// Lets a node vote again that may lack entries. This happens once all its replicas have what
    /// their leaders had committed. It also happens when so many members may lack entries that the
    /// others alone are no majority, since waiting would never end. What is lost then is what
    /// `appendfsync` everysec and no allow to be lost.
    mutating func considerTrust(now: ClockReading) {
        guard logTrust.mayLackEntries, identity.isStarted, replicas.contains(.system) else {
            return
        }
        var isCaughtUp = true
        for group in replicas.ids where !replicas[group].core.isCaughtUp {
            guard isHopeless(group) else { return }
            isCaughtUp = false
        }
        if isCaughtUp {
            guard !awaitsSplits else { return }
            logTrust.caughtUp()
        } else {
            logTrust.giveUp(with: knownGaps + [identity.gap])
        }
        // The next start must know this, too, and the other nodes must no longer count this one
        // among their reasons to give up waiting. This record also syncs the entries that were
        // caught up on.
        wal.write(bootRecord)
        sendHelloAgain()
        for group in replicas.ids {
            replicas[group].endSilence(now: now.boot, startedAt: diagnostics.startedAt)
            if !isCaughtUp, !logTrust.doubts(group) {
                replicas[group].trustLog()
            }
        }
        log(
            .warning,
            isCaughtUp
                ? "caught-up effect=\"votes again\""
                : "votes-with-gaps reason=\"too many members went down with relaxed appendfsync: acknowledged writes may be lost\""
        )
    }

    /// Whether so many voters of a group may lack entries that the others are no majority.
    ///
    /// Their gaps must have overlapped: gaps that follow one another lose nothing. So each of these
    /// members must have learned of every other gap from a hello that was sent during that gap,
    /// while its own gap lasted. If one gap ended before the other began, the two members cannot
    /// have learned of each other's. And intervals that overlap pairwise have a moment in common.
    private func isHopeless(_ group: GroupID) -> Bool {
        let own = identity.gap
        let voters = replicas[group].core.members.voters
        func areTooMany(_ gaps: [Gap]) -> Bool {
            let whole = voters.count { voter in !gaps.contains { $0.node == voter.raw } }
            return whole < voters.count / 2 + 1
        }
        // Another member has already concluded this.
        let isKnown = peers.all.contains {
            guard let gaps = $0.hello?.gaveUpWith, gaps.contains(own) else { return false }
            return areTooMany(gaps)
        }
        if isKnown { return true }
        var gaps = [(gap: own, known: knownGaps)]
        for peer in peers.all where voters.contains(peer.id) {
            guard let hello = peer.hello else { return false }
            if hello.mayLackEntries { gaps.append((hello.gap, hello.knownGaps)) }
        }
        guard areTooMany(gaps.map(\.gap)) else { return false }
        return gaps.allSatisfy { one in
            gaps.allSatisfy { $0.gap == one.gap || one.known.contains($0.gap) }
        }
    }

    /// The gaps of peers that may lack entries, while this node may lack some, too. Afterwards, the
    /// gaps with which it gave up waiting.
    var knownGaps: [Gap] {
        guard logTrust.mayLackEntries else { return logTrust.gaveUpWith }
        return peers.all.compactMap { $0.hello?.mayLackEntries == true ? $0.hello?.gap : nil }
    }

    /// The limits for the sessions' parsers.
    var respLimits: RESPLimits {
        var limits = RESPLimits()
        limits.bulkBytesMax = configuration.protoMaxBulkLen
        return limits
    }
}

extension Configuration {
    /// `appendfsync` as encoded for peers and in the node's own log.
    var syncMode: UInt8 {
        switch appendfsync {
        case .always: 0
        case .everysec: 1
        case .no: 2
        }
    }
}
