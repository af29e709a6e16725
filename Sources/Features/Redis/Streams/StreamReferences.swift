internal import Commands
internal import RESP
internal import Store

extension StreamReferences {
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
}

extension Streams {
    /// `XDELEX key [KEEPREF | DELREF | ACKED] IDS count id ...`
    static func xdelex(_ context: inout CommandContext, _ request: borrowing Request) {
        delete(&context, request, acknowledging: false)
    }

    /// `XACKDEL key group [KEEPREF | DELREF | ACKED] IDS count id ...`
    static func xackdel(_ context: inout CommandContext, _ request: borrowing Request) {
        delete(&context, request, acknowledging: true)
    }

    /// Replies for each id with 1 if the entry is deleted, 2 if a group still needs it, and -1 if it is unknown.
    private static func delete(
        _ context: inout CommandContext, _ request: borrowing Request, acknowledging: Bool
    ) {
        let found = context.find(request[1], .stream)
        if case .refused = found { return }
        guard
            let (references, positions) = context.deletionOptions(
                request, from: acknowledging ? 3 : 2)
        else { return }
        let known = found.handle.map { context.keyspace.stream($0) }
        let group = acknowledging ? known?.group(request[2]) : nil
        guard let stream = known, group != nil || !acknowledging else {
            return context.replyToEach(positions, -1)
        }
        guard let ids = context.streamIDs(request, at: positions) else { return }
        let groups = references.groups(of: stream)
        guard context.mayLookAt(ids.count * (1 + 8 * groups.count)) else { return }
        let replies: [Int64] = ids.map { id in
            if let group, !stream.removePending(id, in: group) { return -1 }
            return references.release(id, of: stream, groups) ? 1 : 2
        }
        var removed = Set(stream.remove(zip(ids, replies).filter { $1 == 1 }.map(\.0)))
        if !removed.isEmpty { context.note(.stream, "xdel", request[1]) }
        context.reply.array(ids.count)
        for (id, reply) in zip(ids, replies) {
            let isUnknown = reply == 1 && !acknowledging && removed.remove(id) == nil
            context.reply.integer(isUnknown ? -1 : reply)
        }
    }
}

extension CommandContext {
    /// The options of XDELEX and XACKDEL, with the positions of the ids. Writes the error reply if they are invalid.
    fileprivate mutating func deletionOptions(_ request: borrowing Request, from start: Int) -> (
        StreamReferences, Range<Int>
    )? {
        var references: StreamReferences?
        var ids: Range<Int>?
        var position = start
        while position < request.count {
            if references == nil, let given = StreamReferences(request, at: position) {
                references = given
                position += 1
            } else if position + 1 < request.count, request.matches(position, "ids") {
                guard let count = request.integer(at: position + 1), count > 0 else {
                    return refuse("ERR Number of IDs must be a positive integer")
                }
                guard count <= request.count - position - 2 else {
                    return refuse("ERR The `numids` parameter must match the number of arguments")
                }
                ids = position + 2..<position + 2 + Int(count)
                position += 2 + Int(count)
            } else {
                return refuse(ErrorText.syntax)
            }
        }
        guard let ids else { return refuse("ERR IDS option is required") }
        return (references ?? .keep, ids)
    }
}
