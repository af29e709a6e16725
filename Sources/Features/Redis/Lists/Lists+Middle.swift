internal import Commands
internal import RESP
internal import Store

// The list commands for single elements at any position.
extension Lists {
    static func lindex(_ context: inout CommandContext, _ request: borrowing Request) {
        // The key is checked first: if it is missing, an invalid index is not an error.
        guard let list = context.list(request[1], orElse: Missing.null)?.value,
            let index = context.integer(request, 2)
        else { return }
        let found: Void? = list.withElement(at: element(index, of: list)) { context.reply.bulk($0) }
        if found == nil { context.reply.null() }
    }

    static func lset(_ context: inout CommandContext, _ request: borrowing Request) {
        let found = context.list(request[1]) { $0.reply.error(ErrorText.noSuchKey) }
        guard let list = found?.value, let index = context.integer(request, 2) else {
            return
        }
        if list.set(request[3], at: element(index, of: list)) {
            context.note(.list, "lset", request[1])
            context.reply.ok()
        } else {
            context.reply.error("ERR index out of range")
        }
    }

    /// Converts a client's index, which may count from the end, to a position; -1 if it is out of
    /// range.
    private static func element(_ index: Int64, of list: ListValue) -> Int {
        let count = Int64(list.count)
        let index = index < 0 ? index + count : index
        return index >= 0 && index < count ? Int(index) : -1
    }

    static func lrem(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let limit = context.signedCount(request, 2) else { return }
        guard let (handle, list) = context.list(request[1], orElse: Missing.zero) else {
            return
        }
        guard context.maySearch(list, for: request[3], upToMatch: limit),
            context.mayChange(list.count(of: request[3], limit: limit), ofKey: request[1])
        else { return }
        let removed = list.remove(equalTo: request[3], limit: limit)
        if removed > 0 { context.note(.list, "lrem", request[1]) }
        context.removeIfEmpty(handle, request[1])
        context.reply.integer(Int64(removed))
    }

    static func linsert(_ context: inout CommandContext, _ request: borrowing Request) {
        let after = request.matches(2, "after")
        guard after || request.matches(2, "before") else {
            return context.reply.error(ErrorText.syntax)
        }
        guard let list = context.list(request[1], orElse: Missing.zero)?.value else { return }
        guard context.maySearch(list, for: request[3], upToMatch: 1) else { return }
        let inserted = list.insert(request[4], beside: request[3], after: after)
        if inserted { context.note(.list, "linsert", request[1]) }
        context.reply.integer(inserted ? Int64(list.count) : -1)
    }

    static func lpos(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = LPosOptions(&context, request) else { return }
        let found = context.list(request[1]) {
            if options.maximum == nil { $0.reply.null() } else { $0.reply.emptyArray() }
        }
        guard let list = found?.value,
            context.maySearch(
                list, for: request[2], upToMatch: options.maximum == nil ? options.rank : 0,
                comparisons: options.comparisons)
        else { return }
        guard let maximum = options.maximum else {
            var first: Int?
            list.indices(
                of: request[2], rank: options.rank, maximum: 1, comparisons: options.comparisons
            ) { first = $0 }
            if let first { context.reply.integer(Int64(first)) } else { context.reply.null() }
            return
        }
        let mark = context.reply.openArray()
        var count = 0
        list.indices(
            of: request[2], rank: options.rank, maximum: maximum, comparisons: options.comparisons
        ) {
            context.reply.integer(Int64($0))
            count += 1
        }
        context.reply.closeArray(mark, count: count)
    }
}

extension CommandContext {
    /// `mayLookAt` for a search that ends at a match. A match near the end where it begins is cheap, as in a queue. To
    /// notice that, this searches a sixteenth of a long list in advance.
    ///
    /// - Parameters:
    ///   - rank: of the last match that is wanted, negative from the back; 0 for all.
    ///   - comparisons: after this many elements the search ends anyway; 0 for no limit.
    fileprivate mutating func maySearch(
        _ list: ListValue, for element: Span<UInt8>, upToMatch rank: Int, comparisons: Int = 0
    ) -> Bool {
        var effort = comparisons > 0 ? min(comparisons, list.count) : list.count
        if mode == .apply, rank != 0, effort > 1024, lookedAt <= Self.lookedAtMax {
            list.indices(of: element, rank: rank, maximum: 1, comparisons: effort / 16) {
                effort = rank > 0 ? $0 + 1 : list.count - $0
            }
        }
        return mayLookAt(effort)
    }
}

extension ListValue {
    /// An upper bound for the number of elements that LREM would remove.
    fileprivate func count(of element: Span<UInt8>, limit: Int) -> Int {
        let most = limit == 0 ? count : min(count, Int(clamping: limit.magnitude))
        guard most > 128 else { return most }
        var matches = 0
        indices(of: element, rank: 1, maximum: most, comparisons: 0) { _ in matches += 1 }
        return matches
    }
}

/// The options of LPOS.
private struct LPosOptions {
    var rank = 1
    /// COUNT; nil if it is not given, and then the reply is not an array.
    var maximum: Int?
    /// MAXLEN, 0 for no limit.
    var comparisons = 0

    /// Writes the error reply and returns nil for an invalid option.
    init?(_ context: inout CommandContext, _ request: borrowing Request) {
        var position = 3
        while position < request.count {
            let hasValue = position + 1 < request.count
            if hasValue, request.matches(position, "rank") {
                guard let rank = context.signedCount(request, position + 1) else { return nil }
                guard rank != 0 else {
                    context.reply.error(
                        "ERR RANK can't be zero: matches count from 1 at the head, and from -1 at the tail"
                    )
                    return nil
                }
                self.rank = rank
            } else if hasValue, request.matches(position, "count") {
                guard
                    let maximum = context.count(
                        request, position + 1, error: "ERR COUNT can't be negative")
                else { return nil }
                self.maximum = maximum
            } else if hasValue, request.matches(position, "maxlen") {
                guard
                    let comparisons = context.count(
                        request, position + 1, error: "ERR MAXLEN can't be negative")
                else { return nil }
                self.comparisons = comparisons
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 2
        }
    }
}
