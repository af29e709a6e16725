internal import Commands
internal import RESP
internal import Store

/// The options of XADD and XTRIM, parsed with Redis's precedence of errors.
struct StreamTrimOptions {
    private(set) var trimming: StreamTrimming?
    private(set) var wholeBlocks = false
    private(set) var limit = 0
    private(set) var mustExist = false
    private(set) var idempotence: IdempotenceOption?
    private var references: StreamReferences?
    /// The position of XADD's id.
    private(set) var end = 2

    /// Writes the error reply and returns nil for invalid options.
    init?(_ context: inout CommandContext, _ request: borrowing Request, isAdding: Bool) {
        var isLimited = false
        while end < request.count {
            let hasValue = end + 1 < request.count
            if isAdding, request.matches(end, "*") { break }
            let isLength = request.matches(end, "maxlen")
            if hasValue, isLength || request.matches(end, "minid") {
                trimming = readTrimming(&context, request, isLength: isLength)
                guard trimming != nil else { return nil }
            } else if hasValue, request.matches(end, "limit") {
                guard let limit = context.integer(request, end + 1) else { return nil }
                guard limit >= 0 else {
                    context.reply.error("ERR The LIMIT argument must be >= 0.")
                    return nil
                }
                self.limit = Int(limit)
                isLimited = true
                end += 1
            } else if references == nil, let given = StreamReferences(request, at: end) {
                references = given
            } else if isAdding, request.matches(end, "nomkstream") {
                mustExist = true
            } else if isAdding, let option = IdempotenceOption(request, at: end) {
                let repeated: StaticString =
                    "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
                if let error = idempotence == nil ? option.error(in: request) : repeated {
                    context.reply.error(error)
                    return nil
                }
                idempotence = option
                end = option.last
            } else if isAdding {
                let isValid = StreamIDText.milliseconds(request[end]) != nil
                guard isValid || context.streamID(request[end]) != nil else { return nil }
                // The source of an import replicates the id that it has chosen.
                guard idempotence == nil || context.keyspace.limits.expiry == .suspended else {
                    context.reply.error(
                        "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
                    return nil
                }
                break
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            end += 1
        }
        // Without LIMIT, `~` removes at most a hundred blocks.
        if wholeBlocks, !isLimited { limit = 100 * context.keyspace.limits.streamNodeMaxEntries }
        guard let error = finish(isAdding: isAdding, isLimited: isLimited) else { return }
        context.reply.error(error)
        return nil
    }

    private mutating func readTrimming(
        _ context: inout CommandContext, _ request: borrowing Request, isLength: Bool
    ) -> StreamTrimming? {
        guard trimming == nil else {
            return context.refuse(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        end += 1
        wholeBlocks = end + 1 < request.count && request.matches(end, "~")
        if wholeBlocks || end + 1 < request.count && request.matches(end, "=") { end += 1 }
        guard isLength else { return context.streamID(request[end]).map { .from($0) } }
        guard let length = context.integer(request, end) else { return nil }
        guard length >= 0 else {
            return context.refuse("ERR The MAXLEN argument must be >= 0.")
        }
        return .length(Int(length))
    }

    private mutating func finish(isAdding: Bool, isLimited: Bool) -> StaticString? {
        if limit > 0, trimming == nil {
            return
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
        }
        if !isAdding, trimming == nil {
            return "ERR syntax error, XTRIM must be called with a trimming strategy"
        }
        if isLimited, !wholeBlocks {
            return "ERR syntax error, LIMIT cannot be used without the special ~ option"
        }
        return nil
    }

    /// Trims a stream. Returns the number of entries removed.
    func trim(
        _ stream: StreamValue, _ key: Span<UInt8>, _ context: inout CommandContext
    ) -> Int {
        guard let trimming else { return 0 }
        let removed: Int
        if let references, references != .keep {
            // XADD has added its entry already, so the limit on work cannot refuse the command.
            var effort = CommandContext.lookedAtMax - context.lookedAt
            removed = stream.trim(trimming, references, limit: limit, effort: &effort)
            context.lookedAt = CommandContext.lookedAtMax - effort
        } else {
            removed = stream.trim(trimming, wholeBlocks: wholeBlocks, limit: limit)
        }
        if removed > 0 { context.note(.stream, "xtrim", key) }
        return removed
    }
}
