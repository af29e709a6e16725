public import Bytes
internal import Commands
public import NodeCore
public import PeerProtocol
public import Peers
internal import RESP
public import Raft
internal import Replication
internal import Snapshotting

/// Handles frames from peers for this node's replicas, including the commands, reads and fragments forwarded to a
/// leader.
extension Groups {
    /// Handles a frame for a group. Frames for a replica that is not here are dropped, except that forwarded commands
    /// are refused.
    ///
    /// - Parameter body: begins with the group id.
    /// - Throws: `DecodeError` if the peer violates the protocol.
    public mutating func receive(
        _ kind: PeerFrameKind, _ body: Span<UInt8>, of group: GroupID, from peer: NodeID,
        _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        var whole = ByteReader(body)
        guard replicas.contains(group) else {
            if kind == .raft { hear(ofAbsent: group, context) }
            if kind == .raft || kind == .snapshotPiece {
                declineIfSuspended(group, to: peer, &peers)
            }
            guard
                kind == .forward || kind == .forwardRead || kind == .partnerRead
                    || kind == .nearRead || kind == .confirmedRead
            else { return }
            let header = try ForwardHeader(from: &whole)
            return refuse(header, of: peer, &peers, context)
        }
        var reader = ByteReader(body)
        _ = try reader.readVarint()
        switch kind {
        case .raft: try receiveRaft(&reader, group: group, from: peer, context)
        case .forward: try receiveForward(body, from: peer, &peers, context)
        case .forwardRead, .confirmedRead:
            let isConfirmed = kind == .confirmedRead && replicas[group].core.isQuorum(with: peer)
            try receiveReads(body, from: peer, isConfirmed: isConfirmed, &peers, &context)
        case .fragment: try receiveFragment(&reader, group: group, from: peer, peers, context)
        case .waiterNews: try receiveNews(&reader, group: group, from: peer, peers, context)
        case .partnerRead: try receivePartnerReads(body, from: peer, &peers, context)
        case .nearRead: try receiveNearReads(body, from: peer, &peers, &context)
        case .followerAccesses: try receiveFollowerAccesses(&reader, group: group)
        case .snapshotPiece, .delegatedPiece:
            try snapshots.receiveSnapshotPiece(
                &whole, from: peer, isDelegated: kind == .delegatedPiece, replicas, &peers, &context
            )
        case .snapshotDelegation:
            snapshots.receive(
                try DelegationFrame(from: &reader), of: group, from: peer, &replicas, wal, &peers,
                &context)
        case .snapshotProgress:
            try snapshots.receiveSnapshotProgress(&whole, from: peer, &replicas, &peers, &context)
        case .snapshotPermit:
            try snapshots.receiveSnapshotPermit(
                &reader, group: group, from: peer, replicas, &peers, context)
        case .checkDigest: try receiveCheckDigest(&whole, from: peer, &peers, &context)
        case .diverged:
            let frame = try DivergedFrame(from: &reader)
            if replicas[group].core.leader == peer {
                diverged(group, at: frame.index, &peers, &context)
            }
        case .excessMemory:
            replicas[group].requestEviction(try ExcessReport(from: &reader), context.moment)
        case .readerDemand: try receiveReaderDemand(&reader, group: group, from: peer)
        case .heldEntriesWanted:
            snapshots.tellHeldEntries(of: group, to: peer, replicas, &peers, context)
        case .heldEntries:
            snapshots.receive(
                try HeldEntriesFrame(from: &reader), of: group, from: peer, &replicas, wal, &context
            )
        case .hello, .refused, .welcome, .removalNotice, .published, .listening, .leader, .loads,
            .compressed, .request, .reply, .readReply, .readIndex, .readIndexReply,
            .waiterReply, .fragmentApplied, .forwardRefused, .busy, .inquiry, .inquiryReply, .cut,
            .commandCosts, .mapPiece, .traffic:
            invariantFailed("\(kind) is no frame for a replica")
        }
    }

    private mutating func receiveRaft(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        let message = try RaftMessage.decode(&reader)
        let records = try reader.readBytes(reader.remaining)
        try replicas[group].receive(message, records: records, from: peer, context.moment)
    }

    // MARK: Commands

