internal import Bytes
internal import Commands
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import RESP
internal import Raft
internal import Replication

/// The replica's side of stale reads from other nodes. Each is executed or declined on arrival, so none waits for a leader.
/// `Router+ReplicaReads` has the origins' side.
extension Groups {
    /// Takes a `nearRead` frame.
    mutating func receiveNearReads(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers, _ context: inout NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        let sent = Instant(nanoseconds: try reader.read(Int64.self))
        let unchecked = try reader.readLengthPrefixed()
        var whole = ByteReader(unchecked)
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &whole, from: peer, isRead: true, needing: &version, hasScripts: &hasScripts, peers)
        guard replicas.keeps(group), replicas[group].hasState, context.access.isCurrent,
            version <= context.cluster.clusterVersion, replicas[group].hasReplayed(context.moment)
        else { return refuse(header, of: peer, &peers, context) }
        var commands = ByteReader(run)
        let head = try RunHeader(from: &commands)
        var source = replicas[group].inbound.nearReads[peer] ?? NearReadSource()
        defer { replicas[group].inbound.nearReads[peer] = source }
        switch source.admit(header, boot: head.origin.boot, sent: sent, now: context.now.boot) {
        case .take: break
        case .ignore: return
        case .gap: return refuse(header, of: peer, &peers, context)
        }
        var reply = scratch.take()
        for offset in 0..<head.count {
            let command = try LoggedCommand(from: &commands)
            let demand = try ReadDemand(from: &reader)
            reply.truncate(to: 0)
            let status = try serve(command, demand, of: &source, in: group, into: &reply, &context)
            if status != .complete { reply.truncate(to: 0) }
            context.clientMemory.addPeerReply(reply.count)
            let sequence = head.first + UInt64(offset)
            let order = ReadOrder(command, sequence, stream: header.stream)
            if reply.count >= EngineLimits.movedReplyBytes {
                peers.reply(
                    .readReply, of: group, sequence: sequence, order: order, moving: &reply,
                    to: head.origin)
            } else {
                peers.reply(
                    .readReply, of: group, sequence: sequence, order: order, status: status,
                    reply.readable, to: head.origin)
            }
        }
        context.diagnostics.commands.stepForOthers(head.count)
        reply.removeAll(keepingCapacityUpTo: PeerLimits.frameBytesMax)
        swap(&reply, &scratch)
    }

    /// Executes a read if the replica meets its demand. Returns the status that `PeerFrameKind.nearRead` describes.
    private mutating func serve(
        _ command: borrowing LoggedCommand, _ demand: ReadDemand, of source: inout NearReadSource,
        in group: GroupID, into reply: inout ByteBuffer, _ context: inout NodeContext
    ) throws(DecodeError) -> ReplyStatus {
        var decoder = ArgumentDecoder()
        swap(&decoder, &self.decoder)
        defer { swap(&decoder, &self.decoder) }
        _ = try decoder.decode(command.arguments)
        let request = decoder.request(over: command.arguments)
        guard command.kind == .command, case .found(let spec) = CommandTable.resolve(request),
            command.flags.isDisjoint(with: [.watches, .countsReplicas, .scripted])
        else { throw .invalid("a read that needs the leader") }
        let moment = context.moment
        guard meets(demand, of: &source, in: group, moment) else {
            let keepsUp =
                replicas[group].isLeader || replicas[group].relievesLeader(now: moment.now)
            return keepsUp && reachesLeader(of: group, context) ? .returned : .skipped
        }
        if let bound = demand.bound,
            replicas[group].isLocked(reading: request, spec, since: bound, moment)
        {
            return .returned
        }
        if spec.mayBeSlow, reachesLeader(of: group, context),
            !replicas[group].mayRun(LoopShare.Source.reads)
        {
            return .returned
        }
        // A cold value is loaded for the next read. Waiting for it stops the loop, which is the last resort.
        let database = Int(command.database)
        if !replicas[group].isRunningScript,
            replicas[group].state.context.requestValues(of: request, spec, in: database) > 0,
            reachesLeader(of: group, context)
        {
            return .returned
        }
        guard !context.clientMemory.isFullOfPeerReplies,
            let clock = replicas[group].logTime(at: moment)?.time,
            replicas[group].readStale(
                request, spec, flags: command.flags, database: database, clock: clock,
                hidesDueKeys: demand.bound == nil, limit: context.replyLimit, into: &reply) == .done
        else { return .returned }
        context.diagnostics.count(.staleReads)
        return .complete
    }

    private mutating func meets(
        _ demand: ReadDemand, of source: inout NearReadSource, in group: GroupID, _ moment: Moment
    ) -> Bool {
        if let ended = demand.writesEnded {
            let hasWrites = source.hasWrites(endedAt: ended) {
                replicas[group].isFresh(after: $0, renewal: $0 + Interval(nanoseconds: 1), moment)
            }
            guard hasWrites else { return false }
        }
        guard let bound = demand.bound else { return true }
        return replicas[group].isFresh(
            after: moment.now - bound,
            renewal: moment.now - Interval(nanoseconds: bound.nanoseconds / 2), moment)
    }

    private func reachesLeader(of group: GroupID, _ context: borrowing NodeContext) -> Bool {
        guard let leader = replicas.leader(of: group, context) else { return false }
        return context.reaches(leader)
    }
}
