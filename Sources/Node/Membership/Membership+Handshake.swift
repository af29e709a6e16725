public import Bytes
internal import Cluster
internal import Directives
public import NodeCore
public import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Settings

/// Decides which nodes may talk to each other.
///
/// Both ends of a link first send a hello. A peer is admitted when it speaks the cluster's version,
/// is a member by name, and belongs to the same incarnation of the cluster:
///
/// - both bound: the cluster ids are equal, and the map names the peer's directory;
/// - otherwise: only directories that took part in the bootstrap are admitted to consensus.
///
/// A node with an empty directory is an *applicant* if the map knows its name or SKEIN.MEET named it. Its link stays
/// open, but it does not participate. It is sent the map once the map lists it (`Membership+Joining.swift`).
///
/// A process counts as a member only if the member's address leads to it (`Membership+Addresses.swift`).
///
/// A directory that was rolled back to an older copy has forgotten what it promised since, and is
/// refused permanently (S21): see `SeenStart` and `Expulsion`.
///
/// Bootstrap: a node with an empty directory takes part only if *all* other members reported
/// empty directories, or if a member that already takes part has seen exactly this directory empty.
/// It records the identities of all these directories before it does anything else. A directory
/// that was lost comes back with another identity, so it cannot vote a second time in the same
/// cluster. A node that only lost power before it recorded anything still has its identity, and
/// joins. Empty directories alone do not prove that there is no cluster: see `Membership+FormerMembers.swift`.
extension Membership {
    /// A connection was opened.
    public func linkOpened(
        _ link: LinkID, dialed: NodeID?, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        if let index = peers.open(link, dialed: dialed, context), identity.isStarted {
            sendHello(index, &peers, context)
        }
    }

    /// A connection was closed, or could not be opened.
    public mutating func linkClosed(
        _ link: LinkID, dialed: NodeID?, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        let peer =
            peers.links.index(of: link).flatMap { peers.links[$0].peer ?? peers.links[$0].dialed }
            ?? dialed
        let wasOpen = peers.links.index(of: link) != nil
        peers.links.remove(link)
        if let dialed, pendingJoins.lost(dialed, now: context.now.boot) {
            context.reconcile(at: context.now.boot)
        }
        guard let peer, let at = peers.index(of: peer) else { return }
        if peers.unlinked(at, from: link, now: context.now.boot) {
            if peers[at].lastRefusal.isEmpty {
                context.log(.notice, "peer-disconnected peer=\(peers[at].name)")
            }
            // Without a link this node cannot lead that peer, so its pings must not bind the peer either.
            context.liveness.linkDown(to: peer, now: context.now.boot)
            orders.append(.linkDown(peer))
        }
        context.reconcile(at: context.now.boot)
        let isClaimed = !peers.links.claims(to: peer).isEmpty
        if isClaimed, !wasOpen { noteUnverified(at, &peers, &context) }
        // Do not dial when another link has replaced this one: the two would close each other forever.
        if peers[at].link == nil, !wasOpen || peers[at].lastRefusal.isEmpty,
            hasLostFounders(peers, context)
        {
            dialSoon(at, &peers, now: context.now.boot)
        } else if id < peer && peers[at].link == nil || isClaimed, status.expulsion == nil {
            peers.dialAgain(at, now: context.now.boot)
        }
    }

    /// Handles a hello received over a link. Throws if an admitted peer's new hello changes its identity.
    public mutating func receive(
        _ hello: Hello, over index: Int, _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        if let peer = peers.links[index].peer { return try renew(hello, of: peer, &peers, context) }
        // An admitted peer is sent frames, and those must follow this node's own hello.
        guard identity.isStarted else { return peers.links[index].hold(hello) }
        admit(hello, link: index, &peers, &context)
    }

