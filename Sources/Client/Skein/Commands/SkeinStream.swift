/// An append-only log of entries, with consumer groups.
///
/// It holds only the key. Each method is one command.
public struct SkeinStream<Value: CommandArgument & CommandResult>: Sendable {
    let client: SkeinClient
    let key: [UInt8]

    public typealias Entry = (id: String, fields: NamedValues<Value>)

    /// Appends an entry, and returns its id.
    ///
    /// - Parameter length: about how many entries are kept; all for nil.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, or there are no fields.
    @discardableResult
    public func append(_ fields: NamedValues<Value>, keeping length: Int? = nil) async throws
        -> String
    {
        let limit: [any CommandArgument] = length.map { ["MAXLEN", "~", $0] } ?? []
        let words = fields.flatMap { [$0.nameBytes, $0.value] as [any CommandArgument] }
        return try await client.write("XADD", [key] + limit + ["*"] + words).value()
    }

    /// The first `limit` entries behind an id, or from the beginning.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func entries(after id: String? = nil, limit: Int = 1000) async throws -> [Entry] {
        try await Self.entries(
            client.read("XRANGE", [key, id.map { "(" + $0 } ?? "-", "+", "COUNT", limit]))
    }

    /// Waits for entries behind an id; none after `timeout`. Without one it waits for ever.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    ///   `CancellationError`.
    public func entries(after id: String, limit: Int = 1000, waitingUpTo timeout: Duration?)
        async throws -> [Entry]
    {
        let reply = try await client.pop(timeout, changesKeys: false) {
            Command(
                "XREAD", "COUNT", limit, "BLOCK", Int(($0 * 1000).rounded()), "STREAMS", key, id)
        }
        return try Self.entries(reply?.fields.first?.value)
    }

    /// Creates a consumer group that gets the entries behind `id`; `$` stands for the last one. Returns false if it exists.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func createGroup(_ group: String, after id: String = "$") async throws -> Bool {
        do {
            try await client.write("XGROUP", ["CREATE", key, group, id, "MKSTREAM"])
        } catch SkeinError.refused(let error) where error.code == "BUSYGROUP" { return false }
        return true
    }

    /// Waits for entries that no consumer of the group has got; none after `timeout`. They stay pending until `acknowledge`.
    ///
    /// - Throws: `SkeinError`; `refused` if there is no such group; `unknownOutcome` if the connection closes while it waits, after
    ///   which `claim` finds the entries; `CancellationError`.
    public func read(
        as consumer: String, of group: String, limit: Int = 10, waitingUpTo timeout: Duration?
    ) async throws -> [Entry] {
        let reply = try await client.pop(timeout) {
            Command(
                "XREADGROUP", "GROUP", group, consumer, "COUNT", limit, "BLOCK",
                Int(($0 * 1000).rounded()), "STREAMS", key, ">")
        }
        return try Self.entries(reply?.fields.first?.value)
    }

    /// Takes over entries that have been pending for `idle` or longer.
    ///
    /// - Throws: `SkeinError`; `refused` if there is no such group.
    public func claim(
        as consumer: String, of group: String, pendingFor idle: Duration, limit: Int = 10
    ) async throws -> [Entry] {
        try await Self.entries(
            client.write(
                "XAUTOCLAIM", [key, group, consumer, idle.milliseconds, "0", "COUNT", limit]
            ).elements(2)[1])
    }

    /// Marks entries as done, and returns how many were pending.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func acknowledge(_ ids: [String], in group: String) async throws -> Int {
        ids.isEmpty ? 0 : try await client.write("XACK", [key, group] + ids).value()
    }

    /// Removes entries, and returns how many there were.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func remove(_ ids: [String]) async throws -> Int {
        ids.isEmpty ? 0 : try await client.write("XDEL", [key] + ids).value()
    }

    /// The number of entries.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func count() async throws -> Int {
        try await client.read("XLEN", [key]).value()
    }

    private static func entries(_ reply: Reply?) throws -> [Entry] {
        try (reply?.array ?? []).map { try $0.elements(2) }.map {
            (try $0[0].value(), try $0[1].namedValues())
        }
    }
}

extension SkeinClient {
    /// The stream at a key, with elements of a type such as `String`, `[UInt8]` or `Int`. Nothing is sent yet.
    public func stream<Value>(_ key: some CommandArgument, of type: Value.Type = String.self)
        -> SkeinStream<Value>
    {
        SkeinStream(client: self, key: key.argumentBytes)
    }
}
