internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// Handles what arrives on links.
extension NodeState {
    mutating func linkOpened(_ id: LinkID, dialed: NodeID?, now: ClockReading) {
        let index = peers.links.open(id, dialed: dialed, now: now.boot)
        if dialed == nil, peers.links.pendingConnectionCount > EngineLimits.pendingConnectionsMax {
            peers.links.closeAfterFlush(index)
        } else if identity.isStarted {
            sendHello(index)
        }
    }

    /// Closes the pending connections that did not introduce themselves in time.
    mutating func closePendingConnections(now: ClockReading) {
        for index in peers.links.openIndices
        where peers.links[index].peer == nil && !peers.links[index].isClosing
            && peers.links[index].openedAt
                + (peers.links[index].applicant == nil
                    ? EngineLimits.helloTime : EngineLimits.applicantTime) <= now.boot
        {
            peers.links.closeAfterFlush(index)
        }
    }

    mutating func linkClosed(_ id: LinkID, dialed: NodeID?, now: ClockReading) {
        let peer =
            peers.links.index(of: id).flatMap { peers.links[$0].peer ?? peers.links[$0].dialed }
            ?? dialed
        peers.links.remove(id)
        busyGroups.linkClosed(id)
        if let dialed { meetingLost(dialed, now: now) }
        guard let peer, let at = peers.index(of: peer) else { return }
        if peers.unlinked(at, from: id, now: now.boot) {
            if peers[at].lastRefusal.isEmpty {
                log(.notice, "peer-disconnected peer=\(peers[at].name)")
            }
            stopSending(to: peer)
            pubsub.forget(peer)
            for group in replicas.ids { replicas[group].linkDown(peer) }
            // Without a link this node cannot lead that peer, so its pings must not bind the peer
            // either.
            liveness.linkDown(to: peer, now: now.boot)
            for group in routes.ids where routes[group].target?.node == peer {
                routes[group].restart(now: now.boot)
            }
        }
        // Do not dial when another link has replaced this one: the two would close each other
        // forever.
        roster.check(at: now.boot)
        if self.id < peer, peers[at].link == nil, standing.expulsion == nil,
            !peers[at].isReplaced
        {
            peers.dialAgain(at, now: now.boot)
        }
    }

    mutating func sent(_ bytes: Int, over index: Int) {
        diagnostics.count(.peerWrites)
        diagnostics.count(.peerBytesSent, bytes)
        peers.count(sent: bytes, over: index)
    }

    /// Takes bytes from a link, frame by frame. Closes the link of a peer that violates the
    /// protocol.
    mutating func receive(
        _ bytes: Span<UInt8>, link id: LinkID, sessions: inout SessionTable, now: ClockReading
    ) {
        guard let index = peers.links.index(of: id), !peers.links[index].isClosing else { return }
        diagnostics.count(.peerReads)
        diagnostics.count(.peerBytesReceived, bytes.count)
        peers.count(received: bytes.count, over: index)
        var input = peers.links[index].input.take()
        input.append(bytes)
        var offset = 0
        do throws(FrameError) {
            while let frame = try PeerFrame(in: input.readable.extracting(offset..<input.count)) {
                offset += frame.length
                try receive(frame, link: index, sessions: &sessions, now: now)
                if peers.links[index].isClosing { break }
            }
        } catch {
            log(.warning, "peer-protocol-error link=\(id.raw) error=\"\(error)\"")
            peers.links.closeAfterFlush(index)
        }
        input.consume(offset)
        if input.isEmpty { input.removeAll(keepingCapacityUpTo: 1 << 20) }
        peers.links[index].input = input
    }

