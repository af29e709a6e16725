/// A hash: values by field.
///
/// It holds only the key. Each method is one command.
public struct SkeinHash<Value: CommandArgument & CommandResult>: Sendable {
    let client: SkeinClient
    let key: [UInt8]

    /// The value of a field; nil if there is none.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func get(_ field: String) async throws -> Value? {
        try await client.read("HGET", [key, field]).optional()
    }

    /// The values of several fields; nil for those that are missing.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func get(_ fields: [String]) async throws -> [Value?] {
        fields.isEmpty
            ? []
            : try await client.read("HMGET", [key] + fields).elements(fields.count).map {
                try $0.optional()
            }
    }

    /// All fields with their values.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func all() async throws -> NamedValues<Value> {
        try await client.read("HGETALL", [key]).namedValues()
    }

    /// Stores values, and returns how many of the fields are new.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func set(_ values: NamedValues<Value>) async throws -> Int {
        values.isEmpty
            ? 0
            : try await client.write(
                "HSET",
                [key] + values.flatMap { [$0.nameBytes, $0.value] as [any CommandArgument] }
            ).value()
    }

    /// Stores a value unless the field exists, and returns whether it did.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func setIfAbsent(_ field: String, to value: Value) async throws -> Bool {
        try await client.write("HSETNX", [key, field, value]).integer == 1
    }

    /// Adds to an integer, and returns the sum.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, or the value is not an integer.
    @discardableResult
    public func increment(_ field: String, by amount: Int = 1) async throws -> Int {
        try await client.write("HINCRBY", [key, field, amount]).value()
    }

    /// Lets a field expire. Returns false if there is no such field.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func setExpiry(of field: String, to time: Duration) async throws -> Bool {
        try await client.write("HPEXPIRE", [key, time.milliseconds, "FIELDS", 1, field]).array?
            .first?.integer ?? 0 > 0
    }

    /// Removes fields, and returns how many there were.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func remove(_ fields: [String]) async throws -> Int {
        fields.isEmpty ? 0 : try await client.write("HDEL", [key] + fields).value()
    }

    /// The number of fields.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func count() async throws -> Int {
        try await client.read("HLEN", [key]).value()
    }
}

extension SkeinClient {
    /// The hash at a key, with elements of a type such as `String`, `[UInt8]` or `Int`. Nothing is sent yet.
    public func hash<Value>(_ key: some CommandArgument, of type: Value.Type = String.self)
        -> SkeinHash<Value>
    {
        SkeinHash(client: self, key: key.argumentBytes)
    }
}
