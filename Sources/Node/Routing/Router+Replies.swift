public import Bytes
public import Commands
public import NodeCore
public import PeerProtocol
public import Raft
public import Replication

/// What leaders send back: replies, acknowledgements, refusals, and notices of long-running scripts.
extension Router {
    /// The outcome of accepting a reply record from a peer.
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
    /// - Parameter stream: the stream of the reads being replied to; 0 for other queues.
    /// - Throws: `.invalid` if no such command was sent.
    public mutating func accept(
        _ record: borrowing ReplyRecord, of group: GroupID, queue: OriginQueue, stream: UInt64,
        from peer: NodeID, over link: LinkID, _ context: borrowing NodeContext
    ) throws(DecodeError) -> Arrival {
        guard try routes[group].wantsReply(to: record.sequence, in: queue, stream: stream) else {
            return .nothing
        }
        if queue == .nearReads, record.status != .complete, record.status != .piece {
            nearReadDeclined(
                record.sequence, of: group, isLagging: record.status == .skipped, context)
            return .nothing
        }
        guard record.status == .piece || record.offset > 0 else { return .whole }
        // A former leader may still be sending replies, whose pieces must not mix with the current leader's.
        guard routes[group].target?.node == peer || queue == .followerReads || queue == .nearReads,
            routes[group].add(record, to: queue, from: link, now: context.now.boot),
            record.status != .piece
        else { return .nothing }
        return .lastPiece
    }

    public mutating func fragmentApplied(
        _ group: GroupID, command: UInt64, upTo offset: UInt64, _ context: borrowing NodeContext
    ) {
        routes[group].largeCommands.confirm(command, upTo: offset, now: context.now.boot)
    }

    public mutating func receiveRefusal(
        _ reader: inout ByteReader, group: GroupID, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) throws(DecodeError) {
        let refused = try ForwardRefusedFrame(from: &reader)
        for queue in [OriginQueue.followerReads, .nearReads]
        where routes[group][replica: queue].node != nil
            && refused.stream == routes[group][queue].stream
        {
            return routes[group][replica: queue].hasFailed = true
        }
        guard routes[group].target?.term == refused.term,
            refused.stream == routes[group].writes.stream
                || refused.stream == routes[group].reads.stream
                || refused.stream == routes[group].followerReads.queue.stream
        else { return }
        retry(group, replicas, context)
    }

    /// The client's reply when its wait has ended without an element; nil if that is not certain.
    ///
    /// - Parameter end: the leader's confirmation that the wait has ended.
    public func unservedReply(_ group: GroupID, _ number: UInt64, _ end: Span<UInt8>) -> [UInt8]? {
        guard let client = routes[group].blocked[number],
            (try? routes[group].blocked.isCurrent(end)) == true
        else { return nil }
        if let reply = client.end?.reply { return reply }
        return Array((client.isRESP3 ? "_\r\n" : "*-1\r\n").utf8)
    }

    /// Whether a read was served ahead of an earlier command of its client that must be resent. If so, the read must be
    /// resent too.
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

    /// The first data group with a long-running script, if any.
    public func busyGroup(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> GroupID?
    {
        for group in dataGroups where busyScript(in: group, replicas, context) != nil {
            return group
        }
        return nil
    }

    /// The long-running script, if any, that forces a command on all groups to be refused.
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
        // FUNCTION STATS. As in Redis, it reports only on functions.
        case .everyGroup(.scripts(.list)) where spec.flags.contains(.allowBusy):
            return script == .function ? nil : script
        default: return script
        }
    }
}
