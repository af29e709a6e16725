import RESP
import Search
internal import ToolSupport

/// Copies the definitions of a source's secondary indexes, which it reads with `FT.INFO`.
///
/// Redis has no command that lists aliases. But `FT.INFO` resolves them, so each name that may be one is tried: the strings
/// in the RDB file's module data, the arguments of alias commands in the stream, and the aliases that were copied before.
final class SourceIndexes {
    private let target: ImportTarget
    private let skipsUnsupported: Bool
    private var candidates: Set<[UInt8]> = []
    /// Whether the two sides may differ.
    var isStale = true
    /// The names of the indexes that Skein refuses.
    private(set) var leftOut: Set<[UInt8]> = []
    /// The number of indexes that the last `reconcile` has left in the cluster.
    private(set) var count = 0

    init(_ target: ImportTarget, skipsUnsupported: Bool) {
        self.target = target
        self.skipsUnsupported = skipsUnsupported
    }

    /// Notes names that may be aliases. Returns whether any is new, which makes the copy stale.
    @discardableResult
    func consider(aliases names: some Sequence<[UInt8]>) -> Bool {
        let before = candidates.count
        candidates.formUnion(names)
        if candidates.count > before { isStale = true }
        return candidates.count > before
    }

    /// Makes the cluster's indexes equal to the source's, if that has the `FT.*` commands.
    func reconcile(with source: Source) throws {
        isStale = true
        if var wanted = try read(from: source) {
            candidates.formUnion(try target.indexes().flatMap(\.aliases))
            let names = Array(candidates.subtracting(wanted.map(\.name)))
            var aliases: [[UInt8]: Words] = [:]
            for (name, info) in zip(names, try Self.describe(names, source)) where !info.isError {
                aliases[info["index_name"].word, default: []].append(name)
            }
            for at in wanted.indices { wanted[at].aliases = aliases[wanted[at].name] ?? [] }
            try target.setIndexes(wanted)
            count = wanted.count
        }
        isStale = false
    }

    /// The source's indexes, without aliases; nil if it has no `FT.*` commands. Throws, or warns, if Skein refuses one.
    @discardableResult
    func read(from source: Source) throws -> [IndexDeclaration]? {
        // All primaries of a Redis Cluster have all definitions.
        let list = try source.primaries[0].connection.call(all: [words("FT._LIST")])[0]
        try Self.throwIfTransient(list)
        if let error = list.errorText {
            if !error.hasPrefix("ERR unknown command") {
                try refuse([], "the source's search indexes cannot be listed (\(error))")
            }
            return nil
        }
        let names = list.elements.map(\.word)
        let (infos, synonyms) = (
            try Self.describe(names, source), try Self.describe(names, source, with: "FT.SYNDUMP")
        )
        return try names.indices.compactMap { at in
            let (name, info) = (names[at], infos[at])
            // Valkey has no synonyms.
            let knowsSynonyms = synonyms[at].errorText?.hasPrefix("ERR unknown command") != true
            if let error = info.errorText ?? (knowsSynonyms ? synonyms[at].errorText : nil) {
                let text = error.lowercased()
                // It was dropped just now.
                if text.contains("unknown index") || text.contains("not found")
                    || text.contains("no such index")
                {
                    return nil
                }
                try refuse(name, "the index \(quoted(key: name)) cannot be read (\(error))")
                return nil
            }
            let arguments = Self.arguments(describedBy: info)
            do throws(SearchError) {
                _ = try IndexDefinition(arguments)
                guard synonyms[at].elements.isEmpty else { throw .unsupported("FT.SYNUPDATE") }
            } catch {
                try refuse(name, "Skein refuses the index \(quoted(key: name)) (\(error.reply))")
                return nil
            }
            return IndexDeclaration(name: name, arguments: arguments)
        }
    }

    private func refuse(_ name: [UInt8], _ problem: String) throws {
        guard skipsUnsupported else {
            throw ImportTarget.Refusal(
                description: "\(problem): pass --skip-unsupported to continue without it")
        }
        if leftOut.insert(name).inserted { say("warning: \(problem); leaving it out") }
    }

