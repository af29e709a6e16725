internal import Bytes
internal import Commands
internal import RESP
internal import Slots
internal import Store

/// The options MATCH, COUNT and TYPE of SCAN; HSCAN, SSCAN and ZSCAN take the first two.
struct ScanOptions {
    /// The pattern of MATCH, unless it matches everything.
    var pattern: Glob?
    /// The position of the type's name.
    var type: Int?
    /// The number of keys to visit, at least 1.
    var count = 10
    /// HSCAN's NOVALUES.
    var omitsValues = false
    /// CLUSTERSCAN's SLOT.
    var slot: Int?

    /// Only a pattern, for KEYS.
    init(pattern: Span<UInt8>) { self.pattern = Glob.matchesAll(pattern) ? nil : Glob(pattern) }

    /// Parses the options after the cursor. Writes the error reply and returns nil for an invalid
    /// one.
    init?(
        parsing request: borrowing Request, from start: Int = 2, takesType: Bool = true,
        takesNoValues: Bool = false, takesSlot: Bool = false,
        _ context: inout CommandContext
    ) {
        var position = start
        while position < request.count {
            let hasValue = position + 1 < request.count
            if hasValue, request.matches(position, "count") {
                guard let number = context.integer(request, position + 1) else { return nil }
                guard number >= 1 else {
                    context.reply.error(ErrorText.syntax)
                    return nil
                }
                count = Int(number)
            } else if hasValue, request.matches(position, "match") {
                let glob = request[position + 1]
                pattern = Glob.matchesAll(glob) ? nil : Glob(glob)
            } else if takesType, hasValue, request.matches(position, "type") {
                type = position + 1
            } else if takesSlot, hasValue, request.matches(position, "slot") {
                guard slot == nil else {
                    context.reply.error("ERR SLOT option can only be specified once")
                    return nil
                }
                guard let number = request.integer(at: position + 1),
                    0..<Int64(HashSlot.count) ~= number
                else {
                    context.reply.error("ERR Invalid or out of range slot")
                    return nil
                }
                slot = Int(number)
            } else if takesNoValues, request.matches(position, "novalues") {
                omitsValues = true
                position -= 1
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 2
        }
    }

    func includes(slot other: Int) -> Bool { slot == nil || slot == other }

    /// Whether a key passes all filters.
    mutating func select(
        _ handle: KeyHandle, _ context: borrowing CommandContext, _ request: borrowing Request
    ) -> Bool {
        guard matches(context.keyspace.key(of: handle)) else { return false }
        if let slot, Int(HashSlot.of(key: context.keyspace.key(of: handle)).raw) != slot {
            return false
        }
        guard let type else { return true }
        return request.matches(type, context.keyspace.typeName(of: handle))
    }

    /// Whether the name of a key or element passes MATCH.
    mutating func matches(_ name: Span<UInt8>) -> Bool { pattern?.matches(name) ?? true }

    /// Whether MATCH took too much work. The result is then incomplete, and the reply must be
    /// `ErrorText.slowPattern`.
    var isGivenUp: Bool { pattern?.isGivenUp ?? false }
}