    private mutating func receive(
        _ frame: PeerFrame, link index: Int, sessions: inout SessionTable, now: ClockReading
    ) throws(FrameError) {
        do throws(DecodeError) {
            switch frame.kind {
            case .hello:
                let hello = try Hello(decoding: frame.body)
                if let peer = peers.links[index].peer {
                    try renew(hello, of: peer)
                    return
                }
                // An admitted peer is sent frames, and those must follow this node's own hello.
                guard identity.isStarted else { return peers.links[index].hold(hello) }
                if admit(hello, link: index, now: now) { linkAdmitted(index, now: now) }
                return
            case .refused:
                refused(by: index, reason: frame.body.text)
                peers.links.closeAfterFlush(index)
                return
            case .welcome:
                try receiveWelcome(frame.body, link: index, now: now)
                return
            case .farewell:
                receiveFarewell(try Farewell(decoding: frame.body), link: index, now: now)
                return
            default:
                break
            }
            // The sender already counts this node as a member, but this node has not heard of it
            // yet.
            if peers.links[index].applicant != nil { return }
            guard let peer = peers.links[index].peer, let at = peers.index(of: peer) else {
                throw .invalid("frame before hello")
            }
            noteAcceptance(by: at)
            switch frame.kind {
            case .published:
                try receivePublished(frame.body, from: peer, link: index, now: now)
                return
            case .listening:
                try peerListens(frame.body, link: index)
                return
            case .loads: return try hearLoads(frame.body)
            default: break
            }
            var reader = ByteReader(frame.body)
            var whole = ByteReader(frame.body)
            guard let number = UInt32(exactly: try reader.readVarint()) else {
                throw .invalid("group")
            }
            let group = GroupID(number)
            if frame.kind == .leader { return try hearLeader(&reader, of: group) }
            // This node does not know the group yet: genesis has not arrived here.
            guard routes.contains(group), standing.muteReason == nil else { return }
            guard replicas.contains(group) || Self.isForClients(frame.kind) else {
                if frame.kind == .forward || frame.kind == .forwardRead {
                    let header = try ForwardHeader(from: &whole)
                    sendForwardRefused(
                        index, group: group, term: header.term, stream: header.stream)
                }
                return
            }
            switch frame.kind {
            case .leader, .loads: break
            case .hello, .refused, .welcome, .farewell, .published, .listening: break
            case .request: try receiveRequest(&reader, group: group, now: now)
            case .raft: try receiveRaft(&reader, group: group, from: peer, now: now)
            case .forward: try receiveForward(frame.body, from: at, link: index, now: now)
            case .forwardRead: try receiveReads(frame.body, from: at, link: index, now: now)
            case .fragment: try receiveFragment(&reader, group: group, from: at, now: now)
            case .fragmentApplied:
                let header = try FragmentHeader(from: &reader)
                fragmentApplied(group, command: header.command, upTo: header.offset, now: now)
            case .reply:
                try receiveReplies(
                    &reader, group: group, queue: .writes, stream: 0, link: peers.links[index].id,
                    &sessions, now: now)
            case .readReply:
                let stream = try reader.readVarint()
                try receiveReplies(
                    &reader, group: group, queue: .reads, stream: stream,
                    link: peers.links[index].id, &sessions, now: now)
            case .waiterReply:
                try receiveReplies(
                    &reader, group: group, queue: .waiters, stream: 0, link: peers.links[index].id,
                    &sessions, now: now)
            case .waiterNews: try receiveNews(&reader, group: group, from: at, now: now)
            case .forwardRefused: try receiveRefusal(&reader, group: group, now: now)
            case .snapshotPiece:
                try receiveSnapshotPiece(&whole, from: peer, now: now)
            case .snapshotProgress:
                try receiveSnapshotProgress(&whole, from: peer, now: now)
            case .auditDigest:
                try receiveAuditDigest(&whole, from: peer, now: now)
            case .diverged:
                let frame = try DivergedFrame(from: &reader)
                guard replicas[group].core.leader == peer else { return }
                diverged(group, at: frame.index, now: now)
            case .readIndex: try receiveIndexRequest(&reader, group: group, from: peer, link: index)
            case .readIndexReply: try receiveIndex(&reader, group: group)
            case .snapshotTurn:
                try receiveSnapshotTurn(&reader, group: group, from: peer, now: now)
            case .heldEntriesWanted: tellHeldEntries(of: group, to: peer, now: now)
            case .heldEntries: receive(try HeldEntriesFrame(from: &reader), of: group, from: peer)
            case .busy: try receiveBusy(&reader, group: group, link: peers.links[index].id)
            }
        } catch {
            throw .body(error)
        }
    }

    /// Whether a frame answers this node's clients, who may use groups that are not here.
    private static func isForClients(_ kind: PeerFrameKind) -> Bool {
        switch kind {
        case .reply, .readReply, .waiterReply, .fragmentApplied, .forwardRefused, .busy, .request:
            true
        default: false
        }
    }

    /// A peer is connected (again): whatever was in flight to it is lost.
    mutating func linkAdmitted(_ index: Int, now: ClockReading) {
        guard let peer = peers.links[index].peer else { return }
        liveness.linkUp(to: peer)
        tellMap(index)
        listen(to: peer, link: index, now: now)
        announceLeaderships(over: index)
        tellLoads(over: index)
        let mayLack = peers.hello(of: peer)?.mayLackEntries ?? false
        for group in replicas.ids { replicas[group].linkUp(peer, withGaps: mayLack) }
        for group in routes.ids where routes[group].target?.node == peer {
            routes[group].restart(now: now.boot)
        }
    }

    // MARK: Consensus

    private mutating func receiveRaft(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID, now: ClockReading
    ) throws(DecodeError) {
        let message = try RaftMessage.decode(&reader)
        let rest = reader.remaining
        let records = try reader.readBytes(rest)
        try replicas[group].receive(message, records: records, from: peer, moment(now))
    }
}
