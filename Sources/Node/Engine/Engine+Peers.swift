public import Bytes
internal import Cluster
internal import Groups
internal import Membership
public import NodeCore
internal import PeerProtocol
internal import Peers
internal import Planning
public import Raft
internal import Replication
internal import Routing
internal import Sessions
internal import Settings

/// The host's interface for peers, and the dispatch of their frames to the parts.
extension Engine {
    /// A connection to or from a peer was opened.
    public mutating func linkOpened(_ link: LinkID, dialed: NodeID?, now: ClockReading) {
        requestFullTurn(at: now)
        membership.linkOpened(link, dialed: dialed, &peers, context)
    }

    /// A connection to a peer was closed, or could not be opened.
    public mutating func linkClosed(_ link: LinkID, dialed: NodeID?, now: ClockReading) {
        requestFullTurn(at: now)
        membership.linkClosed(link, dialed: dialed, &peers, &context)
        handleEvents()
    }

    /// Takes bytes that a peer sent. Closes the link if they violate the protocol.
    public mutating func receive(_ bytes: Span<UInt8>, link: LinkID, now: ClockReading) {
        beginFrequent(now)
        groups.applyAllowance.noteInput(bytes.count)
        if let index = peers.links.index(of: link), !peers.links[index].isClosing {
            receiveFrames(bytes, over: index)
        }
        settle()
    }

    /// Number of output bytes of the link.
    public func output(of link: LinkID) -> Int { peers.outputCount(of: link) }

