internal import Bytes
public import RESP
public import Slots

/// A pattern of BY or GET: the first `*` stands for the element, `->` separates a hash's field from
/// the key, and `#` is the element itself.
public struct SortPattern {
    private let text: [UInt8]
    /// The position of the first `*`; nil if there is none.
    public let star: Int?
    /// The position of `->`, if a field follows it.
    private let arrow: Int?

    public init(_ text: Span<UInt8>) {
        let text = text.copied
        self.text = text
        // Redis reads a C string, which a zero byte ends.
        let end = text.firstIndex(of: 0) ?? text.count
        let star = text[..<end].firstIndex(of: UInt8(ascii: "*"))
        self.star = star
        guard let star else {
            arrow = nil
            return
        }
        let first = (star + 1..<max(star + 1, end - 1)).first {
            text[$0] == UInt8(ascii: "-") && text[$0 + 1] == UInt8(ascii: ">")
        }
        arrow = first.flatMap { $0 + 2 < end ? $0 : nil }
    }

    public var isElement: Bool {
        text.first == UInt8(ascii: "#") && (text.count == 1 || text[1] == 0)
    }

    /// The hash's field; nil if the pattern names a string.
    public var field: [UInt8]? { arrow.map { Array(text[($0 + 2)...]) } }

    /// The name of the key for an element; nil if the pattern has no star.
    public func key(for element: Span<UInt8>) -> [UInt8]? {
        guard let star else { return nil }
        return text[..<star] + element.copied + text[(star + 1)..<(arrow ?? text.count)]
    }

    /// The slot of all its keys; nil if that depends on the element.
    public var slot: HashSlot? {
        guard let star, let open = text[..<star].firstIndex(of: UInt8(ascii: "{")),
            let close = text[open..<star].firstIndex(of: UInt8(ascii: "}")), close > open + 1
        else { return nil }
        return HashSlot.of(key: text.span.extracting(0..<close + 1))
    }
}

extension CommandSpec {
    /// The positions of the patterns of a SORT or SORT_RO; none for any other command.
    public func sortPatterns(of request: Request) -> (by: [Int], get: [Int]) {
        var found: (by: [Int], get: [Int]) = ([], [])
        guard keys.second?.search == .derived else { return found }
        var at = 2
        while at + 1 < request.count {
            let (isBy, isGet) = (request.matches(at, "by"), request.matches(at, "get"))
            if isBy { found.by.append(at + 1) }
            if isGet { found.get.append(at + 1) }
            at += isBy || isGet || request.matches(at, "store") ? 2 : 1
        }
        return found
    }

    /// Whether the command is a SORT with a pattern that may name a key outside the slots for which `isOwn` holds.
    public func sortsByForeignKeys(_ request: Request, isOwn: (HashSlot) -> Bool) -> Bool {
        guard keys.second?.search == .derived else { return false }
        let (by, get) = sortPatterns(of: request)
        for position in by + get {
            let pattern = SortPattern(request[position])
            if pattern.star != nil, pattern.slot.map(isOwn) != true { return true }
        }
        return false
    }
}
