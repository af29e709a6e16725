extension SkeinClient {
    /// The string keys that begin with `prefix`, with their values, in the order of their bytes.
    ///
    /// A key that exists the whole time is listed. One that is added or deleted meanwhile may be listed or not. Where
    /// the servers keep no index of names (`ordered-index no`), they search all keys and list them in any order, some
    /// perhaps twice.
    public func list(prefix: String) -> KeyListing { KeyListing(client: self, prefix: prefix) }

    /// One page of such a listing.
    ///
    /// - Parameters:
    ///   - cursor: `"0"` for the first page, then the previous page's.
    ///   - limit: how many keys the server looks at, at most 10000. A page can be empty although others follow.
    ///   - valueBytes: shortens the page until its values take about this many bytes at most, or it has only one key. This
    ///     costs another round trip.
    /// - Throws: `SkeinError`; `unexpectedValue` for a cursor that is not a page's.
    public func listPage(
        prefix: some CommandArgument, cursor: String = "0", limit: Int = 1000,
        valueBytes: Int? = nil
    ) async throws -> KeyPage {
        var page = try await keyPage(prefix: prefix, cursor: cursor, limit: limit)
        if var left = valueBytes {
            let fitting = try await valueLengths(of: page.keys).prefix { length in
                left -= length
                return left >= 0
            }
            if fitting.count < page.keys.count {
                page = try await keyPage(
                    prefix: prefix, cursor: cursor, limit: max(1, fitting.count))
            }
        }
        return KeyPage(pairs: try await pairs(of: page.keys), cursor: page.cursor)
    }

    /// The lengths of the keys' strings, in bytes; 0 for a key that is missing, holds another type, or cannot be read now.
    ///
    /// - Throws: `SkeinError` if no node can be reached.
    public func valueLengths(of keys: [[UInt8]]) async throws -> [Int] {
        try await pipeline(keys.map { Command("STRLEN", $0) }).map {
            Int((try? $0.get().integer) ?? 0)
        }
    }

    /// Like `listPage`, but without the values, and perhaps with keys that hold other types.
    ///
    /// - Throws: like `listPage`.
    public func keyPage(
        prefix: some CommandArgument, cursor: String = "0", limit: Int = 1000
    ) async throws -> (keys: [[UInt8]], cursor: String?) {
        guard let position = ListPosition(cursor) else {
            throw SkeinError.unexpectedValue("\(cursor) is not the cursor of a page")
        }
        let prefix = prefix.argumentBytes
        let keys: [[UInt8]]
        let next: ListPosition?
        switch position {
        case .scan(let scan) where scan != "0":
            (keys, next) = try await scanPage(prefix, scan, limit)
        case .scan:
            do {
                (keys, next) = try await rangePage(prefix, from: prefix, limit)
            } catch SkeinError.refused(let error) where Self.meansNoIndex(error) {
                (keys, next) = try await scanPage(prefix, "0", limit)
            }
        case .behind(let name):
            (keys, next) = try await rangePage(prefix, from: name + [0], limit)
        }
        return (keys, next?.text)
    }

    /// Older servers do not know the command.
    private static func meansNoIndex(_ error: ServerError) -> Bool {
        error.code == "NOINDEX" || error.message.hasPrefix("ERR unknown command")
    }

    private func rangePage(
        _ prefix: [UInt8], from start: [UInt8], _ limit: Int
    ) async throws -> ([[UInt8]], ListPosition?) {
        // The first name behind all that begin with the prefix.
        var end = prefix
        while let last = end.popLast() {
            guard last < 255 else { continue }
            end.append(last + 1)
            break
        }
        let limit = min(limit, 10_000)
        let reply = try await command("SKEIN.RANGE", start, end, "LIMIT", limit)
        guard let keys = reply.array?.compactMap(\.bytes) else {
            throw SkeinError.unexpectedValue("SKEIN.RANGE replied \(reply)")
        }
        return (keys, keys.count < limit ? nil : keys.last.map { .behind($0) })
    }

    private func scanPage(
        _ prefix: [UInt8], _ cursor: String, _ limit: Int
    ) async throws -> ([[UInt8]], ListPosition?) {
        var pattern: [UInt8] = []
        for byte in prefix {
            if "*?[]\\".utf8.contains(byte) { pattern.append(UInt8(ascii: "\\")) }
            pattern.append(byte)
        }
        pattern.append(UInt8(ascii: "*"))
        let reply = try await command(
            "SCAN", cursor, "MATCH", pattern, "COUNT", limit, "TYPE", "string")
        guard let next = reply.array?.first?.string, let found = reply.array?.last?.array else {
            throw SkeinError.unexpectedValue("SCAN replied \(reply)")
        }
        return (found.compactMap(\.bytes), next == "0" ? nil : .scan(next))
    }

    /// The keys that hold strings, with their values.
    private func pairs(of keys: [[UInt8]]) async throws -> [KeyListing.Element] {
        // Keys may belong to different groups, so each is read by itself.
        let values = try await pipeline(keys.map { Command("GET", $0) })
        var pairs: [KeyListing.Element] = []
        for (key, value) in zip(keys, values) {
            switch value {
            // It was deleted, or holds another type.
            case .success(.null): continue
            case .failure(.refused(let error)) where error.code == "WRONGTYPE": continue
            case .success(let reply):
                pairs.append(KeyListing.Element(key: key, value: reply.bytes ?? []))
            case .failure(let error): throw error
            }
        }
        return pairs
    }
}

