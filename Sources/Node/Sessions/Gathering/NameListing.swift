internal import Commands
internal import NodeCore
internal import RESP

/// SKEIN.RANGE on the client's node: requests the next names from all groups, merges the replies in order, and repeats
/// until it has LIMIT names or reaches the end.
///
/// So a short reply to the client means that there are no more names, even if a group skipped expired keys or truncated
/// its own reply. Paging also bounds each group's work per request.
struct NameListing {
    /// What is still to be listed.
    private var rest: NameRange
    private var count = 0
    private var names: [UInt8] = []
    private var isComplete = false
    private var refusal: StaticString?

    private static let replyBytesMax = 16 << 20
    /// Longer bounds do not fit in a request to a group.
    private static let boundBytesMax = EngineLimits.inlineCommandBytesMax - 256

    init(_ range: NameRange) { rest = range }

    /// The next request to send to each of `groups` groups, for about `most` names in total; nil when done.
    func request(groups: Int, atMost most: Int) -> [[UInt8]]? {
        guard !isComplete, refusal == nil else { return nil }
        // Hash slots spread the names evenly, so each group is asked for little more than its share.
        let wanted = min(rest.limit, most)
        return rest.request(for: groups == 1 ? wanted : min(wanted, 2 * wanted / groups + 16))
    }

    var byteCount: Int { names.count }

    var reply: [UInt8] {
        Array((refusal.map { "-\($0)\r\n" } ?? "*\(count)\r\n").utf8)
            + (refusal == nil ? names : [])
    }

    /// Adds the groups' replies: `[last, name ...]`, where `last` is null if the group has no more.
    mutating func add(_ parts: [[UInt8]]) {
        var found: [[UInt8]] = []
        // All groups have looked at the names up to here.
        var border: [UInt8]?
        for part in parts {
            var elements = ReplyElements(of: part.span)
            if let last = elements.nextText() {
                border = border.map { isBefore($0, last) ? $0 : last } ?? last
            }
            while let name = elements.nextText() { found.append(name) }
        }
        if parts.count > 1 {
            if let border { found.removeAll { isBefore(border, $0) } }
            found.sort(by: isBefore)
        }
        for name in found.prefix(rest.limit) {
            names += "$\(name.count)\r\n".utf8
            names += name
            names += "\r\n".utf8
            count += 1
            rest.limit -= 1
        }
        isComplete = rest.limit == 0 || !goOn(behind: border)
        if names.count > Self.replyBytesMax, count > 1 {
            refusal = "ERR The names take more than 16 MB, ask for fewer with LIMIT"
        } else if !isComplete, rest.start.count + rest.end.count > Self.boundBytesMax {
            refusal = "ERR A name is too long to list what follows it, use SCAN"
        }
    }

    /// Advances the range past `border`. Returns false if no names can follow.
    private mutating func goOn(behind border: [UInt8]?) -> Bool {
        guard let border else { return false }
        if rest.isReversed { rest.end = border } else { rest.start = border + [0] }
        // An empty end bound would mean unbounded.
        return !border.isEmpty || !rest.isReversed
    }

    private func isBefore(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        rest.isReversed
            ? other.lexicographicallyPrecedes(one) : one.lexicographicallyPrecedes(other)
    }
}
