import Glibc
internal import RDB
import RESP
internal import ToolSupport

/// Compares the keys of a live source with those of the cluster.
///
/// The source continues changing, so a key that differs is only a suspect. Suspects are compared again when more of the stream is
/// applied, and for the last time while the source's writes are paused. So that pause depends on the number of hot keys, and
/// not on the size of the data.
///
/// A key counts as missing only if the source has replied so, about that key in that database. Any other reply, or none, throws.
final class Comparison {
    /// What one side has for a key.
    private struct Copy {
        /// Nil if the key is missing.
        let payload: [UInt8]?
        /// In milliseconds since 1970; negative for none.
        let expiry: Int64
    }

    private static let pageKeys = 250

    private let source: Source
    private let target: ImportTarget
    var suspects: Set<KeyName> = []
    private(set) var comparedCount = 0
    /// The keys of types that Skein does not have.
    private(set) var unsupported: Set<KeyName> = []

    /// Whether JSON documents count as equal if they are alike: see `DocumentEquivalence`. An export needs that, since it cannot
    /// make RedisJSON hold the same bytes.
    private let acceptsLikeness: Bool
    /// The documents that were only alike.
    private(set) var alike: Set<KeyName> = []
    /// The source's streams. Their idempotent producers are not compared.
    private(set) var streams: Set<KeyName> = []

    init(_ source: Source, _ target: ImportTarget, acceptsLikeness: Bool = false) {
        self.acceptsLikeness = acceptsLikeness
        self.source = source
        self.target = target
    }

    /// Throws if the source's user may not send what a comparison needs, so that this is known before anything is copied.
    func checkPermissions() throws {
        let commands =
            [words("SELECT", "0"), words("SCAN", "0", "COUNT", "1")]
            + ["DUMP", "EXISTS", source.knowsExpiryTimes ? "PEXPIRETIME" : "PTTL"].map {
                words($0) + [ImportState.key]
            } + (source.hasFunctions ? [words("FUNCTION", "LIST")] : [])
        for primary in source.primaries {
            let refused = zip(try primary.connection.call(all: commands), commands).filter {
                $0.0.errorText?.hasPrefix("NOPERM") == true
            }.map { "+" + String(decoding: $0.1[0], as: UTF8.self).lowercased() }
                .map { $0 == "+function" ? "+function|list" : $0 }
            guard refused.isEmpty else {
                throw ImportTarget.Refusal(
                    description:
                        "to compare both sides, the source's user needs ~* \(refused.joined(separator: " "))"
                )
            }
        }
    }

    /// Compares every key of either side.
    ///
    /// - Parameter meanwhile: called after each page, to apply the stream.
    func scan(meanwhile: () throws -> Void) throws {
        for database in 0..<16 {
            // A source may have fewer databases, and refuse SELECT.
            for primary in source.primaries
            where try primary.connection.info("keyspace")["db\(database)"] != nil {
                try forEachPage(in: database, from: { try primary.read([$0], in: database)[0] }) {
                    suspects.formUnion(try differing($0, in: database).keys)
                    comparedCount += $0.count
                    try meanwhile()
                }
            }
            try forEachPage(in: database, from: { try target.perform([$0], in: database)[0] }) {
                names in
                let found = try ask(names, in: database) { [words("EXISTS") + [$0]] }
                suspects.formUnion(
                    zip(names, found).filter { $1 != [.integer(1)] }.map {
                        KeyName(database: database, name: $0.0)
                    })
                try meanwhile()
            }
        }
    }

    private func forEachPage(
        in database: Int, from call: (Words) throws -> ParsedReply,
        _ body: ([[UInt8]]) throws -> Void
    ) throws {
        var cursor = Array("0".utf8)
        repeat {
            let page = try call(words("SCAN") + [cursor] + words("COUNT", "\(Self.pageKeys)"))
            guard page.elements.count == 2, let next = page.elements[0].bytes else {
                throw ImportTarget.Refusal(description: "the source refuses SCAN: \(page.summary)")
            }
            cursor = next
            try body(
                page.elements[1].elements.compactMap(\.bytes).filter {
                    database > 0 || $0 != ImportState.key
                })
        } while cursor != Array("0".utf8)
    }

    /// Compares the suspects again, and keeps those that still differ.
    ///
    /// - Parameter repairs: copy these from the source. Only right while it is paused and its stream is applied.
    func recheck(repairs: Bool = false, meanwhile: () throws -> Void = {}) throws {
        for (database, keys) in Dictionary(grouping: exchange(&suspects, with: []), by: \.database)
        {
            for first in stride(from: 0, to: keys.count, by: Self.pageKeys) {
                try meanwhile()
                let found = try differing(
                    keys[first...].prefix(Self.pageKeys).map(\.name), in: database)
                suspects.formUnion(found.keys)
                guard repairs, !found.isEmpty else { continue }
                try repair(found, in: database)
            }
        }
    }

