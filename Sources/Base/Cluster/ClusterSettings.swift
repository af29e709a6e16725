internal import Bytes

/// The values that must be equal on all nodes: the cluster-wide directives that were ever set, and the ACL users. Values are opaque here.
public struct ClusterSettings: Equatable, Sendable {
    /// Sets some values, provided that the settings are still at the version from which they were computed.
    public struct Change: Equatable, Sendable {
        public let base: UInt64
        /// Random; by this the proposer recognizes that its change was the one that took effect.
        public let token: UInt64
        public let values: [String: [UInt8]]
        public let usersEdit: UsersEdit?

        public init(
            base: UInt64, token: UInt64, values: [String: [UInt8]], usersEdit: UsersEdit? = nil
        ) {
            self.base = base
            self.token = token
            self.values = values
            self.usersEdit = usersEdit
        }

        func encode(into buffer: inout ByteBuffer) {
            buffer.append(varint: base)
            buffer.append(littleEndian: token)
            ClusterSettings.encode(values, into: &buffer)
            usersEdit?.encode(into: &buffer)
        }

        init(from reader: inout ByteReader, editsUsers: Bool) throws(DecodeError) {
            base = try reader.readVarint()
            token = try reader.read()
            values = try ClusterSettings.values(from: &reader)
            usersEdit = editsUsers ? try UsersEdit(from: &reader) : nil
        }
    }

    /// The limit on names and values together. They share the map's 60,000 bytes with the groups, and must not keep those from
    /// splitting. From `largeUsersSince` on, the users have their own limit instead.
    public static let bytesMax = 32_000
    /// How many of the latest changes can be recognized by their tokens.
    public static let tokensMax = 32

    /// The number of changes so far.
    public private(set) var version: UInt64 = 0
    /// The tokens of the latest changes, oldest first.
    public private(set) var tokens: [UInt64] = []
    public private(set) var values: [String: [UInt8]]

    public init(_ values: [String: [UInt8]] = [:]) { self.values = values }

    /// Nil if the change is outdated, or the result would exceed a limit.
    public func applying(_ change: Change, clusterVersion: UInt32) -> ClusterSettings? {
        guard change.base == version else { return nil }
        var next = self
        next.version += 1
        next.tokens = tokens.suffix(Self.tokensMax - 1) + [change.token]
        next.values.merge(change.values) { $1 }
        next.values[Self.usersDraftKey] = nil
        if let edit = change.usersEdit {
            guard clusterVersion >= Self.largeUsersSince, let (name, value) = edit.result(in: self)
            else { return nil }
            next.values[name] = value
        }
        return next.fits(clusterVersion: clusterVersion) ? next : nil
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

    /// Whether the settings are within `bytesMax`, including the users. One log entry can then hold the whole map.
    public var isSmall: Bool { byteCount(without: []) <= Self.bytesMax }

    func fits(clusterVersion: UInt32) -> Bool {
        guard clusterVersion >= Self.largeUsersSince else { return isSmall }
        return byteCount(without: Self.usersKeys) <= Self.bytesMax
            && Self.usersKeys.allSatisfy { values[$0]?.count ?? 0 <= Self.usersBytesMax }
    }

    private func byteCount(without names: [String]) -> Int {
        // Settings that were full must still take the hold.
        values.lazy.filter { $0.key != Self.evictionHoldKey && !names.contains($0.key) }.reduce(0) {
            $0 + $1.key.utf8.count + $1.value.count
        }
    }

    /// These settings for the entry that founds a cluster, which must fit a frame. Users that do not fit are replaced by
    /// `pendingUsers`, and must follow in changes.
    public var deferringLargeUsers: ClusterSettings {
        var next = self
        next.values[Self.usersDraftKey] = nil
        if !next.isSmall, values[Self.usersKey] != nil {
            next.values[Self.usersKey] = Self.pendingUsers
        }
        return next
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

    static func encode(_ values: [String: [UInt8]], into buffer: inout ByteBuffer) {
        buffer.append(varint: UInt64(values.count))
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            buffer.append(lengthPrefixed: Array(name.utf8).span)
            buffer.append(lengthPrefixed: value.span)
        }
    }

    static func values(from reader: inout ByteReader) throws(DecodeError) -> [String: [UInt8]] {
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
