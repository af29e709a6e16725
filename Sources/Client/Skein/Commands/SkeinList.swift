/// A list, which also serves as a queue. Negative positions count from its end.
///
/// It holds only the key. Each method is one command.
public struct SkeinList<Value: CommandArgument & CommandResult>: Sendable {
    let client: SkeinClient
    let key: [UInt8]

    public enum End: Sendable { case first, last }

    /// Adds elements one after the other, and returns the new length.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func push(_ elements: [Value], at end: End = .last) async throws -> Int {
        guard !elements.isEmpty else { return try await count() }
        return try await client.write(end == .first ? "LPUSH" : "RPUSH", [key] + elements).value()
    }

    /// Removes an element; nil if the list is empty.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func pop(from end: End = .first) async throws -> Value? {
        try await client.write(end == .first ? "LPOP" : "RPOP", [key]).optional()
    }

    /// Waits for an element and removes it; nil after `timeout`. Without one it waits for ever.
    ///
    /// - Throws: `SkeinError`; `unknownOutcome` if the connection closes while it waits, for an element may have been taken then;
    ///   `CancellationError` if the task is cancelled before there is one.
    public func pop(from end: End = .first, waitingUpTo timeout: Duration?) async throws -> Value? {
        try await client.pop(timeout) { Command(end == .first ? "BLPOP" : "BRPOP", key, $0) }?
            .elements(2)[1].value()
    }

    /// Waits for the first element, and moves it to the end of another list; nil after `timeout`. A queue that keeps its jobs
    /// there until they are done loses none.
    ///
    /// - Throws: `SkeinError`; `unknownOutcome` if the connection closes while it waits, for an element may have been taken then;
    ///   `CancellationError` if the task is cancelled before there is one.
    public func move(to other: SkeinList, waitingUpTo timeout: Duration?) async throws -> Value? {
        try await client.pop(timeout) { Command("BLMOVE", key, other.key, "LEFT", "RIGHT", $0) }?
            .value()
    }

    /// The elements from `first` up to and including `last`.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type, `unexpectedValue` if an element is not a `Value`.
    public func elements(from first: Int = 0, through last: Int = -1) async throws -> [Value] {
        try await client.read("LRANGE", [key, first, last]).values()
    }

    /// Replaces an element.
    ///
    /// - Throws: `SkeinError`; `refused` if there is no such list or position.
    public func set(_ element: Value, at position: Int) async throws {
        try await client.write("LSET", [key, position, element])
    }

    /// Removes all occurrences of an element, and returns how many there were.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    @discardableResult
    public func remove(_ element: Value) async throws -> Int {
        try await client.write("LREM", [key, 0, element]).value()
    }

    /// Keeps only the elements from `first` up to and including `last`.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func trim(from first: Int, through last: Int) async throws {
        try await client.write("LTRIM", [key, first, last])
    }

    /// The number of elements.
    ///
    /// - Throws: `SkeinError`; `refused` if the key holds another type.
    public func count() async throws -> Int {
        try await client.read("LLEN", [key]).value()
    }
}

extension SkeinClient {
    /// The list at a key, with elements of a type such as `String`, `[UInt8]` or `Int`. Nothing is sent yet.
    public func list<Value>(_ key: some CommandArgument, of type: Value.Type = String.self)
        -> SkeinList<Value>
    {
        SkeinList(client: self, key: key.argumentBytes)
    }
}

extension SkeinClient {
    /// Sends a blocking command until it has a reply other than null, or the time is over.
    ///
    /// - Parameter make: gets the seconds to block for. It is one at most, because a cancelled task waits for that long.
    func pop(_ timeout: Duration?, changesKeys: Bool = true, _ make: (Double) -> Command)
        async throws -> Reply?
    {
        let deadline = timeout.map { ContinuousClock.now + $0 }
        repeat {
            try Task.checkCancellation()
            let reply = try await executeBlocking(changesKeys: changesKeys) {
                let time = min(
                    .seconds(1), max(.milliseconds(1), deadline.map { $0 - .now } ?? .seconds(1)))
                return (make(Double(time.milliseconds) / 1000), time)
            }
            if reply != .null { return reply }
        } while deadline.map({ .now < $0 }) ?? true
        return nil
    }
}
