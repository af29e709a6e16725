/// A change of a watched key.
public struct Change: Sendable, Hashable {
    /// The name of the keyspace event, such as `set`, `del`, `hset` or `expired`. Two events have no key: `flush`, and `gap`,
    /// which says that changes were lost. Read the keys again after either.
    public var event: String
    public var key: [UInt8]?
    /// The key's new value, if that is a string of up to 1 KB.
    public var value: [UInt8]?
    /// It grows with each change of a key.
    public var revision: Int64
    /// The hash slots of the key's group, or those that an event without a key concerns.
    public var slots: ClosedRange<Int>
    /// Resumes a watch right behind this change, through any node.
    public var cursor: String

    /// The key as text, with invalid UTF-8 repaired.
    public var name: String? { key.map { String(decoding: $0, as: UTF8.self) } }
    /// The value as text, with invalid UTF-8 repaired.
    public var text: String? { value.map { String(decoding: $0, as: UTF8.self) } }
}

extension SkeinClient {
    /// Watches the keys that begin with `prefix`. The sequence has every change that is acknowledged after this returns, once,
    /// and those of a key in order, also across failovers and splits.
    ///
    /// Changes are fetched while they are read. A reader that falls behind by more than `watch-history-time` or
    /// `watch-history-size` gets a `gap`.
    ///
    /// - Parameter cursor: that of the last change that an earlier watch has handled.
    /// - Throws: `SkeinError`; `refused` for an invalid cursor, or a prefix of more than 1 KB.
    public func watch(prefix: some CommandArgument, after cursor: String? = nil) async throws
        -> ChangeStream
    {
        let first = try await changes(prefix: prefix, after: cursor)
        return ChangeStream(client: self, prefix: prefix.argumentBytes, first: first)
    }

    /// One step of a watch: up to 1000 changes, and the cursor behind them. Without a cursor it begins a watch.
    ///
    /// - Parameter time: how long to wait if there are no changes; at most a minute.
    /// - Throws: like `watch`.
    public func changes(
        prefix: some CommandArgument, after cursor: String?, waitingUpTo time: Duration = .zero
    )
        async throws -> (changes: [Change], cursor: String)
    {
        var words: [any CommandArgument] = [prefix, "COUNT", 1000]
        if let cursor { words += ["AFTER", cursor] as [any CommandArgument] }
        if time >= .milliseconds(1) {
            words += ["BLOCK", time.milliseconds] as [any CommandArgument]
        }
        let page = try await executeBlocking(changesKeys: false) {
            (Command("SKEIN.CHANGES", words), time)
        }.elements(2)
        let changes = try page[1].elements(0).map { try $0.elements(7) }.map { parts in
            let (first, last): (Int, Int) = (try parts[5].value(), try parts[6].value())
            return Change(
                event: try parts[0].value(), key: parts[1].bytes, value: parts[2].bytes,
                revision: parts[3].integer ?? 0, slots: first...max(first, last),
                cursor: try parts[4].value())
        }
        return (changes, try page[0].value())
    }
}

/// See `SkeinClient.watch`. It ends when its task is cancelled.
public struct ChangeStream: AsyncSequence, Sendable {
    let client: SkeinClient
    let prefix: [UInt8]
    let first: (changes: [Change], cursor: String)

    public func makeAsyncIterator() -> Iterator {
        Iterator(stream: self, fetched: first.changes[...], cursor: first.cursor)
    }

    public struct Iterator: AsyncIteratorProtocol {
        let stream: ChangeStream
        var fetched: ArraySlice<Change>
        var cursor: String

        /// - Throws: `SkeinError.notExecuted` if some group is unavailable for the client's `timeout`. Nothing is lost by that:
        ///   call it again, or resume at the last change's cursor. `refused` if the user has lost the permission; `closed`.
        public mutating func next() async throws -> Change? {
            while fetched.isEmpty {
                guard !Task.isCancelled else { return nil }
                do {
                    let page = try await stream.client.changes(
                        prefix: stream.prefix, after: cursor, waitingUpTo: .seconds(2))
                    fetched = page.changes[...]
                    cursor = page.cursor
                } catch  where Task.isCancelled { return nil }
            }
            return fetched.removeFirst()
        }
    }
}
