public import Search

/// The arguments of `FT.AGGREGATE` behind the index's name.
public struct AggregateRequest {
    enum Step {
        case load([(source: [UInt8], alias: [UInt8]?)])
        case apply([UInt8], alias: [UInt8])
        case filter([UInt8])
        case group(by: ArraySlice<[UInt8]>, reducers: [Reduction])
        case sort(ArraySlice<[UInt8]>, max: Int?)
        case limit(offset: Int, count: Int)
    }

    struct Reduction {
        let name: [UInt8]
        let arguments: ArraySlice<[UInt8]>
        let alias: [UInt8]
    }

    /// The options of `WITHCURSOR`.
    public struct CursorOptions {
        /// Rows per reply.
        public var count = 1000
        public var idleMilliseconds: Int64 = 300_000

        /// Reads `[COUNT n] [MAXIDLE milliseconds]` in any order. 0 keeps the present value.
        public mutating func read(from words: inout ArgumentReader) throws(SearchError) {
            while true {
                if words.take("COUNT") {
                    let given = try words.integer(for: "COUNT")
                    if given > 0 { count = given }
                } else if words.take("MAXIDLE") {
                    let given = try words.milliseconds(for: "MAXIDLE")
                    if given > 0 { idleMilliseconds = min(given, CursorOptions().idleMilliseconds) }
                } else {
                    return
                }
            }
        }
    }

    private static let stepsMax = 128

    /// Without its loads, which the `Pipeline` determines.
    private(set) var selection: Selection
    private(set) var steps: [Step] = []
    public private(set) var cursor: CursorOptions?
    /// `WITHCOUNT`: the total is exact, even if `LIMIT` is reached early.
    private(set) var wantsCount = false
    /// In milliseconds; 0 for none.
    public private(set) var timeout: Int64 = 0

    /// About the memory of its expressions, once they are parsed.
    public var expressionBytes: Int {
        steps.reduce(0) {
            switch $1 {
            case .apply(let text, _), .filter(let text): $0 + 64 * text.count
            default: $0
            }
        }
    }

    public init(_ arguments: ArraySlice<[UInt8]>) throws(SearchError) {
        var words = ArgumentReader(arguments)
        selection = Selection(query: try words.string(for: "FT.AGGREGATE"))
        while let word = words.next() {
            if try selection.read(option: word.keyword, from: &words) { continue }
            try read(word, from: &words)
            guard steps.count <= Self.stepsMax else {
                throw SearchError("An aggregation can have at most \(Self.stepsMax) steps")
            }
        }
    }

    private mutating func read(_ word: [UInt8], from words: inout ArgumentReader)
        throws(SearchError)
    {
        let option = word.keyword
        switch option {
        case "ADDSCORES": selection.wantsScores = true
        case "TIMEOUT": timeout = try words.milliseconds(for: option)
        case "WITHCOUNT", "WITHOUTCOUNT": wantsCount = option == "WITHCOUNT"
        case "WITHCURSOR":
            cursor = CursorOptions()
            try cursor?.read(from: &words)
        case "LOAD":
            for case .group in steps { throw SearchError("LOAD cannot follow GROUPBY") }
            if words.take("*") {
                selection.loadsAll = true
            } else {
                steps.append(.load(try words.namedList(for: option)))
            }
        case "APPLY":
            let text = try words.string(for: option)
            steps.append(.apply(text, alias: words.take("AS") ? try words.string(for: "AS") : text))
        case "FILTER": steps.append(.filter(try words.string(for: option)))
        case "GROUPBY":
            let keys = try words.list(for: option)
            var reducers: [Reduction] = []
            while words.take("REDUCE") { reducers.append(try Self.reduction(from: &words)) }
            steps.append(.group(by: keys, reducers: reducers))
        case "SORTBY":
            let keys = try words.list(for: option)
            let most = words.take("MAX") ? try words.integer(for: "MAX") : 0
            steps.append(.sort(keys, max: most > 0 ? most : nil))
        case "LIMIT":
            let offset = try words.integer(for: option, in: 0...1 << 60)
            steps.append(
                .limit(offset: offset, count: min(1 << 60, try words.integer(for: option))))
        case "WITHSCHEMA", "FORMAT", "HIGHLIGHT", "SUMMARIZE": throw .unsupported(option)
        default: throw ArgumentReader.unknown(word)
        }
    }

    private static func reduction(from words: inout ArgumentReader) throws(SearchError) -> Reduction
    {
        let name = try words.string(for: "REDUCE")
        let arguments = try words.list(for: "REDUCE")
        let generated = name + arguments.map(Columns.name).joined(separator: [UInt8(ascii: ",")])
        let alias =
            words.take("AS")
            ? try words.string(for: "AS")
            : "__generated_alias".utf8 + Tokenizer.lowercased(generated)
        return Reduction(name: name, arguments: arguments, alias: alias)
    }
}
