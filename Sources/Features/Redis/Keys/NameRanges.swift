internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// A group's part in SKEIN.RANGE.
enum NameRanges {
    /// A group stops behind the name with which its reply reaches this size.
    private static let replyBytesMax = 256 << 10

    /// Looks at the next LIMIT names of the group. Replies with the last of them and those of living
    /// keys, or with null and these if the group has no more: `[last, name ...]`. The client's node
    /// merges the groups' replies and asks on (`NameListing`).
    static func range(_ context: inout CommandContext, _ request: borrowing Request) {
        let range: NameRange
        do throws(NameRange.Refusal) { range = try NameRange(request) } catch {
            return context.reply.error(error.text)
        }
        guard context.keyspace.isOrdered else {
            return context.reply.error(ErrorText.noIndex)
        }
        var visited: [KeyHandle] = []
        var (looked, bytes) = (0, 0)
        var last: [UInt8]?
        context.keyspace.visitNames(
            context.database, from: range.start.span, before: range.end.span,
            descending: range.isReversed
        ) { name in
            if let handle = context.keyspace.locate(name, in: context.database) {
                visited.append(handle)
            }
            bytes += name.count
            looked += 1
            if looked == range.limit || bytes >= replyBytesMax { last = name.copied }
            return last == nil
        }
        let list = context.reply.openArray()
        var count = 1
        if let last {
            context.reply.bulk(last.span)
        } else {
            context.reply.null()
        }
        for handle in visited where context.isAlive(handle) {
            context.reply.key(handle, of: context.keyspace)
            count += 1
        }
        context.reply.closeArray(list, count: count)
    }
}
