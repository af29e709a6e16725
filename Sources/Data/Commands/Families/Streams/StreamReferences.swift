internal import Bytes
internal import RESP
internal import Store

/// What the deletion of an entry does about consumer groups, as in Redis 8.2.
enum StreamReferences {
    /// KEEPREF: the entry stays pending where it is.
    case keep
    /// DELREF: it is pending in no group afterwards.
    case delete
    /// ACKED: it is deleted only if every group has read and acknowledged it.
    case acknowledged

    init?(_ request: borrowing Request, at position: Int) {
        if request.matches(position, "keepref") {
            self = .keep
        } else if request.matches(position, "delref") {
            self = .delete
        } else if request.matches(position, "acked") {
            self = .acknowledged
        } else {
            return nil
        }
    }

    /// The groups that `release` must look at.
    fileprivate func groups(of stream: StreamValue) -> [StreamGroup] {
        var groups: [StreamGroup] = []
        if self == .keep { return groups }
        stream.forEachGroup {
            groups.append($1)
            return true
        }
        return groups
    }

    /// Prepares the deletion of an entry. Returns false if it must stay.
    fileprivate func release(_ id: StreamID, of stream: StreamValue, _ groups: [StreamGroup])
        -> Bool
    {
        if self == .acknowledged {
            return groups.allSatisfy { id <= $0.lastID && stream.pending(id, in: $0) == nil }
        }
        for group in groups { _ = stream.removePending(id, in: group) }
        return true
    }

    /// Trims entry by entry, skipping those that must stay. Returns the number removed.
    ///
    /// - Parameter limit: the most entries to remove; 0 for no limit.
    func trim(
        _ stream: StreamValue, _ trimming: StreamTrimming, limit: Int,
        _ context: inout CommandContext
    ) -> Int {
        let (groups, head) = (groups(of: stream), stream.head)
        // No later entry has been read by all groups.
        let last = self == .acknowledged ? groups.map(\.lastID).min() ?? .max : .max
        var (next, removed) = (StreamID?.some(.zero), 0)
        // The command has added its entry already, so at the limit on work it leaves the rest to the next trimming.
        while let first = next, limit == 0 || removed < limit,
            context.lookedAt < CommandContext.lookedAtMax
        {
            var found: StreamID?
            stream.forEach(from: first, through: last) {
                found = $0.id
                return false
            }
            guard let id = found else { break }
            if case .length(let length) = trimming, stream.count <= length { break }
            if case .from(let kept) = trimming, id >= kept { break }
            if release(id, of: stream, groups) { removed += stream.remove([id]) }
            context.lookedAt += 64 + groups.count
            next = id.next
        }
        if removed > 0 {
            stream.setHead(lastID: head.lastID, entriesAdded: nil, maxDeletedID: head.maxDeletedID)
        }
        return removed
    }
}

extension Streams {
    /// `XDELEX key [KEEPREF | DELREF | ACKED] IDS count id ...`
    @Sendable
    static func xdelex(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        delete(&context, request, acknowledging: false)
    }

    /// `XACKDEL key group [KEEPREF | DELREF | ACKED] IDS count id ...`
    @Sendable
    static func xackdel(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        delete(&context, request, acknowledging: true)
    }

    /// Replies for each id with 1 if the entry is deleted, 2 if a group still needs it, and -1 if it is unknown.
    private static func delete(
        _ context: inout CommandContext, _ request: borrowing Request, acknowledging: Bool
    ) -> Outcome {
        let found = context.find(request[1], .stream)
        if case .refused = found { return .done }
        guard
            let (references, positions) = context.deletionOptions(
                request, from: acknowledging ? 3 : 2)
        else { return .done }
        var known: StreamValue?
        if case .found(let handle) = found { known = context.keyspace.stream(handle) }
        let group = acknowledging ? known?.group(request[2]) : nil
        guard let stream = known, group != nil || !acknowledging else {
            context.reply.array(positions.count)
            for _ in positions { context.reply.integer(-1) }
            return .done
        }
        var ids: [StreamID] = []
        for position in positions {
            guard let id = context.streamID(request[position]) else { return .done }
            ids.append(id)
        }
        let groups = references.groups(of: stream)
        guard context.mayLookAt(ids.count * groups.count) else { return .done }
        let before = stream.count
        context.reply.array(ids.count)
        for id in ids {
            if let group, !stream.removePending(id, in: group) {
                context.reply.integer(-1)
            } else if references.release(id, of: stream, groups) {
                context.reply.integer(stream.remove([id]) == 1 || acknowledging ? 1 : -1)
            } else {
                context.reply.integer(2)
            }
        }
        if stream.count < before { context.note(.stream, "xdel", request[1]) }
        return .done
    }
}

extension CommandContext {
    /// The options of XDELEX and XACKDEL, with the positions of the ids. Writes the error reply if they are invalid.
    fileprivate mutating func deletionOptions(_ request: borrowing Request, from start: Int) -> (
        StreamReferences, Range<Int>
    )? {
        var (references, ids): (StreamReferences?, Range<Int>?) = (nil, nil)
        var position = start
        while position < request.count {
            if references == nil, let given = StreamReferences(request, at: position) {
                references = given
                position += 1
            } else if position + 1 < request.count, request.matches(position, "ids") {
                guard let count = request.integer(at: position + 1), count > 0 else {
                    reply.error("ERR Number of IDs must be a positive integer")
                    return nil
                }
                guard count <= request.count - position - 2 else {
                    reply.error("ERR The `numids` parameter must match the number of arguments")
                    return nil
                }
                ids = position + 2..<position + 2 + Int(count)
                position += 2 + Int(count)
            } else {
                reply.error(ErrorText.syntax)
                return nil
            }
        }
        guard let ids else {
            reply.error("ERR IDS option is required")
            return nil
        }
        return (references ?? .keep, ids)
    }
}
