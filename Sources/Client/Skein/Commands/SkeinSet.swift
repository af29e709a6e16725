/// A set of members.
///
/// It holds only the key. Each method is one command.
public struct SkeinSet<Value: CommandArgument & CommandResult>: Sendable {
    let client: SkeinClient
    let key: [UInt8]

    /// Adds members, and returns how many are new.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func insert(_ members: [Value]) async throws -> Int {
        members.isEmpty ? 0 : try await client.write("SADD", [key] + members).value()
    }

    /// Removes members, and returns how many there were.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func remove(_ members: [Value]) async throws -> Int {
        members.isEmpty ? 0 : try await client.write("SREM", [key] + members).value()
    }

    /// Whether the set has a member.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func contains(_ member: Value) async throws -> Bool {
        try await client.read("SISMEMBER", [key, member]).integer == 1
    }

    /// All members, in any order.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func all() async throws -> [Value] {
        try await client.read("SMEMBERS", [key]).values()
    }

    /// Removes a random member; nil if the set is empty.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func pop() async throws -> Value? {
        try await client.write("SPOP", [key]).optional()
    }

    /// The members that all of the other sets have, too.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func intersection(_ others: SkeinSet...) async throws -> [Value] {
        try await client.read("SINTER", [key] + others.map(\.key)).values()
    }

    /// The members of this set and of the others.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func union(_ others: SkeinSet...) async throws -> [Value] {
        try await client.read("SUNION", [key] + others.map(\.key)).values()
    }

    /// The members that none of the other sets has.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func subtracting(_ others: SkeinSet...) async throws -> [Value] {
        try await client.read("SDIFF", [key] + others.map(\.key)).values()
    }

    /// The number of members.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func count() async throws -> Int {
        try await client.read("SCARD", [key]).value()
    }
}

extension SkeinClient {
    /// The set at a key, with elements of a type such as `String`, `[UInt8]` or `Int`. Nothing is sent yet.
    public func members<Value>(_ key: some CommandArgument, of type: Value.Type = String.self)
        -> SkeinSet<Value>
    {
        SkeinSet(client: self, key: key.argumentBytes)
    }
}
