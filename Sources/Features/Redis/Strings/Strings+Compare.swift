internal import Bytes
internal import Commands
internal import RESP
internal import Store

// Compare-and-delete, for clients that hold a lock or have read a value: DELIFEQ as in Valkey 9, DELEX
// and DIGEST as in Redis 8.4. SET has the same conditions for compare-and-set.
extension Strings {
    static func delifeq(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.string(request[1], orElse: Missing.zero) else { return }
        context.remove(handle, request[1], if: context.holds(handle, request[2]))
    }

    static func delex(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count == 2 || request.count == 4 else { return context.wrongArity("delex") }
        guard let handle = context.find(request[1]) else {
            return context.reply.integer(0)
        }
        guard request.count == 4 else {
            context.remove(handle, request[1], if: true)
            return
        }
        guard context.keyspace.kind(of: handle) == .string else {
            return context.reply.error(
                "ERR Key should be of string type if conditions are specified")
        }
        guard let comparison = ValueComparison(request, 2) else {
            return context.reply.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        }
        guard let isMet = context.passes(handle, comparison, request[3]) else { return }
        context.remove(handle, request[1], if: isMet)
    }

    static func digest(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let handle = context.string(request[1], orElse: Missing.null),
            context.mayLookAt(bytes: context.keyspace.string(handle).count)
        else { return }
        context.reply.bulk(context.digest(handle))
    }
}

extension CommandContext {
    /// Compares a string key with a value or a digest. Writes the error reply and returns nil for an invalid digest,
    /// and for too much work.
    mutating func passes(_ handle: KeyHandle, _ comparison: ValueComparison, _ operand: Span<UInt8>)
        -> Bool?
    {
        guard comparison.usesDigest else { return holds(handle, operand) != comparison.isNegated }
        guard operand.count == 16 else {
            return refuse("ERR must be exactly 16 hexadecimal characters")
        }
        guard mayLookAt(bytes: keyspace.string(handle).count) else { return nil }
        let isEqual = digest(handle).utf8.elementsEqual(operand.copied.lazy.map(asciiLowercase))
        return isEqual != comparison.isNegated
    }

    /// Whether a string key holds exactly these bytes.
    func holds(_ handle: KeyHandle, _ text: Span<UInt8>) -> Bool {
        switch keyspace.string(handle) {
        case .integer(let number): IntegerText.parse(text) == number
        case .bytes(let bytes): ContentOrder.compare(bytes, text) == .equal
        }
    }

    /// Removes a key on a condition, and replies with the number of removed keys.
    fileprivate mutating func remove(_ handle: KeyHandle, _ key: Span<UInt8>, if isMet: Bool) {
        if isMet { remove(handle, key) }
        reply.integer(isMet ? 1 : 0)
    }

    /// The hash of a string key: 16 hexadecimal digits.
    fileprivate func digest(_ handle: KeyHandle) -> String {
        let digits = String(XXH3.hash(keyspace.copyString(handle).span), radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}
