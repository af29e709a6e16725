/// Identifies a client connection: an index into the session table, and a generation that
/// distinguishes it from earlier users of the same index.
public struct SessionID: Hashable, Sendable {
    public let index: UInt32
    public let generation: UInt32

    public init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }

    /// Stands for "nobody waits"; never assigned to a connection.
    public static let none = SessionID(index: .max, generation: .max)
}

/// Identifies a connection to a peer. The host chooses it and never reuses it.
public struct LinkID: Hashable, Comparable, Sendable {
    public let raw: UInt64

    public init(_ raw: UInt64) { self.raw = raw }

    public static func < (left: LinkID, right: LinkID) -> Bool { left.raw < right.raw }
}

/// Identifies a request for older WAL records. The host delivers the result with `Engine.logRead`.
public struct LogReadID: Hashable, Sendable {
    public let raw: UInt64

    public init(_ raw: UInt64) { self.raw = raw }
}
