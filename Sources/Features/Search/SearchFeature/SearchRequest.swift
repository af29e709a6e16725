internal import Search

/// The arguments of `FT.SEARCH` behind the index's name.
struct SearchRequest {
    private(set) var selection: Selection
    private(set) var offset = 0
    /// The name in the reply of each of the selection's loads.
    private(set) var names: [[UInt8]] = []
    private(set) var (hasContent, withPayloads, withSortKeys) = (true, false, false)
    /// In milliseconds; 0 for none.
    private(set) var timeout: Int64 = 0
    /// Nil without `RETURN`.
    private var returned: [(source: [UInt8], alias: [UInt8]?)]?

    init(_ arguments: ArraySlice<[UInt8]>, _ definition: IndexDefinition) throws(SearchError) {
        var words = ArgumentReader(arguments)
        selection = Selection(query: try words.string(for: "FT.SEARCH"))
        selection.count = 10
        while let word = words.next() {
            if try selection.read(option: word.keyword, from: &words) { continue }
            try read(word, from: &words)
        }
        if returned?.isEmpty == true { hasContent = false }
        guard hasContent else { return }
        if let returned {
            var seen: Set<[UInt8]> = []
            for (source, alias) in returned where seen.insert(alias ?? source).inserted {
                selection.loads.append(source)
                names.append(alias ?? source)
            }
            return
        }
        // As in Redis, distances and the sort field come before the document.
        names = selection.dialect == 1 ? [] : try Plan(selection, definition).distanceNames
        if let name = selection.sortBy, !names.contains(name) {
            // Under its own name, the field of a hash replaces what the index has.
            if definition.number(of: name).map({ definition.attributes[$0].identifier }) != name {
                selection.implicitLoads = [names.count]
            }
            names.append(name)
        }
        selection.loads = names
        selection.loadsAll = true
    }

    private mutating func read(_ word: [UInt8], from words: inout ArgumentReader)
        throws(SearchError)
    {
        let option = word.keyword
        switch option {
        case "NOCONTENT": hasContent = false
        case "WITHSCORES": selection.wantsScores = true
        case "WITHPAYLOADS": withPayloads = true
        case "WITHSORTKEYS": withSortKeys = true
        case "WITHCOUNT", "WITHOUTCOUNT": break
        case "TIMEOUT": timeout = try words.milliseconds(for: option)
        case "RETURN": returned = try words.namedList(for: option)
        case "LIMIT":
            offset = try words.integer(for: option)
            let count = try words.integer(for: option)
            guard offset <= SearchLimits.rowsMax - count else {
                throw SearchError("LIMIT exceeds maximum of \(SearchLimits.rowsMax)")
            }
            selection.count = count == 0 ? 0 : offset + count
        case "SORTBY":
            let name = try words.string(for: option)
            selection.sortBy = name.first == UInt8(ascii: "@") ? Array(name.dropFirst()) : name
            selection.isDescending = words.take("DESC")
            if !selection.isDescending { _ = words.take("ASC") }
        case "FILTER": try addFilter(option, count: 2, from: &words)
        case "GEOFILTER": try addFilter(option, count: 4, from: &words)
        case "HIGHLIGHT": selection.highlights.append(try Highlight(from: &words))
        case "SUMMARIZE", "EXPLAINSCORE", "EXPANDER", "PAYLOAD", "FORMAT":
            throw .unsupported(option)
        default: throw ArgumentReader.unknown(word)
        }
    }

    /// Turns `field value ...` into `@field:[value ...]`.
    private mutating func addFilter(_ option: String, count: Int, from words: inout ArgumentReader)
        throws(SearchError)
    {
        var text = "@".utf8 + Tokenizer.escaped(try words.string(for: option)) + ":[".utf8
        for _ in 0..<count {
            let value = try words.string(for: option)
            guard !value.contains(UInt8(ascii: "]")) else {
                throw ArgumentReader.bad(option, "Expected a number")
            }
            text += " ".utf8 + value
        }
        selection.filters.append(text + "]".utf8)
    }
}