/// The position at which a listing continues, as encoded in a cursor.
enum ListPosition: Equatable {
    /// A cursor of SCAN; `0` is the beginning of any listing.
    case scan(String)
    /// Behind this key. The cursor is `k` and the key in hexadecimal digits, so that it fits into any text.
    case behind([UInt8])

    init?(_ cursor: String) {
        guard cursor.first == "k" else {
            guard UInt64(cursor) != nil else { return nil }
            self = .scan(cursor)
            return
        }
        let digits = cursor.dropFirst().map(\.hexDigitValue)
        guard digits.count.isMultiple(of: 2) else { return nil }
        var key: [UInt8] = []
        for at in stride(from: 0, to: digits.count, by: 2) {
            guard let high = digits[at], let low = digits[at + 1] else { return nil }
            key.append(UInt8(16 * high + low))
        }
        self = .behind(key)
    }

    var text: String {
        switch self {
        case .scan(let cursor): cursor
        case .behind(let key):
            "k" + key.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        }
    }
}

/// A part of a listing: see `SkeinClient.listPage`.
public struct KeyPage: Sendable, Hashable {
    public var pairs: [KeyListing.Element]
    /// For the next page; nil if this is the last one.
    public var cursor: String?

    /// Whether a text has the form of a cursor.
    public static func isCursor(_ text: String) -> Bool { ListPosition(text) != nil }
}

/// Keys and values that are fetched while they are read: see `SkeinClient.list`.
public struct KeyListing: AsyncSequence, Sendable {
    public struct Element: Sendable, Hashable {
        public var key: [UInt8]
        public var value: [UInt8]

        public init(key: [UInt8], value: [UInt8]) {
            self.key = key
            self.value = value
        }

        /// The key as text, with invalid UTF-8 repaired.
        public var name: String { String(decoding: key, as: UTF8.self) }
        /// The value as text, with invalid UTF-8 repaired.
        public var text: String { String(decoding: value, as: UTF8.self) }
    }

    let client: SkeinClient
    let prefix: String

    public func makeAsyncIterator() -> Iterator { Iterator(client: client, prefix: prefix) }

    public struct Iterator: AsyncIteratorProtocol {
        let client: SkeinClient
        let prefix: String
        private var cursor: String? = "0"
        private var fetched: [Element] = []

        init(client: SkeinClient, prefix: String) {
            self.client = client
            self.prefix = prefix
        }

        /// - Throws: `SkeinError`.
        public mutating func next() async throws -> Element? {
            while fetched.isEmpty {
                guard let cursor else { return nil }
                let page = try await client.listPage(prefix: prefix, cursor: cursor)
                self.cursor = page.cursor
                fetched = page.pairs.reversed()
            }
            return fetched.removeLast()
        }
    }
}