    /// This node's current hello.
    public func hello(_ peers: borrowing Peers, _ context: borrowing NodeContext) -> Hello {
        let me = context.configuration
        var hello = Hello(
            name: me.nodeName, node: id.raw, storeID: identity.storeID, boot: identity.boot,
            membership: status.muteReason == nil ? status.membership : .mute,
            cluster0: map?.clusterID.high ?? 0,
            cluster1: map?.clusterID.low ?? 0, clientHost: me.bind[0].address,
            clientPort: UInt16(me.clientPort), syncMode: me.syncMode,
            mayLackEntries: logTrust.mayLackEntries, knownGaps: knownGaps(peers),
            admitted: status.admitted, logSpace: context.capacity.onDisk.rawValue,
            process: identity.process,
            floatBits: identity.floatBits, earlierProcesses: identity.earlierProcesses,
            redirects: context.ownRedirects, versions: roster.versions)
        (hello.region, hello.zone, hello.machine) = (me.region, me.zone, me.machine)
        hello.tlsPort = UInt16(me.tls.port)
        hello.settingsVersion = settings.version ?? 0
        hello.maxMemory = context.dataBytesMax
        hello.hotBytes = context.hotBytesMax ?? 0
        hello.processBytes = context.capacity.announcedBytes
        hello.disk = context.capacity.disk.condition
        hello.diskBytes = context.capacity.announcedDisk.bytes
        hello.isMemoryFull = context.capacity.isAnnouncedFull
        hello.fullTenantGroups = context.capacity.memory.fullTenantGroups.map(\.raw)
        hello.areKeysCrowdedOut = context.capacity.memory.areKeysCrowdedOut
        hello.refusesForMemory = context.capacity.announcedRefusal == .memory
        hello.refusesForDisk = context.capacity.announcedRefusal == .disk
        hello.skipList = identity.skipList
        hello.events = me.notifiedEvents.allLetters
        return hello
    }

    func sendHello(_ index: Int, _ peers: inout Peers, _ context: borrowing NodeContext) {
        let hello = hello(peers, context)
        peers.links.send(.hello, over: index) { hello.encode(into: &$0) }
    }

    /// Sends this node's hello over all links, and evaluates the deferred hellos.
    mutating func greetLinks(_ peers: inout Peers, _ context: inout NodeContext) {
        let open = peers.links.openIndices
        // All hellos go first: admitting one peer may send frames to the others.
        for index in open where !peers.links[index].isClosing { sendHello(index, &peers, context) }
        for index in open where !peers.links[index].isClosing {
            guard let hello = peers.links[index].takeApplicant() else { continue }
            admit(hello, link: index, &peers, &context)
        }
    }

    /// Tells the peers that something in this node's hello has changed. Links that are not admitted yet are told at their admission.
    public mutating func sendHelloAgain(_ peers: inout Peers, _ context: borrowing NodeContext) {
        // Peers that have not heard of this start yet get the current hello once the boot record is
        // durable.
        guard identity.isStarted else { return }
        helloChangedAt = context.now.boot
        for index in peers.links.openIndices where peers.links[index].peer != nil {
            sendHello(index, &peers, context)
        }
    }

    /// Sends a hello to each linked peer whose heartbeats have stopped.
    ///
    /// TCP notices that a machine has lost power only when it has something to deliver. An idle link would stay open forever,
    /// and keep this node from dialing whatever runs at that address next. A frozen process keeps its link.
    func probeIdleLinks(_ peers: inout Peers, _ context: borrowing NodeContext) {
        for at in peers.indices where !context.liveness.isUp(peers[at].id, now: context.now.boot) {
            guard let index = peers.links.index(to: peers[at].id) else { continue }
            sendHello(index, &peers, context)
        }
    }

    /// Announces a new size of this node's disk. The smallest disk limits the size of groups, so they may now split or merge.
    public mutating func announceDiskSize(_ peers: inout Peers, _ context: borrowing NodeContext) {
        loads.mustPlan = true
        sendHelloAgain(&peers, context)
    }

    /// Handles a repeated hello from an admitted peer. Only its log state (`mayLackEntries`, gaps), its capacity, some
    /// settings and its willingness to found may have changed. Throws if the boot number, store id or node id differs.
    mutating func renew(
        _ hello: Hello, of peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) throws(DecodeError) {
        guard let at = peers.index(of: peer), let known = peers[at].hello, known.boot == hello.boot,
            known.storeID == hello.storeID, known.node == hello.node
        else { throw .invalid("another hello") }
        let before = knownGaps(peers)
        peers.renewed(at, by: hello)
        if hello.maxMemory != known.maxMemory || hello.diskBytes != known.diskBytes {
            loads.mustPlan = true
        }
        if knownGaps(peers) != before { sendHelloAgain(&peers, context) }
    }

