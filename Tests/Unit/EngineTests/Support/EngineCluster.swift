import Bytes
import Engine
import PeerProtocol
import Raft
import Settings
import Snapshot
import Testing
import WAL

@testable import NodeCore
@testable import Simulator

/// Several nodes with real engines in one thread. The test controls their connections, disks and
/// clocks.
///
/// One step takes five milliseconds: bytes move over all wires, then every node runs a turn and its
/// disk finishes what was sealed. Liveness messages pass every 75 ms between nodes that are
/// connected.
final class EngineCluster {
    private(set) var nodes: [ClusterNode]
    var now = ClockReading(boot: Instant(nanoseconds: 1_000_000_000), wall: 1_700_000_000_000)
    private(set) var wires: [Wire] = []
    private var nextLink: UInt64 = 1
    private var nextHeartbeat = Instant(nanoseconds: 0)
    /// Ordered pairs (from, to) of nodes whose traffic is held back.
    private var held: Set<[Int]> = []
    /// Peer bytes that were sent since `recording` was set, by (from, to).
    var recording: [[Int]: [UInt8]]?
    /// Replaces a peer frame on its way from one node to another; nil loses it, although the wire
    /// stays open.
    var replace: ((_ frame: [UInt8], _ from: Int, _ to: Int) -> [UInt8]?)?

    /// Connection attempts of all nodes.
    var dials: UInt64 { nextLink - 1 }

    /// A connection between two nodes.
    final class Wire {
        let link: LinkID
        /// The node that dialed, and the one that accepted.
        let ends: [Int]
        /// The node id that was dialed.
        let dialed: NodeID
        /// Bytes in transit to each end.
        var pipes: [[UInt8]] = [[], []]
        /// One end is gone. The other finds out only when it sends something.
        var isHalfOpen = false

        init(link: LinkID, ends: [Int], dialed: NodeID) {
            self.link = link
            self.ends = ends
            self.dialed = dialed
        }
    }

    /// Creates a cluster of empty nodes. `form` waits until it can serve.
    init(
        nodes count: Int = 3, groups: Int = 1, seed: UInt64 = 0,
        versions: [ClosedRange<UInt32>] = [], limits: NodeLimits = NodeLimits(),
        hasTimers: Bool = false,
        _ change: (inout Configuration) -> Void = { _ in }
    ) throws {
        nodes = (0..<count).map { index in
            var configuration = Configuration()
            configuration.nodeName = "n\(index + 1)"
            configuration.initialCluster = (0..<count).map {
                InitialMember(name: "n\($0 + 1)", host: "10.0.0.\($0 + 1)", port: 17000)
            }
            configuration.initialGroups = groups
            // Every group is on every node, unless a test is about something else.
            configuration.replicationFactor = 7
            change(&configuration)
            return ClusterNode(index: index, seed: seed, configuration: configuration)
        }
        for (node, spoken) in zip(nodes, versions) { node.versions = spoken }
        for node in nodes {
            node.limits = limits
            node.hasTimer = hasTimers
            try node.start(now: now)
        }
    }

    /// Adds a node with an empty directory, which waits for SKEIN.MEET.
    func addNode(
        named name: String? = nil, versions: ClosedRange<UInt32>? = nil
    ) throws -> Int {
        var configuration = nodes[0].configuration
        configuration.nodeName = name ?? "n\(nodes.count + 1)"
        configuration.initialCluster = []
        configuration.join = true
        let node = ClusterNode(index: nodes.count, seed: 0, configuration: configuration)
        node.versions = versions
        nodes.append(node)
        try node.start(now: now)
        return node.index
    }

    /// Creates a cluster, and waits until all groups have leaders.
    static func formed(
        nodes: Int = 3, groups: Int = 1, seed: UInt64 = 0,
        _ change: (inout Configuration) -> Void = { _ in }
    ) throws -> EngineCluster {
        let cluster = try EngineCluster(nodes: nodes, groups: groups, seed: seed, change)
        guard cluster.run(until: { cluster.isServing(groups: groups) }) else {
            throw TestError.neverHappened("a leader of every group")
        }
        return cluster
    }

