/// A set whose members are ordered by their scores. It also holds places, by their coordinates.
///
/// It holds only the key. Each method is one command.
public struct SkeinSortedSet<Value: CommandArgument & CommandResult>: Sendable {
    let client: SkeinClient
    let key: [UInt8]

    public typealias Entry = (member: Value, score: Double)

    /// Adds members or changes their scores, and returns how many are new.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func insert(_ entries: [Entry]) async throws -> Int {
        entries.isEmpty
            ? 0
            : try await client.write(
                "ZADD", [key] + entries.flatMap { [$0.score, $0.member] as [any CommandArgument] }
            ).value()
    }

    /// Adds to a member's score, and returns the sum.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func increment(_ member: Value, by amount: Double) async throws -> Double {
        try await client.write("ZINCRBY", [key, amount, member]).value()
    }

    /// Removes members, and returns how many there were.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func remove(_ members: [Value]) async throws -> Int {
        members.isEmpty ? 0 : try await client.write("ZREM", [key] + members).value()
    }

    /// A member's score; nil if it is not in the set.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func score(of member: Value) async throws -> Double? {
        try await client.read("ZSCORE", [key, member]).optional()
    }

    /// How many members come before this one; nil if it is not in the set.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func rank(of member: Value) async throws -> Int? {
        try await client.read("ZRANK", [key, member]).optional()
    }

    /// The entries from rank `first` up to and including `last`. Negative ranks count from the end.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func entries(from first: Int = 0, through last: Int = -1, reversed: Bool = false)
        async throws -> [Entry]
    {
        try await Self.entries(
            client.read("ZRANGE", [key, first, last, "WITHSCORES"] + (reversed ? ["REV"] : [])))
    }

    /// The first `limit` entries within a range of scores.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func entries(scores: ClosedRange<Double>, limit: Int = .max) async throws -> [Entry] {
        try await Self.entries(
            client.read(
                "ZRANGE",
                [
                    key, scores.lowerBound, scores.upperBound, "BYSCORE", "LIMIT", 0, limit,
                    "WITHSCORES",
                ]))
    }

    /// Removes the entry with the lowest score, or the highest; nil if the set is empty.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func pop(highest: Bool = false) async throws -> Entry? {
        let parts = try await client.write(highest ? "ZPOPMAX" : "ZPOPMIN", [key]).array ?? []
        return parts.count < 2 ? nil : (try parts[0].value(), try parts[1].value())
    }

    /// Waits for an entry and removes it; nil after `timeout`. Without one it waits for ever.
    ///
    /// - Throws: `SkeinError`; `unknownOutcome` if the connection closes while it waits, for an element may have been taken then;
    ///   `CancellationError` if the task is cancelled before there is one.
    public func pop(highest: Bool = false, waitingUpTo timeout: Duration?) async throws -> Entry? {
        let reply = try await client.pop(timeout) {
            Command(highest ? "BZPOPMAX" : "BZPOPMIN", key, $0)
        }
        return try (reply?.elements(3)).map { (try $0[1].value(), try $0[2].value()) }
    }

    /// Adds a place, or moves it. Coordinates are in degrees.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, or the coordinates are out of range.
    public func insert(place: Value, latitude: Double, longitude: Double) async throws {
        try await client.write("GEOADD", [key, longitude, latitude, place])
    }

    /// The places within some meters of a point, nearest first.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func places(within meters: Double, ofLatitude latitude: Double, longitude: Double)
        async throws -> [Value]
    {
        try await client.read(
            "GEOSEARCH", [key, "FROMLONLAT", longitude, latitude, "BYRADIUS", meters, "m", "ASC"]
        ).values()
    }

    /// The number of members.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func count() async throws -> Int {
        try await client.read("ZCARD", [key]).value()
    }

    private static func entries(_ reply: Reply) throws -> [Entry] {
        try (reply.array ?? []).map { try $0.elements(2) }.map {
            (try $0[0].value(), try $0[1].value())
        }
    }
}

extension SkeinClient {
    /// The sorted set at a key, with elements of a type such as `String`, `[UInt8]` or `Int`. Nothing is sent yet.
    public func sortedSet<Value>(_ key: some CommandArgument, of type: Value.Type = String.self)
        -> SkeinSortedSet<Value>
    {
        SkeinSortedSet(client: self, key: key.argumentBytes)
    }
}