    /// What to do with a link, according to the hello that came over it.
    private enum Verdict {
        case admit
        /// Keep the link until it is known whether the other end is or becomes a member.
        case hold
        /// Keep the link until it is known whether the member's address leads to the other end.
        case verify
        case refuse(String)
        case expel(Expulsion)
    }

    private func judge(_ hello: Hello, dialed: NodeID?, _ context: borrowing NodeContext) -> Verdict
    {
        if let reason = roster.objection(toVersionsOf: hello) { return .refuse(reason) }
        guard hello.formatRevision == Hello.formatRevision else {
            return .refuse(
                "its build has other formats: stop all nodes, and start them with one build")
        }
        guard hello.syncMode == context.configuration.syncMode else {
            return .refuse("appendfsync differs: it must be the same on all nodes")
        }
        guard hello.floatBits == identity.floatBits else {
            return .refuse(
                "it has a different CPU architecture, on which INCRBYFLOAT would give different results"
            )
        }
        if let map = map { return judge(hello, by: map, dialed: dialed, context) }
        // This node is waiting for SKEIN.MEET, or has lost its directory: it can only join as a new member.
        if isFromExistingCluster(hello) { return .hold }
        if let reason = objection(to: hello, dialed: dialed, context) { return .refuse(reason) }
        return compareSkipLists(hello, context)
    }

    /// Admits a member only if it executes the same commands as this node.
    private func compareSkipLists(_ hello: Hello, _ context: borrowing NodeContext) -> Verdict {
        guard let position = Set(hello.skipList).symmetricDifference(identity.skipList).min() else {
            return .admit
        }
        let lacking =
            identity.skipList.contains(position)
            ? hello.name.printable : context.configuration.nodeName
        return .refuse(
            "only one of the two nodes skips a command: stop \(lacking), and run 'skein recover --skip-command \(position)' on its directory"
        )
    }

    /// Why a founder is refused before genesis; nil if it is admitted.
    private func objection(to hello: Hello, dialed: NodeID?, _ context: borrowing NodeContext)
        -> String?
    {
        if context.configuration.join { return "this node has 'join yes' and waits for SKEIN.MEET" }
        guard let peer = roster.members.first(where: { $0.name == hello.name }) else {
            return "there is no \(hello.name.printable) in initial-cluster"
        }
        if let dialed, dialed != peer.id {
            return
                "\(hello.name) answers at the address of \(context.name(of: dialed)): initial-cluster is wrong"
        }
        guard peer.id.raw == hello.node, peer.id != id else {
            return "\(hello.name) says that its node id is \(hello.node): initial-cluster differs"
        }
        if status.membership == .bootstrapping {
            let isAdmitted = status.admitted.contains {
                $0.node == hello.node && $0.storeID == hello.storeID
            }
            if !isAdmitted {
                return "\(hello.name) has another data directory than at the first start"
            }
        }
        return nil
    }

    /// Validates a hello against this node's cluster map.
    private func judge(
        _ hello: Hello, by map: ClusterMap, dialed: NodeID?, _ context: borrowing NodeContext
    ) -> Verdict {
        let name = hello.name.printable
        let isBound = hello.membership == .bound
        if isBound, map.clusterID != (hello.cluster0, hello.cluster1) {
            return .refuse("it belongs to another cluster")
        }
        guard let member = map.member(storeID: hello.storeID.raw) else {
            if isBound {
                // A node with a newer id has a newer map that names it, and will send that map.
                return hello.node <= map.lastNode ? .expel(.removed) : .hold
            }
            guard hello.cluster0 == 0, hello.cluster1 == 0 else {
                return .refuse(
                    "its data directory is that of a node that was removed from its cluster; empty it, and start the node with 'join yes' and without 'initial-cluster'"
                )
            }
            let isMet = dialed.map { $0.raw >= ClusterMap.reservedNodes } ?? false
            guard hello.membership != .bootstrapping, isMet || map.member(named: hello.name) != nil
            else {
                return .refuse(
                    "\(name) is not a member of this cluster: add it with SKEIN.MEET")
            }
            if let reason = objection(toNamesake: hello, met: dialed) {
                return .refuse(reason)
            }
            return .hold
        }
        guard member.name == hello.name else {
            return .refuse("\(name) has the data directory of \(member.name)")
        }
        guard member.id != id.raw else { return .refuse("it has this node's store id") }
        guard member.id == hello.node else {
            // It has not heard yet that it is a member.
            return hello.membership == .empty || hello.membership == .mute
                ? .hold : .refuse("\(name) says that its node id is \(hello.node)")
        }
        if let dialed, dialed.raw != member.id, dialed.raw < ClusterMap.reservedNodes,
            map.member(dialed.raw)?.name != member.name
        {
            return .refuse("\(name) answers at the address of \(context.name(of: dialed))")
        }
        if roster.isRolledBack(hello) { return .expel(.rolledBack) }
        return compareSkipLists(hello, context)
    }

