internal import Bytes

/// The part of `FT.SEARCH` or `FT.AGGREGATE` that the groups execute: which documents, in which order, and which of their
/// values. It is plain data; `Plan` compiles it.
public struct Selection {
    public var query: [UInt8]
    /// Further conditions in dialect 2, from `FILTER` and `GEOFILTER`.
    public var filters: [[UInt8]] = []
    /// Names and values in turn.
    public var parameters: [[UInt8]] = []
    public var dialect = 1
    /// No stemming.
    public var isVerbatim = false
    public var keepsStopwords = false
    /// Nil for the index's.
    public var language: Language?
    /// `INFIELDS` and `INKEYS`; empty for all.
    public var fields: [[UInt8]] = [], keys: [[UInt8]] = []
    public var slop: Int?
    public var isInOrder = false
    public var scorer = Scorer.bm25Standard
    public var wantsScores = false

    public var sortBy: [UInt8]?
    public var isDescending = false
    /// How many of the best rows are wanted; nil for all rows, in any order.
    public var count: Int?

    /// Names of attributes, fields, paths or distances.
    public var loads: [[UInt8]] = []
    public var loadsAll = false
    /// The rows that get their content even if the request asks for none.
    public var contentKeys: [[UInt8]] = []
    /// The positions in `loads` that a step or `SORTBY` has caused, and not `LOAD` or `RETURN`.
    public var implicitLoads: Set<Int> = []
    public var highlights: [Highlight] = []
    /// The statistics of the entire index, if the plan `needsStatistics`.
    public var statistics = Statistics()

    public init(query: [UInt8]) { self.query = query }

    /// The parameters by name.
    public func parameterTable() throws(SearchError) -> [[UInt8]: [UInt8]] {
        var table: [[UInt8]: [UInt8]] = [:]
        for at in stride(from: 1, to: parameters.count, by: 2)
        where table.updateValue(parameters[at], forKey: parameters[at - 1]) != nil {
            throw SearchError("Duplicate parameter `\(parameters[at - 1].excerpt)`")
        }
        return table
    }

    /// Reads one of the options that both commands have. Returns false if `option` is none of them.
    public mutating func read(option: String, from words: inout ArgumentReader) throws(SearchError)
        -> Bool
    {
        switch option {
        case "VERBATIM": isVerbatim = true
        case "NOSTOPWORDS": keepsStopwords = true
        case "DIALECT": dialect = try words.integer(for: option, in: 1...4)
        case "LANGUAGE": language = try Language(try words.string(for: option))
        case "INFIELDS": fields = Array(try words.list(for: option))
        case "INKEYS":
            keys = Array(try words.list(for: option))
            // An empty filter matches nothing.
            if keys.isEmpty { filters.append([]) }
        case "INORDER": isInOrder = true
        case "SLOP":
            let given = try words.integer(for: option, in: -1...Int.max)
            slop = given < 0 ? nil : given
        case "SCORER":
            let name = try words.string(for: option)
            guard let known = Scorer(rawValue: name.keyword) else {
                throw .unsupported("The scorer \(name.excerpt)")
            }
            scorer = known
        case "PARAMS":
            parameters = Array(try words.list(for: option))
            guard parameters.count % 2 == 0 else {
                throw SearchError("Parameters must be specified in PARAM VALUE pairs")
            }
        default: return false
        }
        return true
    }

    /// The form in which it travels to the groups.
    public var encoded: [UInt8] {
        var bytes = ByteBuffer()
        bytes.append(string: query)
        for list in [
            filters, parameters, fields, keys, loads, contentKeys, sortBy.map { [$0] } ?? [],
        ] {
            bytes.append(strings: list)
        }
        // The last flag is unused.
        for flag in [
            isVerbatim, keepsStopwords, isInOrder, wantsScores, isDescending, loadsAll, false,
        ] { bytes.append(flag: flag) }
        for number in [dialect, slop, count] {
            bytes.append(varint: number.map { UInt64($0) + 1 } ?? 0)
        }
        for name in [language?.rawValue ?? "", scorer.rawValue] {
            bytes.append(string: Array(name.utf8))
        }
        statistics.encode(into: &bytes)
        for number in [implicitLoads.count] + implicitLoads.sorted() + [highlights.count] {
            bytes.append(integer: number)
        }
        for highlight in highlights { bytes.append(strings: highlight.encoded) }
        return bytes.copyBytes()
    }

    init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        query = try reader.readString()
        filters = try reader.readStrings()
        parameters = try reader.readStrings()
        fields = try reader.readStrings()
        keys = try reader.readStrings()
        loads = try reader.readStrings()
        contentKeys = try reader.readStrings()
        sortBy = try reader.readStrings().first
        isVerbatim = try reader.readFlag()
        keepsStopwords = try reader.readFlag()
        isInOrder = try reader.readFlag()
        wantsScores = try reader.readFlag()
        isDescending = try reader.readFlag()
        loadsAll = try reader.readFlag()
        _ = try reader.readFlag()
        dialect = try Self.readOptional(&reader) ?? 1
        slop = try Self.readOptional(&reader)
        count = try Self.readOptional(&reader)
        language = Language(rawValue: try reader.readLengthPrefixed().text)
        scorer = Scorer(rawValue: try reader.readLengthPrefixed().text) ?? .bm25Standard
        statistics = try Statistics(from: &reader)
        for _ in 0..<(try reader.readCount()) { implicitLoads.insert(try reader.readInteger()) }
        for _ in 0..<(try reader.readCount()) {
            highlights.append(try Highlight(decoding: try reader.readStrings()))
        }
    }

    private static func readOptional(_ reader: inout ByteReader) throws(DecodeError) -> Int? {
        let number = try reader.readVarint()
        return number == 0 ? nil : Int(clamping: number - 1)
    }
}
