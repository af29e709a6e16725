public import Bytes
public import Commands
public import NodeCore
public import PeerProtocol
public import Raft
public import Replication

/// What leaders send back: replies, acknowledgements, refusals, and notices of long-running scripts.
extension Router {
    /// What a record from a peer amounts to.
    public enum Arrival {
        /// Nothing to deliver: a duplicate, or a piece that is not the last.
        case nothing
        /// The record is a whole reply.
        case whole
        /// The record completes a long reply, which `Route.takeReply` returns.
        case lastPiece
    }

    /// Checks a reply from a peer against its queue, and collects the pieces of a long one.
    ///
    /// - Parameter stream: of the reads that are replied to; 0 for other queues.
    /// - Throws: `.invalid` if no such command was sent.
    public mutating func accept(
        _ record: borrowing ReplyRecord, of group: GroupID, queue: OriginQueue, stream: UInt64,
        from peer: NodeID, over link: LinkID, _ context: borrowing NodeContext
    ) throws(DecodeError) -> Arrival {
        guard try routes[group].wantsAnswer(to: record.sequence, in: queue, stream: stream) else {
            return .nothing
        }
        guard record.status == .piece || record.offset > 0 else { return .whole }
        // An earlier leader may still be sending its replies, and would break into this one's.
        guard routes[group].target?.node == peer,
            routes[group].add(record, to: queue, from: link, now: context.now.boot),
            record.status != .piece
        else { return .nothing }
        return .lastPiece
    }

    public mutating func fragmentApplied(
        _ group: GroupID, command: UInt64, upTo offset: UInt64, _ context: borrowing NodeContext
    ) {
        routes[group].confirmLarge(command, upTo: offset, now: context.now.boot)
    }

    public mutating func receiveRefusal(
        _ reader: inout ByteReader, group: GroupID, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        let refused = try ForwardRefusedFrame(from: &reader)
        guard routes[group].target?.term == refused.term,
            refused.stream == routes[group].writes.stream
                || refused.stream == routes[group].reads.stream
                || refused.stream == routes[group].followerReads.stream
        else { return }
        retry(group, replicas, context)
    }

    /// The client's reply when its wait has ended without an element; nil if that is not certain.
    ///
    /// - Parameter end: the leader's word.
    public func unservedReply(_ group: GroupID, _ number: UInt64, _ end: Span<UInt8>) -> [UInt8]? {
        guard let client = routes[group].blocked[number],
            (try? routes[group].blocked.isCurrent(end)) == true
        else { return nil }
        if client.end == .unblocked {
            return BlockedClients.unblockedReply
        }
        return Array((client.isRESP3 ? "_\r\n" : "*-1\r\n").utf8)
    }

    /// Whether a read was answered ahead of an earlier command of its client that is to be sent again. So is the read then.
    public func followsMovedRead(_ group: GroupID, _ queue: OriginQueue, _ sequence: UInt64) -> Bool
    {
        guard !moved.clients.isEmpty, queue == .reads || queue == .followerReads,
            let read = routes[group].copy(queue, sequence)
        else { return false }
        return moved.has(of: read.session, from: group)
    }

    // MARK: Long-running scripts

    public mutating func receiveBusy(_ reader: inout ByteReader, group: GroupID, from peer: NodeID)
        throws(DecodeError)
    {
        let number: UInt8 = try reader.read()
        let script = RunningScript(rawValue: number)
        guard number == 0 || script != nil else { throw .invalid("script") }
        busyNotices.set(script, in: group, of: peer)
    }

    /// The script that has been running in a group for longer than `busy-reply-threshold`, if any.
    public func busyScript(
        in group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> RunningScript? {
        if replicas.contains(group), replicas[group].isRunningScript {
            return replicas.slowScript(in: group, context)
        }
        guard !busyNotices.isEmpty, let leader = replicas.leader(of: group, context) else {
            return nil
        }
        return busyNotices.script(in: group, of: leader)
    }

    /// The group that is busy, if there is one.
    public func busyGroup(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> GroupID?
    {
        for group in routes.ids.data where busyScript(in: group, replicas, context) != nil {
            return group
        }
        return nil
    }

    /// The script because of which a command on all groups must be refused.
    public func busyScript(
        refusing spec: CommandSpec, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> RunningScript? {
        guard let group = busyGroup(replicas, context),
            let script = busyScript(in: group, replicas, context)
        else {
            return nil
        }
        switch spec.scope {
        case .everyGroup(.scripts(.kill)): return nil
        // FUNCTION STATS. In Redis, too, it tells only of functions.
        case .everyGroup(.scripts(.list)) where spec.flags.contains(.allowBusy):
            return script == .function ? nil : script
        default: return script
        }
    }
}