    func isServing(groups: Int = 1) -> Bool {
        (1...groups).allSatisfy { group in
            guard let leader = leader(group) else { return false }
            return nodes.filter {
                !$0.isPaused && $0.process.map { $0.engine.muteReason == nil } ?? false
            }.allSatisfy { node in
                guard let replicas = node.process?.engine.replicas, replicas.count > group else {
                    return false
                }
                return replicas[group].leader == nodes[leader].id && !replicas[group].isLoading
                    && replicas[group].commit > 0
            }
        }
    }

    // MARK: Inspection

    /// Log lines of all nodes.
    var lines: [String] { nodes.flatMap { node in node.lines.map { "n\(node.index + 1) \($0)" } } }

    func replica(_ node: Int, _ group: Int = 1) -> Engine.ReplicaStatus? {
        guard let replicas = nodes[node].process?.engine.replicas, group < replicas.count else {
            return nil
        }
        return replicas[group]
    }

    /// The running node that leads a group in the highest term.
    func leader(_ group: Int = 1) -> Int? {
        nodes.indices.filter { replica($0, group)?.role == .leader && !nodes[$0].isPaused }
            .max { replica($0, group)!.term < replica($1, group)!.term }
    }

    /// A running node that does not lead.
    func follower(_ group: Int = 1) -> Int {
        nodes.indices.first { nodes[$0].process != nil && replica($0, group)?.role != .leader }!
    }

    /// Whether all running replicas of each group have applied the same entries and have the same
    /// state.
    func isConverged() -> Bool {
        let running = nodes.compactMap(\.process)
        guard let first = running.first else { return true }
        return first.engine.replicas.allSatisfy { replica in
            let hash = first.engine.stateHash(replica.group)
            return running.allSatisfy { other in
                other.engine.replicas[Int(replica.group.raw)].applied == replica.applied
                    && other.engine.stateHash(replica.group) == hash
            }
        }
    }

    // MARK: Time

    /// Runs steps until `condition` holds. False if it does not within `seconds` of virtual time.
    @discardableResult
    func run(seconds: Double = 20, until condition: () -> Bool) -> Bool {
        var steps = Int(seconds * 200)
        while !condition() {
            if steps == 0 { return false }
            steps -= 1
            step()
        }
        return true
    }

    func run(milliseconds: Int) {
        for _ in 0..<max(1, milliseconds / 5) { step() }
    }

    func step() {
        now.boot = now.boot + .milliseconds(5)
        now.wall += 5
        if nextHeartbeat <= now.boot {
            exchangeLiveness()
            nextHeartbeat = now.boot + .milliseconds(75)
        }
        moveBytes()
        for node in nodes where !node.isPaused { advanceSlowDisk(node) }
        for node in nodes where isActive(node) { turn(node) }
    }

    private func advanceSlowDisk(_ node: ClusterNode) {
        guard let process = node.process, let time = node.syncTime else { return }
        if let sync = node.sync, now.boot - sync.startedAt >= time {
            node.sync = nil
            process.liveness.syncFinished(now: now.boot)
            finishDisk(node, batches: sync.batches)
        }
        guard node.sync == nil, !process.undurable.isEmpty else { return }
        node.sync = (now.boot, process.undurable.count)
        process.liveness.syncStarted(now: now.boot)
    }

    private func isActive(_ node: ClusterNode) -> Bool {
        guard let process = node.process else { return false }
        // In the server, a separate timer does this.
        process.liveness.stampLoop(now: now.boot)
        let isDiskDone = node.isDiskFast && !process.undurable.isEmpty
        return process.hasEvents || process.engine.hasMoreWork || isDiskDone
            || !process.snapshotEvents.isEmpty && !node.isSnapshotThreadStalled
            || process.engine.nextDeadline <= now.boot
    }

    private func exchangeLiveness() {
        for a in nodes where !a.isPaused {
            for b in nodes where b !== a && !b.isPaused {
                guard a.livenessPeers.contains(b.id), b.livenessPeers.contains(a.id),
                    let asker = a.process?.liveness, let other = b.process?.liveness,
                    !isHeld(a.index, b.index), !isHeld(b.index, a.index),
                    let ping = asker.ping(to: b.id, now: now.boot),
                    let pong = other.receive(ping, now: now.boot, wall: now.wall + b.wallOffset)
                else { continue }
                asker.receive(pong, now: now.boot)
            }
        }
    }

