internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// What other nodes forward to this one as the leader of a group: commands, reads and fragments.
extension NodeState {
    mutating func receiveForward(
        _ body: Span<UInt8>, from at: Int, link: Int, now: ClockReading
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        guard replicas[group].leads(in: header.term) else {
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
            return
        }
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &reader, from: at, isRead: false, needing: &version, hasScripts: &hasScripts)
        let (peer, boot) = (peers[at].id, peers[at].hello?.boot ?? 0)
        switch replicas[group].judge(header, from: peer, boot: boot, isRead: false) {
        case .ignore: return
        case .gap:
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
            return
        case .take: beginStream(header, .reply, link: link)
        }
        if version > roster.clusterVersion || outrunsSnapshot(group)
            || !addProposal(group, run: run, hasScripts: hasScripts, queuedAt: nil, now: now)
        {
            replicas[group].spoilStream(of: peer, isRead: false)
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
        }
    }

    /// With a new stream, the origin asks again for everything that it has no complete answer to.
    /// Large answers that still wait to be sent would arrive twice.
    private mutating func beginStream(_ header: ForwardHeader, _ kind: PeerFrameKind, link: Int) {
        if header.position == 0 { peers.links[link].dropBulk(kind, group: GroupID(header.group)) }
    }

    /// Reads the rest of a forward frame as a run of the peer's own commands and checks all of it:
    /// what is copied into an entry must be readable on every replica forever.
    ///
    /// - Parameters:
    ///   - version: raised to the cluster version since which all commands exist.
    ///   - hasScripts: set if one of them runs a script.
    @_lifetime(copy reader)
    private func checkedRun(
        _ reader: inout ByteReader, from at: Int, isRead: Bool, needing version: inout UInt32,
        hasScripts: inout Bool
    ) throws(DecodeError) -> Span<UInt8> {
        let rest = reader.remaining
        guard rest <= EngineLimits.batchBytesMax + RunHeader.encodedBytesMax else {
            throw .invalid("run size")
        }
        let run = try reader.readBytes(rest)
        var check = ByteReader(run)
        let header = try RunHeader(from: &check)
        guard header.origin.node == peers[at].id.raw,
            header.origin.boot == peers[at].hello?.boot
        else { throw .invalid("origin") }
        for offset in 0..<header.count {
            let command = try LoggedCommand(from: &check)
            guard command.after < header.first + UInt64(offset) else { throw .invalid("after") }
            version = max(version, try checkCommand(command, isRead: isRead))
            if command.flags.contains(.scripted) { hasScripts = true }
        }
        guard check.remaining == 0 else { throw .invalid("run length") }
        return run
    }

    /// Returns the cluster version since which the command exists.
    private func checkCommand(
        _ command: borrowing LoggedCommand, isRead: Bool
    ) throws(DecodeError) -> UInt32 {
        guard command.flags.isDisjoint(with: .decisions),
            isRead || command.flags.contains(.scripted) || !command.flags.contains(.watches)
        else { throw .invalid("command flags") }
        if !isRead, command.flags.contains(.large) {
            _ = try LargeReference(decoding: command.arguments)
            return 1
        }
        var decoder = ArgumentDecoder()
        let length = try decoder.decode(command.arguments)
        let request = decoder.request(over: command.arguments)
        guard length == command.arguments.count else { throw .invalid("command") }
        guard isRead else {
            guard let version = command.kind.version(for: request),
                command.kind.runsScript(request) == command.flags.contains(.scripted)
            else { throw .invalid("command") }
            return version
        }
        // A write that came as a read would change only the leader's state.
        guard command.kind == .command, case .found(let spec) = CommandTable.resolve(request),
            case .some = spec.handler, !spec.isWrite
        else { throw .invalid("command") }
        return spec.since
    }

    mutating func receiveReads(
        _ body: Span<UInt8>, from at: Int, link: Int, now: ClockReading
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        guard replicas[group].leads(in: header.term),
            replicas[group].backlogBytes < EngineLimits.readBacklogBytesMax
        else {
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
            return
        }
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &reader, from: at, isRead: true, needing: &version, hasScripts: &hasScripts)
        let (peer, boot) = (peers[at].id, peers[at].hello?.boot ?? 0)
        switch replicas[group].judge(header, from: peer, boot: boot, isRead: true) {
        case .ignore: return
        case .gap:
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
            return
        case .take: beginStream(header, .readReply, link: link)
        }
        guard version <= roster.clusterVersion else {
            replicas[group].spoilStream(of: peer, isRead: true)
            sendForwardRefused(link, group: group, term: header.term, stream: header.stream)
            return
        }
        if !replicas[group].hasBacklog,
            replicas[group].canReadByLease(now: now.boot, liveness: liveness),
            try readForPeer(run, of: header.stream, group: group, link: link, now: now)
        {
            return
        }
        replicas[group].add(reads: run, .reads, stream: header.stream, now: now.boot)
    }

    /// Executes a peer's reads under the lease; the replies are provisional until the end of the
    /// turn. False when one met a key that has expired by the clock, but not by the log's time:
    /// then all of them go to the backlog.
    private mutating func readForPeer(
        _ run: Span<UInt8>, of stream: UInt64, group: GroupID, link: Int, now: ClockReading
    ) throws(DecodeError) -> Bool {
        guard let time = replicas[group].logTime(at: moment(now))?.time else { return false }
        var reader = ByteReader(run)
        let header = try RunHeader(from: &reader)
        var decoder = ArgumentDecoder()
        swap(&decoder, &self.decoder)
        defer { swap(&decoder, &self.decoder) }
        let replies = peers.links[link].provisional.count
        for offset in 0..<header.count {
            let command = try LoggedCommand(from: &reader)
            if clients.isFullOfPeerAnswers {
                // Once one read is in the backlog, the following ones go there, too, to keep their
                // order.
                replicas[group].add(
                    read: command, header.first + UInt64(offset), from: header.origin, .reads,
                    stream: stream, now: now.boot)
                continue
            }
            var status = ReplyStatus.complete
            if !command.flags.contains(.abandoned) {
                _ = try decoder.decode(command.arguments)
                let request = decoder.request(over: command.arguments)
                guard case .found(let spec) = CommandTable.resolve(request) else {
                    throw .invalid("command")
                }
                let outcome = replicas[group].read(
                    request, spec, flags: command.flags, database: Int(command.database),
                    slotsEnd: command.slotsEnd, clock: time, limit: answerRoom,
                    into: &peers.links[link].provisional.bytes)
                guard outcome != .mustWait else {
                    peers.links[link].provisional.keepFirst(replies)
                    return false
                }
                if outcome == .tooLong {
                    peers.links[link].provisional.dropNew()
                    status = .tooLong
                }
                clients.addPeerAnswer(peers.links[link].provisional.newBytes)
            }
            peers.links[link].provisional.add(
                group: group, sequence: header.first + UInt64(offset),
                order: ReadOrder(command, header.first + UInt64(offset), stream: stream),
                status: status)
        }
        diagnostics.commands.stepForOthers(peers.links[link].provisional.count - replies)
        peers.links.markFlushing(link)
        return true
    }

    mutating func receiveFragment(
        _ reader: inout ByteReader, group: GroupID, from at: Int, now: ClockReading
    ) throws(DecodeError) {
        let fragment = try FragmentFrame(from: &reader)
        // A refused fragment needs no reply: the origin sees no progress and sends it again.
        guard replicas[group].leads(in: fragment.term), let hello = peers[at].hello,
            fragment.piece.count <= EngineLimits.fragmentBytesMax
        else { return }
        _ = replicas[group].addFragment(
            of: fragment.header.command, from: Origin(node: hello.node, boot: hello.boot),
            offset: fragment.header.offset, fragment.piece, moment(now))
    }
}