    private mutating func receiveForward(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        guard replicas[group].leads(in: header.term) else {
            return refuse(header, of: peer, &peers, context)
        }
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &reader, from: peer, isRead: false, needing: &version, hasScripts: &hasScripts, peers)
        guard continuesStream(header, of: peer, isRead: false, &peers, context) else { return }
        if version > context.cluster.clusterVersion
            || snapshots.outrunsSnapshot(group, replicas, context)
            || snapshots.holdsAllWrites(context)
            || !replicas[group].state.holdsTenants
                && (awaitsMemory(context) || pacedBytes == 0 && !pace.takePass(for: peer))
            || !addProposal(group, run: run, hasScripts: hasScripts, &peers, context)
        {
            replicas[group].inbound.spoil(peer, isRead: false)
            refuse(header, of: peer, &peers, context)
        }
    }

    /// Whether a frame is the next of the peer's stream. A frame behind a gap is refused.
    mutating func continuesStream(
        _ header: ForwardHeader, of peer: NodeID, isRead: Bool, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        let group = GroupID(header.group)
        let boot = peers.origin(of: peer)?.boot ?? 0
        let verdict = replicas[group].inbound.judge(header, from: peer, boot: boot, isRead: isRead)
        if verdict == .gap { refuse(header, of: peer, &peers, context) }
        guard verdict == .take else { return false }
        // On a new stream, the origin resends every command for which it has no complete reply. Large replies that are
        // still queued would arrive twice.
        if header.position == 0 {
            peers.dropLongReplies(isRead ? .readReply : .reply, of: group, to: peer)
        }
        return true
    }

    func refuse(
        _ header: ForwardHeader, of peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        sendForwardRefused(
            to: peer, group: GroupID(header.group), term: header.term, stream: header.stream,
            &peers, context)
    }

    /// Reads the rest of a forward frame as a run of the peer's own commands and checks all of it:
    /// what is copied into an entry must be readable on every replica forever.
    ///
    /// - Parameters:
    ///   - version: raised to the lowest cluster version that supports all the commands.
    ///   - hasScripts: set if any command runs a script.
    @_lifetime(copy reader)
    mutating func checkedRun(
        _ reader: inout ByteReader, from peer: NodeID, isRead: Bool, needing version: inout UInt32,
        hasScripts: inout Bool, _ peers: borrowing Peers
    ) throws(DecodeError) -> Span<UInt8> {
        let rest = reader.remaining
        guard rest <= EngineLimits.batchBytesMax + RunHeader.encodedBytesMax else {
            throw .invalid("run size")
        }
        let run = try reader.readBytes(rest)
        var check = ByteReader(run)
        let header = try RunHeader(from: &check)
        guard header.origin == peers.origin(of: peer) else { throw .invalid("origin") }
        var decoder = ArgumentDecoder()
        swap(&decoder, &self.decoder)
        defer { swap(&decoder, &self.decoder) }
        for offset in 0..<header.count {
            let command = try LoggedCommand(from: &check)
            guard command.after < header.first + UInt64(offset) else { throw .invalid("after") }
            version = max(version, try checkCommand(command, isRead: isRead, &decoder))
            if command.flags.contains(.scripted) { hasScripts = true }
        }
        guard check.remaining == 0 else { throw .invalid("run length") }
        return run
    }

    /// Validates a command, and returns the cluster version that introduced it.
    private func checkCommand(
        _ command: borrowing LoggedCommand, isRead: Bool, _ decoder: inout ArgumentDecoder
    ) throws(DecodeError) -> UInt32 {
        guard command.flags.isDisjoint(with: .decisions),
            isRead || command.flags.contains(.scripted) || !command.flags.contains(.watches)
        else { throw .invalid("command flags") }
        if !isRead, command.flags.contains(.large) {
            _ = try LargeReference(decoding: command.arguments)
            return 1
        }
        let length = try decoder.decode(command.arguments)
        let request = decoder.request(over: command.arguments)
        guard length == command.arguments.count else { throw .invalid("command") }
        guard isRead else {
            guard let version = command.kind.version(for: request),
                command.kind.runsScript(request) == command.flags.contains(.scripted)
            else { throw .invalid("command") }
            return version
        }
        if command.kind == .step {
            guard request.count == 1, command.flags.isSubset(of: .abandoned),
                let version = ReadStep.version(of: request[0])
            else { throw .invalid("read step") }
            return version
        }
        // A write that came as a read would change only the leader's state. A script is stopped before it writes.
        guard command.kind == .command, case .found(let spec) = CommandTable.resolve(request),
            case .some = spec.handler,
            command.flags.contains(.scripted)
                ? spec.runsScript && !command.flags.contains(.watches) : !spec.isWrite
        else { throw .invalid("command") }
        return spec.since
    }

    private mutating func receiveReads(
        _ body: Span<UInt8>, from peer: NodeID, isConfirmed: Bool, _ peers: inout Peers,
        _ context: inout NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        guard replicas[group].leads(in: header.term),
            replicas[group].reader.backlogBytes < EngineLimits.readBacklogBytesMax
        else {
            return refuse(header, of: peer, &peers, context)
        }
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &reader, from: peer, isRead: true, needing: &version, hasScripts: &hasScripts, peers)
        guard continuesStream(header, of: peer, isRead: true, &peers, context) else { return }
        guard version <= context.cluster.clusterVersion else {
            replicas[group].inbound.spoil(peer, isRead: true)
            return refuse(header, of: peer, &peers, context)
        }
        let now = context.now.boot
        if !replicas[group].reader.mayHavePeerReads, replicas[group].mayRun(LoopShare.Source.reads),
            replicas[group].canReadAtOnce,
            isConfirmed || replicas[group].core.holdsLease(now: now, liveness: context.liveness),
            try readForPeer(
                run, of: header.stream, group: group, isConfirmed: isConfirmed, &context)
        {
            return
        }
        replicas[group].add(
            reads: run, .reads, stream: header.stream, isConfirmed: isConfirmed, now: now)
    }

    /// Executes a peer's reads at once; the replies are provisional until the end of the turn. Returns false if
    /// a read hit a cold value, or a key that has expired by the clock but not by the log's time; the caller then moves the whole run to
    /// the backlog.
    private mutating func readForPeer(
        _ run: Span<UInt8>, of stream: UInt64, group: GroupID, isConfirmed: Bool,
        _ context: inout NodeContext
    ) throws(DecodeError) -> Bool {
        guard let time = replicas[group].logTime(at: context.moment)?.time else { return false }
        var reader = ByteReader(run)
        let header = try RunHeader(from: &reader)
        var decoder = ArgumentDecoder()
        swap(&decoder, &self.decoder)
        defer { swap(&decoder, &self.decoder) }
        let replies = provisional.count
        let share = TimeShare(of: context.timer)
        for offset in 0..<header.count {
            let command = try LoggedCommand(from: &reader)
            if context.clientMemory.isFullOfPeerReplies || share.isUsedUp {
                // Once one read is in the backlog, the following ones go there, too, to keep their
                // order.
                replicas[group].add(
                    read: command, header.first + UInt64(offset), from: header.origin, .reads,
                    stream: stream, isConfirmed: isConfirmed, now: context.now.boot)
                continue
            }
            var status = ReplyStatus.complete
            if !command.flags.contains(.abandoned) {
                _ = try decoder.decode(command.arguments)
                let request = decoder.request(over: command.arguments)
                var outcome = Replica.ReadOutcome.done
                if command.kind == .step {
                    outcome = replicas[group].read(
                        step: request[0], clock: time, limit: context.replyLimit,
                        isConfirmed: isConfirmed, into: &provisional.bytes)
                } else if case .found(let spec) = CommandTable.resolve(request) {
                    outcome = replicas[group].read(
                        request, spec, flags: command.flags, database: Int(command.database),
                        slotsEnd: command.slotsEnd, clock: time,
                        limit: context.replyLimit(in: group), isConfirmed: isConfirmed,
                        into: &provisional.bytes)
                } else {
                    throw .invalid("command")
                }
                if outcome == .needsLog { status = .returned }
                guard outcome != .mustWait else {
                    provisional.keepFirst(replies)
                    return false
                }
                if outcome == .tooLong {
                    provisional.dropNew()
                    status = .tooLong
                }
                context.clientMemory.addPeerReply(provisional.newBytes)
            }
            provisional.add(
                group: group, sequence: header.first + UInt64(offset),
                order: ReadOrder(command, header.first + UInt64(offset), stream: stream),
                status: status, to: header.origin)
        }
        context.diagnostics.commands.stepForOthers(provisional.count - replies)

        return true
    }

    private mutating func receiveFragment(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        let fragment = try FragmentFrame(from: &reader)
        // A refused fragment needs no reply: the origin sees no progress and sends it again.
        guard replicas[group].leads(in: fragment.term), let sender = peers.origin(of: peer),
            fragment.piece.count <= EngineLimits.fragmentBytesMax,
            !snapshots.holdsAllEntries(context)
        else { return }
        _ = replicas[group].addFragment(
            of: fragment.header.command, from: sender,
            offset: fragment.header.offset, fragment.piece, context.moment)
    }

    /// Handles a peer's updates on its waiters. A non-leader drops them: the peer will find the leader and resend them.
    private mutating func receiveNews(
        _ reader: inout ByteReader, group: GroupID, from peer: NodeID, _ peers: borrowing Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        guard replicas[group].leads(in: try reader.readVarint()),
            let sender = peers.origin(of: peer)
        else {
            return
        }
        try replicas[group].receive(
            news: try reader.readBytes(reader.remaining), from: sender,
            refusing: context.growthRefusal(in: group), now: context.now.boot)
    }

    /// Adds a run to the group's next entry. False when the leader cannot accept it now.
    private mutating func addProposal(
        _ group: GroupID, run: Span<UInt8>, hasScripts: Bool, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) -> Bool {
        let isTaken = replicas[group].add(
            run: run, queuedAt: nil, refusing: context.growthRefusal(in: group),
            entryBytes: context.limits.batchBytes,
            hasScripts: hasScripts, context.moment)
        if replicas[group].takeRefusal() { tellRefusal(group, &peers, context) }
        return isTaken
    }

    // MARK: Refusals

    /// Tells all origins to resend the commands that they sent in this turn.
    mutating func tellRefusal(
        _ group: GroupID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        events.append(.refused(group))
        for peer in peers.all {
            sendForwardRefused(
                to: peer.id, group: group, term: replicas[group].core.term,
                stream: replicas[group].inbound.current(of: peer.id, isRead: false), &peers, context
            )
        }
    }

    func sendForwardRefused(
        to peer: NodeID, group: GroupID, term: Term, stream: UInt64, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) {
        if !replicas.contains(group) || !replicas[group].isLeader {
            tellLeader(of: group, to: peer, &peers, context)
        }
        peers.send(.forwardRefused, of: group, to: peer, in: .client) {
            ForwardRefusedFrame(term: term, stream: stream).encode(into: &$0)
        }
    }

    /// Tells a peer which leader this node knows of.
    func tellLeader(
        of group: GroupID, to peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        guard let known = replicas.leadership(of: group, context) else { return }
        peers.send(.leader, of: group, to: peer) {
            $0.append(varint: known.term)
            $0.append(littleEndian: known.node.raw)
        }
    }

    // MARK: Leases

    /// Whether all leases that the turn's reads relied on still hold. Sends the provisional replies to peers, or, if a
    /// lease was lost, drops them and tells their origins to retry.
    public mutating func confirmLeases(_ peers: inout Peers, _ context: inout NodeContext) -> Bool {
        var holds = true
        let moment = context.moment
        for at in replicas.visited.indices
        where !replicas[unmarked: replicas.visited[at]].confirmLease(moment) { holds = false }
        replicas.forgetVisited()
        for group in replicas.due where !replicas[group].confirmLease(moment) { holds = false }
        guard !provisional.isEmpty else { return holds }
        var bytes = provisional.bytes.take()
        if holds {
            send(provisional.list, &bytes, &peers)
        } else {
            takeBack(provisional.list, &peers, &context)
        }
        provisional.removeAll(reusing: bytes)
        return holds
    }

    private func send(
        _ replies: [ProvisionalReplies.Reply], _ bytes: inout ByteBuffer, _ peers: inout Peers
    ) {
        var start = 0
        for reply in replies {
            if reply.count >= EngineLimits.movedReplyBytes {
                var long = bytes.takeOut(start..<start + reply.count)
                peers.reply(
                    .readReply, of: reply.group, sequence: reply.sequence, order: reply.order,
                    moving: &long,
                    to: reply.origin)
                start = 0
                continue
            }
            peers.reply(
                .readReply, of: reply.group, sequence: reply.sequence, order: reply.order,
                status: reply.status,
                bytes.readable.extracting(start..<start + reply.count), to: reply.origin)
            start += reply.count
        }
        invariant(start == bytes.count, "provisional replies have more bytes than were counted")
    }

    private func takeBack(
        _ replies: [ProvisionalReplies.Reply], _ peers: inout Peers, _ context: inout NodeContext
    ) {
        var refused: [(peer: NodeID, group: GroupID)] = []
        for reply in replies
        where !refused.contains(where: { $0 == (NodeID(reply.origin.node), reply.group) }) {
            refused.append((NodeID(reply.origin.node), reply.group))
        }
        for (peer, group) in refused where replicas.contains(group) {
            context.diagnostics.count(.leaseReadsTakenBack)
            sendForwardRefused(
                to: peer, group: group, term: replicas[group].core.term,
                stream: replicas[group].inbound.current(of: peer, isRead: true), &peers, context)
        }
    }
}
