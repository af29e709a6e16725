public import Bytes
public import NodeCore
public import PeerProtocol
public import Raft

/// The cluster's other nodes as this one knows them, and the links to them.
///
/// 1. Peers are listed by ascending id.
/// 2. A peer has at most one admitted link that is not closing, and `PeerState.link` names it.
/// 3. An address is not dialed while a peer with the same name is linked there: the new link would replace that peer's.
/// 4. A shadowed peer is dialed only to verify a process that claims to be that peer.
public struct Peers: ~Copyable {
    public private(set) var all: [PeerState] = []
    public var links = LinkTable()
    public internal(set) var traffic = RegionTraffic()
    var compressor = FrameCompressor()
    /// Reused for the contents of `compressed` frames.
    var expanded = ByteBuffer()
    /// When to check the peers' clocks and their fitness to lead next.
    public private(set) var watchAt = Instant(nanoseconds: .min)
    /// When to log again which peers this node waits for; nil if it waits for nobody.
    private var awaitedToldAt: Instant?
    /// The list changed since the host read it.
    private var areNew = false
    /// A peer's summary has changed since the last `takeSummaries`.
    public private(set) var isSummaryStale = true
    /// When `closeSilentLinks` is next due; nil while all peers are near.
    var silenceCheckAt: Instant?

    public init() {}

    private static let firstWordAfter = Interval.seconds(3)
    private static let nextWordAfter = Interval.seconds(30)

    // MARK: The list

    public var isEmpty: Bool { all.isEmpty }
    public var count: Int { all.count }
    public var indices: Range<Int> { all.indices }
    @inlinable public subscript(at: Int) -> PeerState { all[at] }

    public func index(of node: NodeID) -> Int? { all.firstIndex { $0.id == node } }

    /// The last hello of a node that was admitted.
    public func hello(of node: NodeID) -> Hello? { index(of: node).flatMap { all[$0].hello } }

    /// Whether there is an admitted link to a node.
    public func isLinked(_ node: NodeID) -> Bool { links.index(to: node) != nil }

    /// Whether a peer may be running. Of the members that share a name and an address, that is the one that is linked, or
    /// else the newest.
    public func isExpected(_ at: Int) -> Bool {
        all[at].link != nil || !all[at].isShadowed && !isAddressTaken(at)
    }

    private func isAddressTaken(_ at: Int) -> Bool {
        let peer = all[at]
        return peer.occupant != nil
            || all.contains {
                $0.link != nil && $0.id != peer.id
                    && ($0.name, $0.host, $0.port) == (peer.name, peer.host, peer.port)
            }
    }

    private mutating func vacateAddress(of node: NodeID) {
        for at in all.indices where all[at].occupant == node { all[at].occupant = nil }
    }

    /// Tells the host if a change of this peer's link may have changed `isExpected`.
    private mutating func announceNamesakes(of at: Int) {
        if all[at].isShadowed || all.count(where: { $0.name == all[at].name }) > 1 { announce() }
    }

    /// - Parameter dialAt: nil if the peer dials this node.
    public mutating func add(_ peer: PeerState, dialAt: Instant?) {
        let at = all.firstIndex { $0.id >= peer.id } ?? all.endIndex
        invariant(at == all.endIndex || all[at].id > peer.id, "a peer is added twice")
        all.insert(peer, at: at)
        isSummaryStale = true
        if let dialAt { dial(at, at: dialAt) }
    }

    public mutating func remove(_ at: Int) {
        vacateAddress(of: all[at].id)
        all.remove(at: at)
        isSummaryStale = true
    }

    /// Forgets all peers after this node's id has changed: their state belongs to the old id.
    public mutating func removeAll() {
        all.removeAll()
        isSummaryStale = true
    }

    /// Sets a peer's address, as given by the cluster map or the configuration.
    public mutating func place(_ at: Int, host: String, port: Int, isShadowed: Bool) {
        if (all[at].host, all[at].port) != (host, port) { all[at].occupant = nil }
        (all[at].host, all[at].port) = (host, port)
        all[at].isShadowed = isShadowed
        isSummaryStale = true
    }

    /// The peers, for `ClusterView`.
    public mutating func takeSummaries() -> [ClusterView.Peer] {
        isSummaryStale = false
        return all.indices.map {
            ClusterView.Peer(
                id: all[$0].id, hello: all[$0].hello, isLinked: all[$0].link != nil,
                isExpected: isExpected($0), space: all[$0].space)
        }
    }

    /// Tells the host to reload the peer list after this turn.
    public mutating func announce() { areNew = true }

    /// Adds a link's traffic to its peer's totals. Does nothing until the link is admitted.
    public mutating func count(sent: Int = 0, received: Int = 0, over link: Int) {
        guard let at = links[link].peer.flatMap({ index(of: $0) }) else { return }
        all[at].bytesSent += sent
        all[at].bytesReceived += received
        traffic.update(links[link].region) {
            $0.sentBytes += sent
            $0.receivedBytes += received
        }
    }

    // MARK: Dialing

