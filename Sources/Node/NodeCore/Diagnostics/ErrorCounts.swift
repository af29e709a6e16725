internal import Bytes

/// Counts error replies by code, which is the first word, for INFO errorstats.
public struct ErrorCounts {
    public struct Code {
        public let name: [UInt8]
        public internal(set) var count: Int64
    }

    /// At most this many codes are counted separately. Errors with further codes only count in
    /// `total`.
    static let codesMax = 128
    /// As in Redis, a reply without a space in its first 32 bytes counts as ERR.
    private static let codeBytesMax = 32
    private static let noCode = Array("ERR".utf8)

    /// Sorted bytewise, which is the order in INFO.
    public private(set) var codes: [Code] = []
    public private(set) var total: Int64 = 0

    /// Counts a reply that begins with `-`. Allocates memory only for a new code.
    public mutating func count(_ reply: Span<UInt8>) {
        let code = Self.code(of: reply)
        if code.isEmpty { return add(1, of: Self.noCode.span) }
        add(1, of: code)
    }

    public mutating func add(_ other: ErrorCounts) {
        for at in other.codes.indices {
            let name = other.codes[at].name
            add(other.codes[at].count, of: name.span)
        }
    }

    public mutating func removeAll() {
        codes.removeAll(keepingCapacity: true)
        total = 0
    }

    private mutating func add(_ count: Int64, of name: Span<UInt8>) {
        total += count
        var at = 0
        while at < codes.count {
            let known = codes[at].name
            if !Self.precedes(known.span, name) {
                if Self.precedes(name, known.span) { break }
                codes[at].count += count
                return
            }
            at += 1
        }
        guard codes.count < Self.codesMax else { return }
        codes.insert(Code(name: name.copied, count: count), at: at)
    }

    private static func precedes(_ left: Span<UInt8>, _ right: Span<UInt8>) -> Bool {
        for at in 0..<min(left.count, right.count) where left[at] != right[at] {
            return left[at] < right[at]
        }
        return left.count < right.count
    }

    public func checkInvariants() {
        var known: Int64 = 0
        for at in codes.indices {
            let before = at == 0 ? [] : codes[at - 1].name
            let name = codes[at].name
            invariant(
                Self.precedes(before.span, name.span), "the codes of errors are out of order")
            known += codes[at].count
        }
        invariant(known <= total, "more errors are counted by code than there were")
        invariant(codes.count <= Self.codesMax, "too many codes of errors are counted")
    }

    /// The code of an error reply, without the `-`; empty if there is none.
    @_lifetime(copy reply)
    public static func code(of reply: Span<UInt8>) -> Span<UInt8> {
        var at = 1
        while at < min(reply.count, codeBytesMax) {
            if reply[at] == UInt8(ascii: " ") { return reply.extracting(1..<at) }
            at += 1
        }
        return reply.extracting(0..<0)
    }
}

/// The outcome of a command, classified by its reply.
public enum ReplyKind: Equatable {
    case success
    /// Executed with an error, or it is unknown whether it was executed.
    case failure
    /// Not executed.
    case rejection

    /// Error codes of Skein and Redis that mean that the command was not executed.
    private static let rejections: [[UInt8]] = [
        "BUSY", "CLUSTERDOWN", "CROSSSLOT", "DENIED", "LOADING", "MASTERDOWN", "MISCONF", "NOAUTH",
        "NOPERM", "NOREPLICAS", "ONCEDONE", "ONCEEXPIRED", "ONCEMISMATCH", "OOM", "READONLY",
        "TRYAGAIN",
    ].map { Array($0.utf8) }

    init(ofError reply: Span<UInt8>) {
        let code = ErrorCounts.code(of: reply)
        self = .failure
        for rejection in Self.rejections where rejection.count == code.count {
            var at = 0
            while at < code.count, code[at] == rejection[at] { at += 1 }
            if at == code.count { self = .rejection }
        }
    }
}
