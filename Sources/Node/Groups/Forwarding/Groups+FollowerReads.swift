public import Bytes
internal import Commands
public import NodeCore
internal import PeerProtocol
public import Peers
public import Raft
internal import Replication
internal import Slots
internal import Store

/// The replicas' side of follower reads: read indexes, the reads of nodes without a replica, and their metering.
/// `Router+ReplicaReads` has the origins' side.
extension Groups {
    /// Takes a `readIndex` frame.
    public mutating func receiveIndexRequests(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        while reader.remaining > 0 {
            let group = GroupID(try reader.readNumber("group"))
            let request = try ReadIndexFrame(from: &reader)
            guard replicas.contains(group) else { continue }
            if replicas[group].leads(in: request.term) {
                let isConfirmed = request.confirmsTerm && replicas[group].core.isQuorum(with: peer)
                replicas[group].reader.readIndex.add(request, from: peer, isConfirmed: isConfirmed)
            } else {
                sendForwardRefused(
                    to: peer, group: group, term: request.term, stream: request.stream, &peers,
                    context)
            }
        }
    }

    mutating func sendIndexReplies(_ group: GroupID, _ peers: inout Peers) {
        guard replicas[group].reader.readIndex.hasReplies else { return }
        for reply in replicas[group].reader.readIndex.takeReplies() {
            peers.send(reply.frame, of: group, to: reply.peer)
        }
    }

    /// Takes a `readIndexReply` frame. Returns whether it has a reply for the system group.
    public mutating func receiveIndexes(_ body: Span<UInt8>) throws(DecodeError) -> Bool {
        var reader = ByteReader(body)
        var hasSystem = false
        while reader.remaining > 0 {
            let group = GroupID(try reader.readNumber("group"))
            let reply = try ReadIndexReplyFrame(from: &reader)
            guard replicas.contains(group) else { continue }
            guard replicas[group].receive(reply) else {
                throw .invalid("a read index reply without a request")
            }
            if group == .system { hasSystem = true }
        }
        return hasSystem
    }

    // MARK: As a partner

    /// Adds a peer's reads to this follower's own, so that one request for the read index covers both. After a refusal
    /// the peer turns to the leader.
    mutating func receivePartnerReads(
        _ body: Span<UInt8>, from peer: NodeID, _ peers: inout Peers,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let header = try ForwardHeader(from: &reader)
        let group = GroupID(header.group)
        var version: UInt32 = 1
        var hasScripts = false
        let run = try checkedRun(
            &reader, from: peer, isRead: true, needing: &version, hasScripts: &hasScripts, peers)
        guard replicas[group].relievesLeader(now: context.now.boot),
            replicas[group].core.term == header.term, version <= context.cluster.clusterVersion,
            replicas[group].reader.backlogBytes < EngineLimits.readBacklogBytesMax,
            !context.clientMemory.isFullOfPeerReplies
        else { return refuse(header, of: peer, &peers, context) }
        guard continuesStream(header, of: peer, isRead: true, &peers, context) else { return }
        var commands = ByteReader(run)
        let head = try RunHeader(from: &commands)
        for offset in 0..<head.count {
            let command = try LoggedCommand(from: &commands)
            guard command.flags.isDisjoint(with: [.watches, .countsReplicas, .scripted]) else {
                throw .invalid("a read that needs the leader")
            }
            let sequence = head.first + UInt64(offset)
            if command.kind == .step,
                try performStep(command, sequence, header, from: head.origin, &peers, context)
            {
                continue
            }
            replicas[group].add(
                read: command, sequence, from: head.origin, .followerReads, stream: header.stream,
                now: context.now.boot)
        }
    }

    /// Executes a `ReadStep` and replies. It needs no read index, because the leader will validate what it has read.
    /// False if it must wait in the backlog: for cold values, or for long replies to be sent.
    private mutating func performStep(
        _ command: borrowing LoggedCommand, _ sequence: UInt64, _ header: ForwardHeader,
        from origin: Origin, _ peers: inout Peers, _ context: borrowing NodeContext
    ) throws(DecodeError) -> Bool {
        let group = GroupID(header.group)
        var arguments = ByteReader(command.arguments)
        _ = try arguments.readCount()
        let step = try arguments.readLengthPrefixed()
        var reply = scratch.take()
        reply.truncate(to: 0)
        defer {
            reply.removeAll(keepingCapacityUpTo: PeerLimits.frameBytesMax)
            swap(&reply, &scratch)
        }
        guard peers.longReplyBytes == 0,
            replicas[group].perform(
                readStep: step, needsLease: false, limit: context.replyLimit, context.moment,
                into: &reply)
        else { return false }
        peers.reply(
            .readReply, of: group, sequence: sequence,
            order: ReadOrder(command, sequence, stream: header.stream), status: .complete,
            reply.readable, to: origin)
        return true
    }

    // MARK: Metering

    /// Tells the leaders how many keys this node's followers have read, so that a group's load does not depend on who
    /// serves it. Call once a second.
    func tellFollowerAccesses(_ peers: inout Peers) {
        for group in replicas.ids.data where !replicas[group].isLeader {
            guard let leader = replicas[group].core.leader, let slots = replicas[group].state.slots
            else { continue }
            var counts = ByteBuffer()
            for block in slots.blocks {
                let count = replicas[group].state.context.keyspace.takeFollowerAccesses(
                    inBlock: block)
                guard count > 0 else { continue }
                counts.append(UInt8(block))
                counts.append(littleEndian: count)
            }
            guard !counts.isEmpty else { continue }
            peers.send(.followerAccesses, of: group, to: leader) { $0.append(counts.readable) }
        }
    }

    func receiveFollowerAccesses(_ reader: inout ByteReader, group: GroupID) throws(DecodeError) {
        while reader.remaining > 0 {
            let block = Int(try reader.read(UInt8.self))
            let count: UInt32 = try reader.read()
            guard SlotRange.all.blocks.contains(block) else { throw .invalid("block") }
            replicas[group].state.context.keyspace.addAccesses(count, inBlock: block)
        }
    }
}