    /// An empty directory at a member's address means that this member has lost its data. At
    /// another address it may belong to any node that kept the default name, and must not replace
    /// the member.
    private func objection(toNamesake hello: Hello, met dialed: NodeID?) -> String? {
        guard let pendingJoin = pendingJoins[dialed], let known = roster.staying(named: hello.name),
            (known.host, known.port) != (pendingJoin.host, Int(pendingJoin.peerPort))
        else { return nil }
        return
            "node-name \(hello.name.printable) is that of node \(known.id.raw) at \(known.host):\(known.port): start it with another name, or SKEIN.FORGET that node first"
    }

    /// Adds the address check to a verdict. A copy of a member's directory must neither replace the member, nor make it look
    /// rolled back.
    private func checkAddress(
        _ verdict: Verdict, _ hello: Hello, over index: Int, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Verdict {
        switch verdict {
        case .admit, .expel(.rolledBack): break
        case .hold, .verify, .refuse, .expel(.removed): return verdict
        }
        guard isVerified(hello, over: index, peers) else {
            return objection(toClaim: hello, over: index, peers, context).map(Verdict.refuse)
                ?? .verify
        }
        if case .expel = verdict {
            // The node believes the notice only over a link that it has dialed itself.
            for claim in peers.links.claims(to: NodeID(hello.node))
            where claim != index && peers.links[claim].applicant?.process == hello.process {
                sendRemovalNotice(claim, .rolledBack, &peers)
            }
        }
        settleClaims(with: hello, except: index, &peers)
        return verdict
    }

    /// Handles the first hello on a link: admits the peer, holds it as an applicant, or turns it away.
    mutating func admit(
        _ hello: Hello, link index: Int, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        if isFromExistingCluster(hello) {
            let evidence = "its peer \(hello.name.printable) already belongs to a cluster"
            refuseToFound(because: evidence, &peers, &context)
        }
        let verdict = judge(hello, dialed: peers.links[index].dialed, context)
        switch checkAddress(verdict, hello, over: index, &peers, &context) {
        case .admit: break
        case .verify: return verify(hello, over: index, &peers, &context)
        case .hold:
            peers.links[index].hold(hello)
            context.reconcile(at: context.now.boot)
            return
        case .refuse(let reason):
            endJoin(
                peers.links[index].dialed, reason: "\(hello.name.printable): \(reason)", &context)
            peers.refuse(index, reason: reason)
            let text = "peer-refused peer=\(hello.name.printable) reason=\"\(reason)\""
            if let at = peers.all.firstIndex(where: { $0.name == hello.name }) {
                peers.noteRefusal(at, text, reason, &context)
            } else {
                context.log(.warning, text)
            }
            return
        case .expel(let reason):
            context.log(
                .warning,
                "peer-expelled peer=\(hello.name.printable) node=\(hello.node) boot=\(hello.boot) reason=\"\(reason)\""
            )
            sendRemovalNotice(index, reason, &peers)
            return
        }
        let peer = NodeID(hello.node)
        guard let at = peers.index(of: peer) else {
            invariantFailed("an admitted peer is no member")
        }
        if let known = peers[at].hello, known.boot > hello.boot,
            known.storeID == hello.storeID
        {
            peers.refuse(index, reason: "a later start of \(hello.name) was seen already")
            return
        }
        noteStart(hello)
        let gaps = knownGaps(peers)
        peers.admitted(at, hello, over: index)
        context.reconcile(at: context.now.boot)
        if knownGaps(peers) != gaps {
            sendHelloAgain(&peers, context)
        } else if peers.links[index].openedAt <= helloChangedAt {
            sendHello(index, &peers, context)
        }
        // A peer's refusal of this node arrives only after this point. Log the refusal once, and do not log the peer's
        // reconnects.
        if peers[at].lastRefusal.isEmpty {
            context.log(.notice, "peer-connected peer=\(hello.name) membership=\(hello.membership)")
        }
        if status.membership == .empty { founderLinked(hello, peers, &context) }
        context.liveness.setRegion(hello.region, of: peer, own: context.configuration.region)
        context.liveness.linkUp(to: peer)
        tellMap(index, &peers)
        orders.append(.linkUp(peer))
    }

    /// Tells the node at the other end that it is no longer a member.
    func sendRemovalNotice(_ index: Int, _ reason: Expulsion, _ peers: inout Peers) {
        guard let map = map else { return }
        let removalNotice = RemovalNotice(
            reason: reason, cluster0: map.clusterID.high, cluster1: map.clusterID.low)
        peers.links.send(.removalNotice, over: index) { removalNotice.encode(into: &$0) }
        peers.links.closeAfterFlush(index)
    }

    mutating func becomeMute(_ reason: String, _ context: inout NodeContext) {
        guard status.mute(reason) else { return }
        context.liveness.takePart(false)
        context.log(.warning, "mute reason=\"\(reason)\"")
    }

    /// Starts the bootstrap when all members' directories are empty, or joins a bootstrap in progress.
    mutating func considerBootstrap(_ peers: borrowing Peers, _ context: inout NodeContext) {
        guard status.mayEnter, status.muteReason == nil, identity.isStarted else {
            return
        }
        let me = identity.admitted
        let admitted: [Admitted]
        let founders = peers.all.compactMap(\.hello).filter {
            $0.membership == .bootstrapping || $0.membership == .bound
        }
        if let founder = founders.first(where: { $0.admitted.contains(me) }) {
            admitted = founder.admitted
        } else if !founders.isEmpty {
            // A bootstrap has started without this directory, so this node must not start another.
            return
        } else {
            var found = [me]
            for peer in peers.all {
                guard let hello = peer.hello, hello.membership == .empty else { return }
                found.append(Admitted(node: peer.id.raw, storeID: hello.storeID))
            }
            guard hasAwaitedSurvivors(context) else { return }
            if let reason = objectionToWitnesses(peers, context) {
                return context.log(.warning, "bootstrap-refused reason=\"\(reason)\"")
            }
            admitted = found.sorted { $0.node < $1.node }
        }
        if let reason = context.configuration.objectionToRelaxedFounding {
            return context.fail(reason)
        }
        invariant(admitted.contains(me), "a node takes part in a vote that does not know it")
        orders.append(.record(.bootstrap(admitted)))
        status.found(with: admitted)
        context.log(.notice, "bootstrap members=\(admitted.count)")
    }

    /// Records the newest start of a member.
    mutating func noteStart(_ hello: Hello) {
        if roster.noteStart(hello) { orders.append(.record(.seen(roster.seen))) }
    }

    /// Tells the peers when the memory available to this process, in bytes, has changed by more than an eighth.
    public mutating func noteProcessMemory(
        _ bytes: Int, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard !context.configuration.witness,
            abs(bytes - context.capacity.announcedBytes) > context.capacity.announcedBytes / 8
        else {
            return
        }
        context.capacity.announcedBytes = bytes
        sendHelloAgain(&peers, context)
    }

    /// Closes links and pending connections of nodes that do not support the cluster's version.
    func closeUnsupportedLinks(_ peers: inout Peers, _ context: inout NodeContext) {
        for index in peers.links.openIndices where !peers.links[index].isClosing {
            let known = peers.links[index].peer.flatMap { peers.hello(of: $0) }
            guard let hello = peers.links[index].applicant ?? known,
                let reason = roster.objection(toVersionsOf: hello)
            else { continue }
            context.log(
                .warning,
                "peer-refused peer=\(hello.name.printable) reason=\"\(reason)\"")
            peers.refuse(index, reason: reason)
        }
    }
}
