import Settings
import Testing

@testable import Directives

/// Files as people type them, as other editors save them, and as Redis ships them.
@Suite struct ForeignFileTests {
    private static func refusal(of text: String) -> String {
        do {
            _ = try Configuration.parse(file: text, name: "f")
            return "accepted"
        } catch { return error.description }
    }

    @Test(arguments: ["# never session: keys", "#session:", "// a", "; a", "# don't"])
    func `no directive takes a comment for a value`(comment: String) {
        for directive in Directive.all {
            let line = "\(directive.name) \"\(directive.defaultValue)\" \(comment)"
            #expect(Self.refusal(of: line).contains("a comment needs a line of its own"), "\(line)")
        }
    }

    @Test(arguments: [
        "maxmemory-evict-prefixes cache:# never session: keys", "maxmemory-evict-prefixes #none",
        "include other.conf # more",
    ]) func `a comment is recognized wherever it begins`(line: String) {
        #expect(Self.refusal(of: line).contains("a comment needs a line of its own"))
    }

    @Test func `a value may look like a comment if it is quoted or alone`() throws {
        let text = "requirepass #secret\nmaxmemory-evict-prefixes \"#tag:\" 'user#' \"//cdn\" a;b"
        let configuration = try Configuration.parse(file: text, name: "f")
        #expect(configuration.requirepass == "#secret")
        #expect(configuration.eviction.prefixes == ["#tag:", "user#", "//cdn", "a;b"])
        let rewritten = configuration.rewriting("", of: Configuration(), users: nil)
        #expect(try Configuration.parse(file: rewritten, name: "f") == configuration)
    }

    @Test func `a byte order mark is not part of the first line`() throws {
        let text = "\u{FEFF}timeout 5\r\ninclude other\r\n"
        let configuration = try Configuration.parse(file: text, name: "f") {
            [($0, "\u{FEFF}# a comment\r\nport 7000")]
        }
        #expect(configuration.timeoutSeconds == 5)
        #expect(configuration.port == 7000)
        var changed = Configuration()
        changed.timeoutSeconds = 6
        #expect(
            changed.rewriting("\u{FEFF}timeout 5\n", of: Configuration(), users: nil)
                == "timeout 6\n")
    }

    @Test(arguments: [
        ("# a comment\rrequirepass secret\r", "not with CR alone"),
        ("p\0o\0r\0t\0 \01\0\n\0", "this is UTF-16"),
        ("maxmemory-evict-prefixes caf\u{FFFD}:", "save the file as UTF-8"),
        ("port\u{A0}7000", "may be invisible"),
        ("rename-command FLUSHALL \"\"", "deny the command with an ACL rule"),
        ("loadmodule /usr/lib/rejson.so", "are built in"),
        ("min-replicas-to-write 1", "replication-factor"),
        ("cluster-node-timeout 5000", "election-timeout"),
        ("save 900 1", "Delete this line"),
    ]) func `a refusal names the cause and the remedy`(text: String, expected: String) {
        #expect(Self.refusal(of: text).contains(expected))
    }

    @Test func `a refusal does not quote a password`() {
        for line in ["requirepass secret # mine", "primaryauth secret", "masterauth secret # it's"]
        {
            #expect(!Self.refusal(of: line).contains("secret"))
        }
    }
}
