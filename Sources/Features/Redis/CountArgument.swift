internal import Bytes
internal import Commands
internal import RESP

// Parsing of counts as in Redis 7.0, with its error texts.
extension CommandContext {
    /// An argument that must be a non-negative number; `error` is the reply for anything else.
    mutating func count(
        _ request: borrowing Request, _ position: Int,
        error: StaticString = "ERR value is out of range, must be positive"
    ) -> Int? {
        guard let number = request.integer(at: position), number >= 0 else { return refuse(error) }
        return Int(number)
    }

    /// A count or rank whose sign has a meaning, so it must be possible to negate it.
    mutating func signedCount(_ request: borrowing Request, _ position: Int) -> Int? {
        guard let number = integer(request, position) else { return nil }
        guard number > .min else {
            reply.error(
                text: "ERR value is out of range, value must between \(-Int64.max) and \(Int64.max)"
            )
            return nil
        }
        return Int(number)
    }
}

/// Random picks by rank, equal on all replicas for the same seed.
enum RandomPicks {
    /// Calls `body` with `count` different ranks below `bound`, in the order of picking (Floyd's
    /// algorithm: no retries, and memory only for the picks).
    static func distinct(
        _ count: Int, below bound: Int, _ random: inout SeededGenerator, _ body: (Int) -> Void
    ) {
        invariant(count >= 0 && count <= bound, "more different picks than elements")
        // Used only for membership tests: its iteration order differs between processes.
        var picked = Set<Int>(minimumCapacity: count)
        for last in bound - count..<bound {
            let rank = Int(random.below(UInt64(last) + 1))
            let chosen = picked.insert(rank).inserted ? rank : last
            if chosen == last { picked.insert(last) }
            body(chosen)
        }
    }
}