    private static func describe(_ names: Words, _ source: Source, with command: String = "FT.INFO")
        throws -> [ParsedReply]
    {
        // In batches, or both sides could block on full socket buffers.
        let replies = try stride(from: 0, to: names.count, by: 64).flatMap {
            try source.primaries[0].connection.call(
                all: names[$0...].prefix(64).map { words(command) + [$0] })
        }
        try replies.forEach(throwIfTransient)
        return replies
    }

    private static func throwIfTransient(_ reply: ParsedReply) throws {
        if let text = reply.errorText,
            ["LOADING", "BUSY", "CLUSTERDOWN", "MASTERDOWN"].contains(where: text.hasPrefix)
        {
            throw ConnectionError(text)
        }
    }

    // MARK: From FT.INFO to FT.CREATE

    /// The names in `index_definition`, their options, and what Redis reports if they were not given.
    private static let options = [
        ("filter", "FILTER", ""), ("default_language", "LANGUAGE", "english"),
        ("language_field", "LANGUAGE_FIELD", "__language"), ("default_score", "SCORE", "1"),
        ("score_field", "SCORE_FIELD", "__score"), ("payload_field", "PAYLOAD_FIELD", "__payload"),
    ]
    private static let flags = [
        "CASESENSITIVE", "NOSTEM", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING", "SORTABLE",
        "UNF", "NOINDEX",
    ]
    private static let vectorOptions = [
        ("DATATYPE", "TYPE"), ("DIM", "DIM"), ("DIMENSIONS", "DIM"),
        ("DISTANCEMETRIC", "DISTANCE_METRIC"), ("M", "M"), ("EFCONSTRUCTION", "EF_CONSTRUCTION"),
    ]

    private static func arguments(describedBy info: ParsedReply) -> Words {
        func counted(_ list: ParsedReply) -> Words {
            words("\(list.elements.count)") + list.elements.map(\.word)
        }
        let definition = info["index_definition"]
        var arguments = words("ON") + [definition["key_type"].word]
        arguments += words("PREFIX") + counted(definition["prefixes"])
        for (name, option, usual) in options {
            let value = definition[name].word
            if !value.isEmpty, value != Array(usual.utf8) { arguments += words(option) + [value] }
        }
        if case .array = info["stopwords_list"] {
            arguments += words("STOPWORDS") + counted(info["stopwords_list"])
        }
        return arguments + words("SCHEMA") + info["attributes"].elements.flatMap(field)
    }

    private static func field(describedBy attribute: ParsedReply) -> Words {
        var values: [String: [UInt8]] = [:]
        collect(attribute, into: &values)
        func option(_ name: String, as option: String) -> Words {
            values[name].flatMap { $0.isEmpty ? nil : words(option) + [$0] } ?? []
        }
        var field = [values["IDENTIFIER"] ?? []] + option("ATTRIBUTE", as: "AS")
        field.append(values["TYPE"] ?? [])
        if values["TYPE"] == Array("VECTOR".utf8) {
            let options = vectorOptions.flatMap(option)
            field += [values["ALGORITHM"] ?? values["NAME"] ?? []]
            field += words("\(options.count)") + options
        }
        field += option("WEIGHT", as: "WEIGHT") + option("SEPARATOR", as: "SEPARATOR")
        return field + flags.filter { values[$0] == Array("1".utf8) }.map { Array($0.utf8) }
    }

    /// Flattens an attribute's description. Names become upper case, without underscores. Redis's flags have no value, whereas
    /// Valkey's have 0 or 1; and Valkey nests the options of a vector.
    private static func collect(_ list: ParsedReply, into values: inout [String: [UInt8]]) {
        var rest = list.elements[...]
        while let first = rest.popFirst() {
            let name = String(decoding: first.word.filter { $0 != 0x5F }, as: UTF8.self)
                .uppercased()
            if flags.contains(name), !words("0", "1").contains(rest.first?.word ?? []) {
                values[name] = Array("1".utf8)
            } else if let value = rest.popFirst() {
                if case .array = value {
                    collect(value, into: &values)
                } else {
                    values[name] = value.word
                }
            }
        }
    }
}