    private func repair(_ originals: [KeyName: Copy], in database: Int) throws {
        var commands: [Words] = []
        for (key, copy) in originals {
            guard let payload = copy.payload else {
                commands.append(words("DEL") + [key.name])
                continue
            }
            let value = try DumpedValue(payload: payload.span)
            if value.logicalBytes > Loader.wholeBytesMax {
                try Loader.build(
                    value, at: key, expiry: copy.expiry < 0 ? nil : copy.expiry, in: target)
            } else {
                commands.append(
                    words("RESTORE") + [key.name] + words("\(max(0, copy.expiry))") + [payload]
                        + words("REPLACE", "ABSTTL"))
            }
        }
        try target.perform(commands, in: database)
    }

    /// The keys that differ, with what the source has.
    private func differing(_ names: [[UInt8]], in database: Int) throws -> [KeyName: Copy] {
        let expiry = words(source.knowsExpiryTimes ? "PEXPIRETIME" : "PTTL")
        let theirs = try ask(names, in: database) { [words("DUMP") + [$0], expiry + [$0]] }
        let time = now(CLOCK_REALTIME)
        // A node that dumped a value would need memory for a second copy of it.
        let ours = try target.perform(
            names.flatMap { [words("SKEIN.DIGEST") + [$0] + words("\(time)"), expiry + [$0]] },
            in: database)
        var found: [KeyName: Copy] = [:]
        var documents: [[UInt8]] = []
        for (at, name) in names.enumerated() {
            let key = KeyName(database: database, name: name)
            let original = try copy(of: name, from: theirs[at], at: time)
            let value: DumpedValue?
            do { value = try original.payload.map { try DumpedValue(payload: $0.span) } } catch {
                unsupported.insert(key)
                continue
            }
            unsupported.remove(key)
            if value?.typeName == "stream" { streams.insert(key) }
            let wanted = digest(value?.digest(at: time), expiry: original.expiry, at: time)
            let held = digest(
                ours[2 * at].number.map { UInt64(bitPattern: $0) },
                expiry: absolute(ours[2 * at + 1].number ?? -1, at: time), at: time)
            guard wanted != held else { continue }
            found[key] = original
            if acceptsLikeness, wanted.last == held.last, value?.typeName == "ReJSON-RL" {
                documents.append(name)
            }
        }
        guard !documents.isEmpty else { return found }
        let texts = try ask(documents, in: database) { [words("JSON.GET") + [$0]] }
        let ownTexts = try target.perform(documents.map { words("JSON.GET") + [$0] }, in: database)
        for (at, name) in documents.enumerated()
        where DocumentEquivalence.areAlike(texts[at].first?.bytes ?? [], ownTexts[at].bytes ?? []) {
            alike.insert(KeyName(database: database, name: name))
            found[KeyName(database: database, name: name)] = nil
        }
        return found
    }

    /// - Parameter replies: to DUMP, and to PEXPIRETIME or PTTL.
    private func copy(of name: [UInt8], from replies: [ParsedReply], at time: Int64) throws -> Copy
    {
        switch (replies[0], replies[1]) {
        // The key may expire between the two commands, even while writes are paused.
        case (.null, .integer), (.bulk, .integer(-2)): return Copy(payload: nil, expiry: -1)
        case (.bulk(let payload), .integer(let expiry)):
            return Copy(payload: payload, expiry: absolute(expiry, at: time))
        default:
            throw ImportTarget.Refusal(
                description: "the source's reply about the key \(quoted(key: name)) is malformed")
        }
    }

    private func absolute(_ expiry: Int64, at time: Int64) -> Int64 {
        expiry >= 0 && !source.knowsExpiryTimes ? time &+ expiry : expiry
    }

    /// Empty for a key that is missing, or whose time has come: the source hides it, while import-mode keeps it.
    private func digest(_ value: UInt64?, expiry: Int64, at time: Int64) -> [UInt64] {
        guard let value, expiry < 0 || expiry > time else { return [] }
        return [
            value, UInt64(bitPattern: source.knowsExpiryTimes ? expiry : expiry.signum()),
        ]
    }

    /// Sends some commands for each key to its server, and returns their replies for each key.
    private func ask(_ names: [[UInt8]], in database: Int, _ commands: ([UInt8]) -> [Words]) throws
        -> [[ParsedReply]]
    {
        var results = [[ParsedReply]](repeating: [], count: names.count)
        for (primary, positions) in Dictionary(
            grouping: names.indices, by: { source.primary(of: names[$0]) })
        {
            let all = positions.map { commands(names[$0]) }
            var replies = try source.primaries[primary].read(Array(all.joined()), in: database)[...]
            for (position, sent) in zip(positions, all) {
                results[position] = Array(replies.prefix(sent.count))
                replies = replies.dropFirst(sent.count)
            }
        }
        return results
    }
}