    /// Schedules a dial. It is skipped if the peer has a link by then, unless another link claims to be the peer.
    public mutating func dial(_ at: Int, at moment: Instant) {
        all[at].dialAt = moment
    }

    /// When the next peer is to be dialed.
    var nextDialAt: Instant {
        var next = Instant.distantFuture
        for at in all.indices {
            if let dialAt = all[at].dialAt { next = min(next, dialAt) }
        }
        return next
    }

    /// Dials the peers that are due.
    mutating func dial(into outbox: inout Outbox, now: Instant) {
        for at in all.indices {
            guard let dialAt = all[at].dialAt, dialAt <= now else { continue }
            all[at].dialAt = nil
            let isClaimed = !links.claims(to: all[at].id).isEmpty
            guard all[at].link == nil || isClaimed else { continue }
            guard !isAddressTaken(at), !all[at].isShadowed || isClaimed else {
                // The other member may stop, move or be removed.
                all[at].dialAt = now + PeerState.backoffMax
                continue
            }
            outbox.dials.append(Dial(peer: all[at].id, host: all[at].host, port: all[at].port))
        }
    }

    /// Dials the peers with ids below `own`, which should dial this node, if they have had no link for `timeout`.
    /// Returns whether any of their links is missing.
    public mutating func dialMissing(below own: NodeID, after timeout: Interval, now: Instant)
        -> Bool
    {
        var isMissing = false
        for at in all.indices
        where all[at].id < own && !isLinked(all[at].id) && isExpected(at) {
            isMissing = true
            let since = max(all[at].unlinkedSince, all[at].lookedForAt)
            guard since + timeout <= now else { continue }
            all[at].lookedForAt = now
            dial(at, at: now)
        }
        return isMissing
    }

    /// Schedules a redial, with exponential backoff until the peer accepts this node.
    public mutating func dialAgain(_ at: Int, now: Instant) {
        dial(at, at: now + all[at].backoff)
        let longer = Interval(nanoseconds: all[at].backoff.nanoseconds * 2)
        all[at].backoff = min(longer, PeerState.backoffMax)
    }

    public mutating func stopDialing() {
        for at in all.indices { all[at].dialAt = nil }
    }

    // MARK: Handshakes

    /// A peer's hello was accepted. Its older link, if there is one, closes.
    public mutating func admitted(_ at: Int, _ hello: Hello, over index: Int) {
        let peer = all[at].id
        invariant(hello.node == peer.raw, "a peer is admitted with another id")
        if let old = links.index(to: peer), old != index { links.closeAfterFlush(old) }
        all[at].hello = hello
        all[at].link = links[index].id
        links[index].admit(peer, in: hello.region)
        if let dialed = links[index].dialed.flatMap({ self.index(of: $0) }) {
            all[dialed].occupant = dialed == at ? nil : peer
            if dialed != at { dial(dialed, at: links[index].openedAt) }
        }
        announceNamesakes(of: at)
        isSummaryStale = true
    }

    /// Updates the fields of an admitted peer's hello that can change while it runs.
    public mutating func renewed(_ at: Int, by hello: Hello) {
        invariant(all[at].hello?.boot == hello.boot, "a hello of another start is renewed")
        if all[at].hello?.membership == .empty, hello.membership == .mute {
            all[at].hello?.membership = .mute
        }
        all[at].hello?.mayLackEntries = hello.mayLackEntries
        all[at].hello?.knownGaps = hello.knownGaps
        all[at].hello?.logSpace = hello.logSpace
        all[at].hello?.disk = hello.disk
        all[at].hello?.diskBytes = hello.diskBytes
        all[at].hello?.redirects = hello.redirects
        all[at].hello?.events = hello.events
        all[at].hello?.settingsVersion = hello.settingsVersion
        all[at].hello?.maxMemory = hello.maxMemory
        all[at].hello?.isMemoryFull = hello.isMemoryFull
        all[at].hello?.fullTenantGroups = hello.fullTenantGroups
        all[at].hello?.areKeysCrowdedOut = hello.areKeysCrowdedOut
        all[at].hello?.refusesForMemory = hello.refusesForMemory
        all[at].hello?.refusesForDisk = hello.refusesForDisk
        all[at].hello?.hotBytes = hello.hotBytes
        all[at].hello?.processBytes = hello.processBytes
        isSummaryStale = true
    }

    /// A link has closed. Returns whether it was the peer's current one.
    public mutating func unlinked(_ at: Int, from link: LinkID, now: Instant) -> Bool {
        guard all[at].link == link else { return false }
        all[at].link = nil
        all[at].unlinkedSince = now
        vacateAddress(of: all[at].id)
        announceNamesakes(of: at)
        isSummaryStale = true
        return true
    }

    /// Resets the backoff once the peer has accepted this node. Returns whether either node had refused the other
    /// before.
    mutating func accepted(_ at: Int) -> Bool {
        all[at].backoff = PeerState.backoffMin
        guard !all[at].lastRefusal.isEmpty else { return false }
        all[at].lastRefusal = ""
        all[at].connectionError = ""
        return true
    }