    /// Lends the link's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(of link: LinkID, _ body: (Span<UInt8>) -> Int) {
        peers.writeOutput(of: link, &context, body)
    }

    /// Moves the rest of the link's output out, for the host to queue.
    public mutating func takeOutput(of link: LinkID) -> ByteBuffer {
        peers.takeOutput(of: link, &context)
    }

    /// Reports how many bytes the host has queued for the link.
    public mutating func outputQueued(_ bytes: Int, for link: LinkID) {
        peers.outputQueued(bytes, for: link)
    }

    // MARK: Frames

    private mutating func receiveFrames(_ bytes: Span<UInt8>, over index: Int) {
        var input = peers.beginReceiving(bytes, over: index, &context)
        let consumed = dispatchFrames(in: input.readable, over: index)
        peers.endReceiving(input.take(), consumed: consumed, over: index)
    }

    /// Returns the number of bytes in complete frames.
    private mutating func dispatchFrames(in input: Span<UInt8>, over index: Int) -> Int {
        var offset = 0
        do throws(FrameError) {
            while !peers.links[index].isClosing,
                let frame = try PeerFrame(in: input.extracting(offset..<input.count))
            {
                offset += frame.length
                do throws(DecodeError) { try dispatch(frame, over: index) } catch {
                    throw .body(error)
                }
            }
        } catch {
            context.log(
                .warning, "peer-protocol-error link=\(peers.links[index].id.raw) error=\"\(error)\""
            )
            peers.links.closeAfterFlush(index)
        }
        return offset
    }

    /// Dispatches the contents of a `compressed` frame, which must be whole frames.
    private mutating func dispatch(expanded run: Span<UInt8>, over index: Int) throws(DecodeError) {
        var offset = 0
        while offset < run.count, !peers.links[index].isClosing {
            let rest = run.extracting(offset..<run.count)
            guard let frame = try? PeerFrame(in: rest), frame.kind.isCompressible else {
                throw .invalid("compressed frame")
            }
            offset += frame.length
            try dispatch(frame, over: index)
        }
    }

    private mutating func dispatch(_ frame: PeerFrame, over index: Int) throws(DecodeError) {
        if !frame.kind.isFrequent { context.needsFullTurn = true }
        defer { handleEvents() }
        switch frame.kind {
        case .hello:
            try membership.receive(try Hello(decoding: frame.body), over: index, &peers, &context)
        case .mapPiece: try peers.links[index].addMapPiece(frame.body)
        case .welcome:
            let map = peers.links[index].takeMapPieces() + frame.body.copied
            try membership.receiveWelcome(map.span, link: index, &peers, &context)
        case .removalNotice:
            membership.receiveRemovalNotice(
                try RemovalNotice(decoding: frame.body), link: index, &peers, &context)
        case .refused:
            peers.refused(by: index, reason: frame.body.text, &context)
            peers.links.closeAfterFlush(index)
        case .compressed:
            guard try peers.sender(over: index, &context) != nil else { return }
            var run = try peers.beginExpanding(frame, over: index)
            try dispatch(expanded: run.readable, over: index)
            peers.endExpanding(run.take())
        case .published, .listening:
            guard let peer = try peers.sender(over: index, &context) else { return }
            try clients.receive(frame.kind, frame.body, from: peer, &peers, context)
        case .inquiry:
            guard let peer = try peers.sender(over: index, &context) else { return }
            let question = try Inquiries.question(in: frame.body)
            let reply = admin.reply(
                toInquiry: question.request, user: question.user, question.version, &self)
            Inquiries.reply(reply, to: question, of: peer, &peers)
        case .inquiryReply:
            guard let peer = try peers.sender(over: index, &context) else { return }
            if let session = try inquiries.receive(frame.body, from: peer) {
                clients.wake(session)
            }
        case .readIndex, .readIndexReply:
            guard let peer = try peers.sender(over: index, &context),
                context.cluster.muteReason == nil
            else { return }
            if frame.kind == .readIndex {
                try groups.receiveIndexRequests(frame.body, from: peer, &peers, context)
            } else if try groups.receiveIndexes(frame.body) {
                // See `currentMap`.
                clients.wakeBlocked()
            }
        case .cut:
            guard let peer = try peers.sender(over: index, &context) else { return }
            cuts.inbox.append((peer, try CutMessage(decoding: frame.body)))
        case .commandCosts:
            guard try peers.sender(over: index, &context) != nil else { return }
            try clients.receiveCosts(frame.body, context)
        case .traffic:
            guard let peer = try peers.sender(over: index, &context) else { return }
            var reader = ByteReader(frame.body)
            membership.note(try TrafficReport(from: &reader), of: peer, context)
        case .loads:
            guard try peers.sender(over: index, &context) != nil else { return }
            var reader = ByteReader(frame.body)
            var reports: [LoadReport] = []
            while reader.remaining > 0 { reports.append(try LoadReport(from: &reader)) }
            membership.note(reports)
        default:
            guard let peer = try peers.sender(over: index, &context) else { return }
            try dispatch(aboutGroup: frame, from: peer, over: peers.links[index].id)
        }
    }

    private mutating func dispatch(
        aboutGroup frame: PeerFrame, from peer: NodeID, over link: LinkID
    ) throws(DecodeError) {
        var reader = ByteReader(frame.body)
        let group = GroupID(try reader.readNumber("group"))
        if frame.kind == .leader { return try hearLeader(&reader, of: group) }
        // This node does not know the group yet: genesis has not arrived here.
        guard router.routes.contains(group), context.cluster.muteReason == nil else { return }
        switch frame.kind {
        case .reply:
            try receiveReplies(
                &reader, of: group, queue: .writes, stream: 0, from: peer, over: link)
        case .waiterReply:
            try receiveReplies(
                &reader, of: group, queue: .waiters, stream: 0, from: peer, over: link)
        case .readReply:
            let stream = try reader.readVarint()
            try receiveReplies(
                &reader, of: group, queue: router.routes[group].queue(ofReadStream: stream),
                stream: stream, from: peer, over: link)
        case .fragmentApplied:
            let header = try FragmentHeader(from: &reader)
            router.fragmentApplied(group, command: header.command, upTo: header.offset, context)
        case .forwardRefused:
            try router.receiveRefusal(&reader, group: group, groups.replicas, context)
        case .busy: try router.receiveBusy(&reader, group: group, from: peer)
        case .request:
            let request = try OperatorRequest(from: &reader)
            if case .split(let slot) = request {
                groups.requestSplit(group, at: slot, &peers, &context)
            } else {
                groups.replicas.withControl {
                    membership.handle(request, of: group, &$0, &peers, &context)
                }
            }
        default:
            try groups.receive(frame.kind, frame.body, of: group, from: peer, &peers, &context)
        }
    }

    /// A peer announces who leads a group.
    private mutating func hearLeader(_ reader: inout ByteReader, of group: GroupID)
        throws(DecodeError)
    {
        let term: Term = try reader.readVarint()
        let announced = NodeID(try reader.read())
        guard term > 0, term <= Limits.termMax, announced.raw > 0 else { throw .invalid("leader") }
        context.cluster.hear(of: Leadership(node: announced, term: term), in: group)
        membership.leaderChanged(now: context.now.boot)
        router.routes.wake(group)
        if group == router.dataGroups.first { clients.announceMaster(groups.replicas, context) }
    }

    // MARK: For the liveness thread
    /// The address at which a peer listens.
    public struct PeerAddress: Equatable, Sendable {
        public var node: NodeID
        public var name: String
        public var host: String
        public var port: Int
    }

    /// This node's id; 0 until a cluster has given it one.
    public var nodeID: NodeID { membership.id }

    /// The peers that may be running. They may change whenever `Outbox.arePeersNew` is set.
    public var peerAddresses: [PeerAddress] {
        peers.indices.filter { peers.isExpected($0) }.map {
            let peer = peers[$0]
            return PeerAddress(node: peer.id, name: peer.name, host: peer.host, port: peer.port)
        }
    }

    /// The random numbers of this process, and of the last process of each peer that has sent it heartbeats. They are not
    /// derived from the data directory, so a copy of the cluster has none of them.
    @_spi(Admin) public var knownProcesses: [UInt64] {
        let hellos = peers.all.compactMap(\.hello).filter {
            context.liveness.boot(of: NodeID($0.node)) == $0.boot
        }
        return [membership.identity.process] + hellos.map(\.process)
    }

    /// All nodes of the cluster, including those that are leaving; empty before genesis.
    public var memberIDs: [NodeID] { membership.map?.members.map { NodeID($0.id) } ?? [] }

    /// A token derived from the cluster id, the same on all nodes; nil before genesis.
    public var clusterToken: UInt64? { membership.map?.clusterID.high }

    /// The `initial-cluster` with which the cluster was founded; nil before that, and once nodes have joined or left.
    public var foundingList: String? {
        guard let map = membership.map, map.epoch == 0 else { return nil }
        return map.members.map { "\($0.name)=\($0.host):\($0.peerPort)" }.joined(separator: ",")
    }

    /// Whether the host must open the cluster port, append `join yes` to the configuration file, and call
    /// `expansionPrepared`.
    public var wantsToExpand: Bool { membership.firstExpansion == .wanted }

    /// Reports the outcome of the work that `wantsToExpand` requested.
    ///
    /// - Parameter problem: why it failed; nil if it succeeded and the change is durable.
    public mutating func expansionPrepared(problem: String?) {
        context.needsFullTurn = true
        membership.firstExpansion = problem.map { .failed($0) } ?? .notAsked
        guard problem == nil else { return }
        context.configuration.join = true
        context.log(
            .notice,
            "configuration-changed file=\(context.diagnostics.host.configurationFile) added=\"join yes\""
        )
    }
}

extension PeerFrameKind {
    /// Whether commands cause this frame: see `Engine.beginFrequent`.
    fileprivate var isFrequent: Bool {
        switch self {
        case .raft, .forward, .reply, .waiterNews, .waiterReply, .published, .compressed: true
        case .forwardRead, .confirmedRead, .partnerRead, .nearRead, .readReply: true
        case .readIndex, .readIndexReply: true
        default: false
        }
    }
}