    private func reading(_ node: ClusterNode) -> ClockReading {
        ClockReading(boot: now.boot, wall: now.wall + node.wallOffset)
    }

    /// Runs one turn of a node, as its host would.
    func turn(_ node: ClusterNode, atEnd: (() -> Void)? = nil) {
        guard let process = node.process, !node.isPaused else { return }
        process.liveness.stampLoop(now: now.boot)
        process.hasEvents = false
        process.turns += 1
        let events = node.isSnapshotThreadStalled ? [] : process.snapshotEvents
        process.snapshotEvents.removeFirst(events.count)
        for event in events { process.engine.snapshotMoved(event, now: now) }
        if process.engine.hasMoreWork || process.engine.nextDeadline <= now.boot {
            process.engine.tick(now: now)
        }
        atEnd?()
        process.engine.endTurn(now: reading(node))
        process.engine.checkSkippedPhases()
        carryOut(node, process)
        if node.hasTimer { process.engine.turnEnded(at: now.boot, used: .seconds(1)) }
        if node.isDiskFast { finishDisk(node) }
        // Debug builds take milliseconds to look through the slots of a keyspace.
        node.process?.engine.checkInvariants(
            walksLogs: process.turns % 16 == 0, walksKeys: process.turns % 64 == 0)
    }

    /// Makes the first sealed batches durable, by default all.
    func finishDisk(_ node: ClusterNode, batches: Int = .max) {
        guard let process = node.process, let last = process.undurable.prefix(batches).last else {
            return
        }
        for batch in process.undurable.prefix(batches) { node.disk.store(batch) }
        process.undurable.removeAll { $0.number <= last.number }
        process.engine.logDurable(written: last.number, synced: last.number, now: now)
        process.engine.endTurn(now: reading(node))
        process.engine.checkSkippedPhases()
        carryOut(node, process)
        if node.hasTimer { process.engine.turnEnded(at: now.boot, used: .seconds(1)) }
    }

    private func carryOut(_ node: ClusterNode, _ process: NodeProcess) {
        node.lines += process.engine.outbox.lines.map(\.text)
        process.engine.outbox.lines.removeAll()
        if let batch = process.engine.outbox.batch.take() {
            process.undurable.append(LogBatch(batch))
        }
        let reads = process.engine.outbox.logReads
        process.engine.outbox.logReads.removeAll()
        for read in reads {
            let place = read.position
            let bytes =
                node.disk.read(place.segment, offset: place.offset, count: read.count) ?? []
            process.engine.logRead(read.id, bytes: bytes.span, now: now)
        }
        let commands = process.engine.outbox.snapshotCommands
        process.engine.outbox.snapshotCommands.removeAll()
        for command in commands {
            process.snapshots.execute(command) { event in
                if case .read(_, _, let piece?, _) = event { node.snapshotBytesRead += piece.count }
                process.snapshotEvents.append(event)
            }
        }
        for segment in process.engine.outbox.segmentsReleased { node.disk.remove(segment) }
        process.engine.outbox.segmentsReleased.removeAll()
        if exchange(&process.engine.outbox.arePeersNew, with: false) { node.reloadPeers() }
        let dials = process.engine.outbox.dials
        process.engine.outbox.dials.removeAll()
        for dial in dials { connect(node, dial) }
        flushLinks(node, process)
        flushSessions(process)
        if let exit = process.engine.outbox.exit {
            node.exit = exit
            stop(node.index)
        }
    }

    private func flushSessions(_ process: NodeProcess) {
        let flushes = process.engine.outbox.sessionsToFlush
        process.engine.outbox.sessionsToFlush.removeAll()
        for session in flushes {
            process.engine.writeOutput(of: session) { span in
                let headroom = process.window[session] ?? .max
                let count = min(headroom, span.count)
                if count > 0 {
                    process.sent[session, default: []] += span.extracting(first: count).copied
                }
                if headroom != .max { process.window[session] = headroom - count }
                return count
            }
        }
        for session in process.engine.outbox.sessionsToPause { process.paused.insert(session) }
        process.engine.outbox.sessionsToPause.removeAll()
        for session in process.engine.outbox.sessionsToResume { process.paused.remove(session) }
        process.engine.outbox.sessionsToResume.removeAll()
        let closes = process.engine.outbox.sessionsToDrop + process.engine.outbox.sessionsToClose
        process.engine.outbox.sessionsToDrop.removeAll()
        process.engine.outbox.sessionsToClose.removeAll()
        for session in closes where process.closed.insert(session).inserted {
            process.engine.close(session)
        }
    }