    /// Records a refusal by the peer or by this node. Logs `text` unless it repeats the previous one.
    public mutating func noteRefusal(
        _ at: Int, _ text: String, _ reason: String, _ context: inout NodeContext
    ) {
        all[at].connectionError = reason
        guard all[at].lastRefusal != text else { return }
        all[at].lastRefusal = text
        context.log(.warning, text)
    }

    /// Raises the redial backoff to its maximum, because the peer refuses this node.
    mutating func slowDown(_ at: Int) { all[at].backoff = PeerState.backoffMax }

    /// A peer could not store a snapshot. If its disk is full, it gets no other one until `retryAt`.
    public mutating func failedToStore(_ at: Int, retryAt: Instant) {
        all[at].prefersLogUntil = retryAt
        if all[at].space != .ample { all[at].snapshotRetryAt = retryAt }
    }

    // MARK: Once a second

    /// Whether the peers are to be checked now.
    mutating func beginWatch(now: Instant) -> Bool {
        guard now >= watchAt, !all.isEmpty else { return false }
        watchAt = now + EngineLimits.peerWatchInterval
        return true
    }

    /// Notes whether a peer's disk is stalled. Returns whether the result has changed.
    mutating func noteStall(_ at: Int, now: Instant) -> Bool {
        let since = all[at].disk == .stalled ? all[at].watch.stalledSince ?? now : nil
        return exchange(&all[at].watch.stalledSince, with: since) != since
    }

    /// Notes whether a peer's clock runs at a different speed. Returns whether the result has changed.
    mutating func noteClock(_ at: Int, disagrees: Bool) -> Bool {
        guard disagrees != all[at].watch.clockDisagrees else { return false }
        all[at].watch.clockDisagrees = disagrees
        return true
    }

    /// Records whether a peer is healthy. The healthy period restarts when the link changes.
    mutating func noteHealth(_ at: Int, isWell: Bool, now: Instant) {
        if !isWell || all[at].watch.link != all[at].link {
            all[at].watch.wellSince = isWell ? now : nil
            all[at].watch.link = isWell ? all[at].link : nil
        } else if let since = all[at].watch.wellSince, now - since > EngineLimits.calmTimeMax {
            all[at].watch.calm = EngineLimits.calmTime
        }
    }

    /// Whether a peer has been healthy for long enough to be given a leadership that this node has
    /// held since `led`.
    public func isCalm(_ at: Int, since led: Instant, now: Instant) -> Bool {
        guard let since = all[at].watch.wellSince else { return false }
        let isNew = led > all[at].watch.preferredAt
        return now - max(since, led) >= (isNew ? all[at].watch.calm : EngineLimits.calmTime)
    }

    /// Records the transfer to the peer of a leadership that this node has held since `led`. Doubles the wait for leaderships that
    /// this node gains from now on, in case the peer cannot stay leader. Those that it has already are no sign of that.
    public mutating func preferred(_ at: Int, since led: Instant, now: Instant) {
        guard led > all[at].watch.preferredAt else { return }
        let longer = all[at].watch.calm + all[at].watch.calm
        all[at].watch.calm = min(longer, EngineLimits.calmTimeMax)
        all[at].watch.preferredAt = now
    }

    /// Whether to log now which peers this node is waiting for: after 3 seconds, then every 30.
    public mutating func mustTellAwaited(now: Instant) -> Bool {
        let due = awaitedToldAt ?? now + Self.firstWordAfter
        awaitedToldAt = now >= due ? now + Self.nextWordAfter : due
        return now >= due
    }

    public mutating func awaitNobody() { awaitedToldAt = nil }

    // MARK: The end of a turn

    /// Returns whether the list changed since the last call.
    mutating func takeNews() -> Bool { exchange(&areNew, with: false) }

    public func checkInvariants() {
        links.checkInvariants()
        for at in all.indices {
            let peer = all[at]
            invariant(at == 0 || all[at - 1].id < peer.id, "the peers are out of order")
            invariant(
                (PeerState.backoffMin...PeerState.backoffMax).contains(peer.backoff),
                "peer \(peer.id) is dialed too often or too rarely")
            invariant(
                (EngineLimits.calmTime...EngineLimits.calmTimeMax).contains(peer.watch.calm),
                "peer \(peer.id) is given leadership too early or too late")
            invariant(
                (peer.watch.wellSince == nil) == (peer.watch.link == nil),
                "peer \(peer.id) is healthy over no link")
            if let link = peer.link {
                let index = links.index(of: link)
                invariant(
                    index.map { links[$0].peer == peer.id } ?? false,
                    "the link of peer \(peer.id) is not open, or another one's")
                invariant(peer.hello != nil, "peer \(peer.id) is linked without a hello")
            }
        }
        for index in links.openIndices where !links[index].isClosing {
            guard let peer = links[index].peer else { continue }
            invariant(
                self.index(of: peer).map { all[$0].link == links[index].id } ?? false,
                "the link to \(peer) is not the one that the peer was admitted over")
        }
    }
}
