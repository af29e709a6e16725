public import RESP

/// The options IFEQ, IFNE, IFDEQ and IFDNE of SET and DELEX.
public struct ValueComparison: Equatable {
    public let usesDigest: Bool
    public let isNegated: Bool

    /// Nil if the argument is none of these options.
    public init?(_ request: borrowing Request, _ position: Int) {
        isNegated = request.matches(position, "ifne") || request.matches(position, "ifdne")
        usesDigest = request.matches(position, "ifdeq") || request.matches(position, "ifdne")
        guard isNegated || usesDigest || request.matches(position, "ifeq") else { return nil }
    }
}

/// The options that decide whether SET and BITFIELD read or write their key.
enum VariableKeyFlags {
    /// Whether an argument of SET is an option that reveals something about the old value.
    static func readsOldValue(_ request: borrowing Request, option position: Int) -> Bool {
        request.matches(position, "get") || ValueComparison(request, position) != nil
    }

    /// Whether COMMAND GETKEYSANDFLAGS calls the request a read: only GET follows the key.
    static func isRead(bitfield request: borrowing Request) -> Bool {
        var position = 2
        while position < request.count {
            let arguments = request.count - position - 1
            if arguments >= 2, request.matches(position, "get") {
                position += 3
            } else if arguments >= 1, request.matches(position, "overflow") {
                position += 2
            } else {
                return false
            }
        }
        return true
    }
}