    // MARK: Wires

    private func connect(_ node: ClusterNode, _ dial: Dial) {
        let link = LinkID(nextLink)
        nextLink += 1
        guard let peer = nodes.firstIndex(where: { [$0.host, $0.hostName].contains(dial.host) }),
            peer != node.index,
            let other = nodes[peer].process, !isHeld(node.index, peer)
        else {
            node.process?.engine.linkClosed(link, dialed: dial.peer, now: now)
            node.process?.hasEvents = true
            return
        }
        wires.append(Wire(link: link, ends: [node.index, peer], dialed: dial.peer))
        node.process?.engine.linkOpened(link, dialed: dial.peer, now: now)
        node.process?.hasEvents = true
        other.engine.linkOpened(link, dialed: nil, now: now)
        other.hasEvents = true
    }

    private func flushLinks(_ node: ClusterNode, _ process: NodeProcess) {
        let flushes = process.engine.outbox.linksToFlush
        process.engine.outbox.linksToFlush.removeAll()
        for link in flushes {
            guard let wire = wires.first(where: { $0.link == link }) else { continue }
            let side = wire.ends[0] == node.index ? 1 : 0
            var bytes: [UInt8] = []
            process.engine.writeOutput(of: link) { span in
                bytes += span.copied
                return span.count
            }
            if let replace {
                bytes = Self.frames(in: bytes)
                    .flatMap { replace($0, node.index, wire.ends[side]) ?? [] }
            }
            wire.pipes[side] += bytes
            recording?[[node.index, wire.ends[side]], default: []] += bytes
        }
        let closes = process.engine.outbox.linksToClose
        process.engine.outbox.linksToClose.removeAll()
        for link in closes {
            // As over TCP, bytes that were written before the close still arrive.
            guard let wire = wires.first(where: { $0.link == link }) else { continue }
            let side = wire.ends[0] == node.index ? 1 : 0
            deliver(wire, to: side)
            close(wire)
        }
    }

    private static func frames(in bytes: [UInt8]) -> [[UInt8]] {
        var frames: [[UInt8]] = []
        var rest = bytes[...]
        while let length = try? PeerFrame(in: rest.span)?.length {
            frames.append(Array(rest.prefix(length)))
            rest = rest.dropFirst(length)
        }
        return frames
    }

    private func moveBytes() {
        for wire in wires where wire.isHalfOpen && wire.pipes != [[], []] { close(wire) }
        for wire in wires {
            for side in [0, 1] where !isHeld(wire.ends[1 - side], wire.ends[side]) {
                deliver(wire, to: side)
            }
        }
    }

    private func deliver(_ wire: Wire, to side: Int) {
        let node = nodes[wire.ends[side]]
        guard !wire.pipes[side].isEmpty, !node.isPaused, let process = node.process else { return }
        let bytes = wire.pipes[side]
        wire.pipes[side] = []
        process.engine.receive(bytes.span, link: wire.link, now: now)
        process.hasEvents = true
    }

    private func close(_ wire: Wire) {
        guard let at = wires.firstIndex(where: { $0 === wire }) else { return }
        wires.remove(at: at)
        for (side, end) in wire.ends.enumerated() {
            let dialed = side == 0 ? wire.dialed : nil
            nodes[end].process?.engine.linkClosed(wire.link, dialed: dialed, now: now)
            nodes[end].process?.hasEvents = true
        }
    }

    /// Breaks all wires between two nodes.
    func breakWires(_ a: Int, _ b: Int) {
        for wire in wires where Set(wire.ends) == [a, b] { close(wire) }
    }

    /// Holds back all traffic from one node to another, including liveness messages.
    func hold(from: Int, to: Int) { held.insert([from, to]) }

