internal import Bytes
internal import Store

/// The keys from `start` up to but excluding `end`, in the order of their bytes.
public struct KeyRange: Equatable, Sendable {
    public let start: [UInt8]
    /// Nil if there is no bound.
    public let end: [UInt8]?

    /// No key is empty.
    public static let all = KeyRange(start: [0], end: nil)

    public init(start: [UInt8], end: [UInt8]?) {
        self.start = start
        self.end = end
    }

    /// From etcd's notation: an empty `rangeEnd` means one key, and a zero byte all keys from there on.
    public init(key: [UInt8], rangeEnd: [UInt8] = []) {
        start = key
        end =
            if rangeEnd.isEmpty {
                key + [0]
            } else { rangeEnd.count == 1 && rangeEnd[0] == 0 ? nil : rangeEnd }
    }

    public func contains(_ key: [UInt8]) -> Bool { !key.precedes(start) && !ends(before: key) }

    /// Whether the key is past the range's end.
    public func ends(before key: [UInt8]) -> Bool { end.map { !key.precedes($0) } ?? false }
}

extension [KeyRange] {
    /// Whether one of these ascending, disjoint ranges has the key.
    func cover(_ key: [UInt8]) -> Bool {
        let at = partitionPoint { !$0.ends(before: key) }
        return at < count && !key.precedes(self[at].start)
    }
}

extension [UInt8] {
    func order(to other: [UInt8]) -> ContentOrder { ContentOrder.compare(span, other.span) }
    func precedes(_ other: [UInt8]) -> Bool { order(to: other) == .before }
}
