import Bytes
import Testing

@testable import JSONStore

struct PathTests {
    private static let sample = #"""
        {"a":{"a":1,"b":[{"a":2}]},"n":[0,1,2,3,4],"x-y:z":5,"$ref":6,"é":7,"'\\":8,"":9,"max":2,
         "v":[{"i":0,"k":1},{"i":1,"k":2.0},{"i":2,"k":"Ab"},{"i":3,"k":null},{"i":4},
              {"i":5,"k":[1,2]},{"i":6,"k":false}]}
        """#

    private func parse(_ text: String) throws -> JSONPath {
        let bytes = Array(text.utf8)
        return try JSONPath(bytes.span)
    }

    private func withRoot<Result>(of text: String, _ body: (JSONNode) throws -> Result) throws
        -> Result
    {
        var builder = JSONBuilder()
        let bytes = Array(text.utf8)
        try JSONParser.parse(bytes.span, into: &builder)
        defer { extendLifetime(builder) }
        return try body(builder.root)
    }

    private func text(of node: JSONNode) -> String {
        var output = ByteBuffer()
        var printer = JSONPrinter()
        printer.print(node, to: &output)
        return output.readable.text
    }

    /// The matches, separated by spaces. Also checks that their locations lead to them.
    private func select(
        _ path: String, in document: String = sample, limit: Int = 100_000, patterns: Bool = true
    ) throws -> String {
        let path = try parse(path)
        return try withRoot(of: document) { root in
            var budget = PathBudget(limit: limit, allowsPatterns: patterns)
            var found: [String] = []
            try path.forEachMatch(in: root, budget: &budget) {
                found.append(text(of: $0))
                return true
            }
            let located = try path.locations(in: root, budget: &budget).map { location in
                location.reduce(root) { Array($0.children(from: $1))[0].value }
            }
            #expect(located.map(text) == found)
            return found.joined(separator: " ")
        }
    }

    private func times(_ count: Int, _ text: String) -> String {
        String(repeating: text, count: count)
    }

    @Test(arguments: [
        ("$.a.a", "1"), (".a.a", "1"), ("a.b[0].a", "2"), (#"["a"].['a']"#, "1"), ("x-y:z", "5"),
        ("$ref", "6"), ("$.é", "7"), ("$.e\u{301}", ""), (#"$['\'\\']"#, "8"), ("$['']", "9"),
        ("$.n.a", ""), ("$.a[0]", ""), ("$.max.*", ""), ("$.a.*", #"1 [{"a":2}]"#),
        ("$.n[-1]", "4"), ("$.n[5]", ""), ("$.n[-9]", "0"), ("$.n[99999999999999999999]", ""),
        ("$.n[ 3 , 0,3 ]", "3 0 3"), ("$['max','no','']", "2 9"), ("$.n[1:3]", "1 2"),
        ("$.n[-2:]", "3 4"), ("$.n[1::2]", "1 3"), ("$.n[:-4:]", "0"), ("$.n[3:1]", ""),
        ("$..a..a", "1 2"), ("..[1]", #"1 {"i":1,"k":2.0} 2"#), ("$.max[?(@>1)]", "2"),
        ("$.a..*", #"1 [{"a":2}] {"a":2} 2"#), ("$.a[?@==1]", "1"),
    ])
    func `steps select values in order`(path: String, matches: String) throws {
        #expect(try select(path) == matches)
    }

    @Test(arguments: [
        ("@.k", "0 1 2 3 5 6"), ("!@.k", "4"), ("@.k==2", "1"), ("@.k != 2", "0 2 3 4 5 6"),
        ("@.k<2", "0"), ("@.k<=$.max", "0 1"), ("@.k>1", "1"), ("1.5e0>=@.k", "0"),
        ("@.k>'A'", "2"), ("@.k==null", "3"), ("@.k==false", "6"), ("@.no==@.no", ""),
        ("@.k[*]", "5"), ("@.k[*]==1", ""), ("@.k[?(@==$.max)]", "1 5"),
        ("@.i==0 || @.i==1 && @.k==2", "0 1"), ("(@.i==0 || @.i==1) && @.k==2", "1"),
        ("@.k=~'b'", "2"), ("@.k=~'^a'", ""), (#"@.k=~"(?i)^a\\w""#, "2"), ("@.k=~'('", ""),
        ("'xAb'=~@.k", "2"), ("@.k=~'x' || @.k=~''", "2"),
    ])
    func `filters test each child`(condition: String, matches: String) throws {
        #expect(try select("$.v[?(\(condition))].i") == matches)
    }

    @Test(arguments: [
        ("9007199254740993,9007199254740992.0", ">"), ("-1,18446744073709551615", "<"),
        ("18446744073709551615,18446744073709551616.0", "<"), ("0,-0.0", "=="), ("1,1e300", "<"),
        (#"{"a":1,"b":[2]},{"b":[2.0],"a":1}"#, "=="), (#"{"a":1},{"a":1,"b":1}"#, ""),
        ("[1],[1,2]", ""), ("[1,2],[1]", ""), ("[],{}", ""), ("1,[1]", ""), (#"1,"1""#, ""),
    ])
    func `comparisons are exact and deep`(pair: String, relation: String) throws {
        let held = try ["<", "==", ">"].filter {
            try !select("$[?@[0]\($0)@[1]]", in: "[[\(pair)]]").isEmpty
        }
        #expect(held.joined() == relation)
    }

    @Test(arguments: [
        ("", 0), ("$.", 2), ("$..", 3), ("$...a", 3), ("a b", 2), ("$[", 2), ("$[1", 3),
        ("$[-]", 3), ("$[01]", 3), ("$[1,]", 4), ("$[::0]", 5), ("$['a", 4), (#"$['\n']"#, 4),
        ("$[?()]", 4), ("$[?(@]", 5), ("$[?@=1]", 4), ("$[?@<1e999]", 5), ("$[?@==yes]", 6),
    ])
    func `a syntax error has an offset`(path: String, offset: Int) {
        #expect(throws: PathError.syntax(offset: offset)) { try parse(path) }
    }

    @Test func `only a final name of a child can become a new member`() throws {
        let (parent, name) = try #require(try parse("$['a b']").parentAndName)
        #expect(parent.isRoot && name == Array("a b".utf8))
        for path in ["$", "$..a", "$.a[0]", "$['a','b']"] {
            #expect(try parse(path).parentAndName == nil)
        }
        #expect(try ["a[0].b", "$.*.b"].map { try parse($0).isStatic } == [true, false])
        #expect(try [".", "$a", "$"].map { try parse($0).isLegacy } == [true, true, false])
    }

    @Test func `length and nesting are limited`() throws {
        let deep = times(128, "[") + "7" + times(128, "]")
        #expect(try select("$" + times(128, "[0]"), in: deep) == "7")
        #expect(try select("$[?" + times(5000, "@&&") + "@]", in: "[1]") == "1")
        #expect(throws: PathError.tooLong) { try parse(times(JSONPath.bytesMax + 1, "a")) }
        for path in [times(129, "[0]"), times(200, "[?@"), "[?" + times(100, "!(")] {
            #expect(throws: PathError.tooDeep) { try parse(path) }
        }
        let restarting = times(5, "$..[?@==7&&") + "@" + times(5, "]")
        #expect(throws: PathError.tooDeep) { try select(restarting, in: deep) }
    }

    @Test func `work is limited even if nothing matches`() throws {
        let deep = times(40, "[") + times(40, "]")
        let long = "[\"\(times(20_000, "a"))\"\(times(30, ",0"))]"
        for (path, document) in [
            (times(9, "..*") + ".x", deep), (times(30, "[0,0]") + ".x", deep),
            (times(9, "$..[?") + "@.x" + times(9, "]"), deep),
            ("$[?$[0]<$[0]]", long), ("$[?$!=$]", long), ("$[?@=~'b']", long),
        ] {
            #expect(throws: PathError.tooMuchWork, "\(path)") {
                try select(path, in: document, limit: 10_000)
            }
        }
        #expect(try select("$[?$[1]<$[1]]", in: long, limit: 10_000) == "")
    }

    @Test func `stopping early saves the work, and failing uses up the budget`() throws {
        let path = try parse("$..*")
        try withRoot(of: Self.sample) { root in
            var budget = PathBudget(limit: 20, allowsPatterns: false)
            try path.forEachMatch(in: root, budget: &budget) { _ in false }
            // Replicas must agree on charges: a change here changes what log entries do.
            #expect(budget.spent == 3)
            #expect(throws: PathError.tooMuchWork) { try path.locations(in: root, budget: &budget) }
            #expect(budget.spent == 20)
        }
    }

    @Test func `patterns are bounded, compiled once, and refused in the log`() throws {
        #expect(throws: PathError.patternInLog) { try select("$.no[?@=~'a']", patterns: false) }
        for pattern in [times(1025, "a"), #"\\pL{999}"#, "(a{99}){99}"] {
            #expect(throws: PathError.patternTooLarge) { try select("$[?'a'=~'\(pattern)']") }
        }
        #expect(throws: PathError.tooMuchWork) {
            try select("$[?''=~'\(times(3, "a{0,999}"))']", limit: 1_000_000)
        }
        let strings = "[" + times(20, "\"\(times(60, "a"))!\",") + "\"aa\"]"
        #expect(try select("$[?@=~'^(a+)+$']", in: strings) == "\"aa\"")
    }
}