    /// Holds back all traffic between a node and all others.
    func isolate(_ node: Int) {
        for other in nodes.indices where other != node {
            hold(from: node, to: other)
            hold(from: other, to: node)
        }
    }

    func heal() { held.removeAll() }

    private func isHeld(_ from: Int, _ to: Int) -> Bool { held.contains([from, to]) }

    /// Makes `to` receive bytes as if `from` had sent them over their wire just now, or before all that is held back.
    func inject(_ bytes: [UInt8], from: Int, to: Int, first: Bool = false) {
        guard let wire = wires.last(where: { Set($0.ends) == [from, to] }) else { return }
        let side = wire.ends[0] == to ? 0 : 1
        wire.pipes[side].insert(contentsOf: bytes, at: first ? 0 : wire.pipes[side].count)
    }

    // MARK: Processes

    /// Kills the process. Everything that was not durable is lost.
    func stop(_ node: Int) {
        nodes[node].process = nil
        for wire in wires where wire.ends.contains(node) { close(wire) }
    }

    /// Kills the process without closing its connections, as a power failure does.
    func powerOff(_ node: Int) {
        nodes[node].process = nil
        for wire in wires where wire.ends.contains(node) { wire.isHalfOpen = true }
    }

    func start(_ node: Int) throws {
        try nodes[node].start(now: now)
    }

    /// Deletes the node's data directory.
    func wipe(_ node: Int) {
        nodes[node].disk = VirtualDisk()
        nodes[node].snapshots = VirtualSnapshots()
    }

    // MARK: Clients

    struct Client: Hashable {
        let node: Int
        let session: SessionID
    }

    func open(_ node: Int) throws -> Client { try open(node, isInClusterMode: false) }

    /// - Parameter isInClusterMode: whether the client comes to `redirect-port`.
    func open(_ node: Int, isInClusterMode: Bool) throws -> Client {
        guard
            let session = nodes[node].process?.engine.open(
                address: "10.1.0.1:\(node)", local: "10.0.0.\(node + 1):7000", descriptor: 3,
                isInClusterMode: isInClusterMode, now: now)
        else { throw TestError.refused }
        return Client(node: node, session: session)
    }

    func send(_ text: String, _ client: Client) { send(Array(text.utf8), client) }

    func send(_ bytes: [UInt8], _ client: Client) {
        nodes[client.node].process?.engine.receive(bytes.span, from: client.session, now: now)
        nodes[client.node].process?.hasEvents = true
    }

    /// Output to the client since the last call.
    func output(_ client: Client) -> String {
        String(decoding: outputBytes(client), as: UTF8.self)
    }

    func outputBytes(_ client: Client) -> [UInt8] {
        guard let process = nodes[client.node].process else { return [] }
        let bytes = process.sent[client.session] ?? []
        process.sent[client.session] = nil
        return bytes
    }

    /// Sends commands and counts the steps until their replies have arrived, at most 1000.
    func steps(_ text: String, _ client: Client, until expected: String) -> Int {
        send(text, client)
        var (reply, steps) = ("", 0)
        while reply.utf8.count < expected.utf8.count, steps < 1000 {
            step()
            reply += output(client)
            steps += 1
        }
        #expect(reply == expected)
        return steps
    }

    func isClosed(_ client: Client) -> Bool {
        nodes[client.node].process?.closed.contains(client.session) ?? true
    }

    /// Sends a pipeline, and collects the output until there is none for half a second.
    func ask(_ text: String, _ client: Client, milliseconds: Int = 500) -> String {
        send(text, client)
        var all = ""
        var quiet = 0
        while quiet < milliseconds / 5 {
            step()
            let more = output(client)
            quiet = more.isEmpty ? quiet + 1 : 0
            all += more
        }
        return all
    }

    /// Sends a command and waits for `expected`. Returns nil, or the actual output.
    func expect(_ expected: String, to text: String, _ client: Client, seconds: Double = 5)
        -> String?
    {
        send(text, client)
        var all = ""
        run(seconds: seconds) {
            all += output(client)
            return all.utf8.count >= expected.utf8.count
        }
        return all == expected ? nil : all
    }
}

/// A command in RESP.
func command(_ words: String...) -> String {
    "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
}
