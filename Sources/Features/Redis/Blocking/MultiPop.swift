internal import Commands
internal import RESP

/// The arguments of LMPOP and ZMPOP: `numkeys key [key ...] end [COUNT count]`. BLMPOP and BZMPOP have
/// them behind the timeout.
struct MultiPop<End> {
    let keys: Range<Int>
    let end: End
    private(set) var count = 1

    /// `end` parses LEFT or RIGHT, MIN or MAX. Writes the error reply and returns nil for invalid
    /// arguments.
    init?(
        _ context: inout CommandContext, _ request: borrowing Request, from start: Int = 1,
        end parse: (borrowing Request, Int) -> End?
    ) {
        guard let number = request.integer(at: start), number > 0 else {
            context.reply.error("ERR numkeys should be greater than 0")
            return nil
        }
        guard number < Int64(request.count - start - 1),
            let end = parse(request, start + 1 + Int(number))
        else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        keys = start + 1..<start + 1 + Int(number)
        self.end = end
        let options = keys.upperBound + 1
        if options == request.count { return }
        guard options + 1 < request.count, request.matches(options, "count") else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        guard let count = request.integer(at: options + 1), count > 0 else {
            context.reply.error("ERR count should be greater than 0")
            return nil
        }
        guard options + 2 == request.count else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        self.count = Int(count)
    }
}
