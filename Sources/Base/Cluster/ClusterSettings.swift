internal import Bytes

/// What must be equal on all nodes: the cluster-wide directives that were ever set, and the ACL users. Values are opaque here.
public struct ClusterSettings: Equatable, Sendable {
    /// Sets some values, provided that the settings are still at the version from which they were computed.
    public struct Change: Equatable, Sendable {
        public let base: UInt64
        /// Random; by this the proposer recognizes that its change was the one that took effect.
        public let token: UInt64
        public let values: [String: [UInt8]]

        public init(base: UInt64, token: UInt64, values: [String: [UInt8]]) {
            self.base = base
            self.token = token
            self.values = values
        }

        func encode(into buffer: inout ByteBuffer) {
            buffer.append(varint: base)
            buffer.append(littleEndian: token)
            ClusterSettings.encode(values, into: &buffer)
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            base = try reader.readVarint()
            token = try reader.read()
            values = try ClusterSettings.values(from: &reader)
        }
    }

    /// Names and values together. They share the map's 60,000 bytes with the groups, and must not keep those from splitting.
    public static let bytesMax = 32_000
    /// How many of the latest changes can be recognized by their tokens.
    public static let tokensMax = 32

    /// The number of changes so far.
    public private(set) var version: UInt64 = 0
    /// The tokens of the latest changes, oldest first.
    public private(set) var tokens: [UInt64] = []
    public private(set) var values: [String: [UInt8]]

    public init(_ values: [String: [UInt8]] = [:]) { self.values = values }

    /// Nil if the change is outdated, or the result would exceed `bytesMax`.
    public func applying(_ change: Change) -> ClusterSettings? {
        var next = self
        next.version += 1
        next.tokens = tokens.suffix(Self.tokensMax - 1) + [change.token]
        next.values.merge(change.values) { $1 }
        return change.base == version && next.fits ? next : nil
    }

    /// The directive that suspends eviction. A restore or a recovery sets it, because it puts the keys of all nodes on one.
    public static let evictionHoldKey = "eviction-hold"

    public var holdsEviction: Bool { values[Self.evictionHoldKey] == Array("yes".utf8) }

    /// These settings, with eviction suspended.
    public var holdingEviction: ClusterSettings {
        var next = self
        next.values[Self.evictionHoldKey] = Array("yes".utf8)
        return next
    }

    public var fits: Bool {
        // Settings that were full must still take the hold.
        values.lazy.filter { $0.key != Self.evictionHoldKey }.reduce(0) {
            $0 + $1.key.utf8.count + $1.value.count
        } <= Self.bytesMax
    }

    //   varint version | varint tokens, each u64 | varint values, each: name | value
    func encode(into buffer: inout ByteBuffer) {
        buffer.append(varint: version)
        buffer.append(varint: UInt64(tokens.count))
        for token in tokens { buffer.append(littleEndian: token) }
        Self.encode(values, into: &buffer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        version = try reader.readVarint()
        let count = try reader.readCount()
        guard count <= Self.tokensMax else { throw .invalid("tokens of the settings") }
        for _ in 0..<count { tokens.append(try reader.read()) }
        values = try Self.values(from: &reader)
    }

    private static func encode(_ values: [String: [UInt8]], into buffer: inout ByteBuffer) {
        buffer.append(varint: UInt64(values.count))
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            buffer.append(lengthPrefixed: Array(name.utf8).span)
            buffer.append(lengthPrefixed: value.span)
        }
    }

    private static func values(from reader: inout ByteReader) throws(DecodeError) -> [String:
        [UInt8]]
    {
        var values: [String: [UInt8]] = [:]
        var previous = ""
        for _ in 0..<(try reader.readCount()) {
            let name = try ClusterMap.readText(&reader)
            guard name > previous else { throw .invalid("order of the settings") }
            values[name] = try reader.readLengthPrefixed().copied
            previous = name
        }
        return values
    }
}
