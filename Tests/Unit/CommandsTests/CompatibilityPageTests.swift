import Foundation
import TestSupport
import Testing

@testable import Commands

/// `docs/using/compatibility.md` says of every command of redis-server 7.0 whether it exists here.
@Suite struct CompatibilityPageTests {
    @Test func `the page and the command table agree`() throws {
        let page = try String(
            contentsOf: repositoryRoot.appending(path: "docs/using/compatibility.md"),
            encoding: .utf8)
        var seen: Set<String> = []
        for line in page.split(separator: "\n") where line.hasPrefix("| ") {
            let cells = line.split(separator: "|", omittingEmptySubsequences: false)
            // Group, as in Redis, with differences, never; with an empty cell at each end.
            guard cells.count == 6, cells[1] != " " else { continue }
            for (column, cell) in cells[2...4].enumerated() {
                for name in cell.split(whereSeparator: { " `".contains($0) }) {
                    let name = name.lowercased()
                    #expect(seen.insert(name).inserted, "\(name) is there twice")
                    let exists = CommandTable.lookup(Array(name.utf8).span) != nil
                    #expect(exists == (column < 2), "\(name) is in the wrong column")
                }
            }
        }
        #expect(seen.count == 240, "redis-server 7.0 has 240 commands")
    }
}
