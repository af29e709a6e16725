import Foundation
import Testing

@testable import Reconciliation

struct DirectiveTests {
    @Test func `scopes and defaults are those of the manual`() throws {
        let file = URL(filePath: #filePath + "/../../../../conf/skein.conf").standardized
        let podDefaults = ["tls-auth-clients": "no", "cluster-preferred-endpoint-type": "hostname"]
        var comment = ""
        var documented: Set<String> = []
        let manual = try String(contentsOf: file, encoding: .utf8)
        for whole in manual.split(separator: "\n", omittingEmptySubsequences: false) {
            let line = whole.dropFirst()
            guard line.first?.isLetter == true else {
                comment = whole.isEmpty ? "" : comment + line
                continue
            }
            // A directive with a fixed value has no scope.
            let scope = ["Cluster-wide", "At run time"].first { comment.contains($0) }
            let name = String(line.prefix { $0 != " " })
            guard scope != nil, name != "requirepass", name != "standby-of" else { continue }
            let value = podDefaults[name] ?? line.dropFirst(name.count + 1).filter { $0 != "\"" }
            let expected = Directive(isClusterWide: scope == "Cluster-wide", defaultValue: value)
            #expect(Directive.named(name) == expected, "\(name)")
            documented.insert(name)
        }
        #expect(documented.symmetricDifference(Directive.names + Directive.aliases.keys) == [])
    }
}
