import Settings
import Testing

@_spi(Admin) @testable import Engine

/// `requirepass`, AUTH and HELLO. The replies are those of redis-server 7.0.
@Suite struct LoginTests {
    private static let noAuth = "-NOAUTH Authentication required.\r\n"
    private static let wrong =
        "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

    private func node() throws -> SingleNode {
        var configuration = Configuration()
        configuration.requirepass = "secret"
        return try SingleNode(configuration)
    }

    @Test(arguments: [
        ("PING", noAuth), ("GET a", noAuth), ("SET a 1", noAuth), ("KEYS *", noAuth),
        ("INFO", noAuth), ("MULTI", noAuth), ("SKEIN.ONCE 1 1 INCR a", noAuth),
        (
            "EXEC",
            "-EXECABORT Transaction discarded because of: NOAUTH Authentication required.\r\n"
        ),
        ("GET", "-ERR wrong number of arguments for 'get' command\r\n"),
        ("QUIT", "+OK\r\n"), ("RESET", "+RESET\r\n"), ("SKEIN.READY", "+OK\r\n"),
        ("AUTH x", wrong), ("AUTH joe secret", wrong), ("AUTH a b c", "-ERR syntax error\r\n"),
        ("AUTH secre", wrong), ("AUTH secrets", wrong), ("AUTH secretsecret", wrong),
        ("AUTH \"\"", wrong), ("HELLO 3 AUTH default x", wrong),
        ("HELLO 3 AUTH default x FOO", "-ERR Syntax error in HELLO option 'FOO'\r\n"),
        ("HELLO 3 FOO", "-ERR Syntax error in HELLO option 'FOO'\r\n"),
        ("HELLO 9", "-NOPROTO unsupported protocol version\r\n"),
    ]) func `an unauthenticated client gets nothing`(request: String, reply: String) throws {
        let node = try node()
        let client = try node.open()
        #expect(node.ask("\(request)\r\n", client) == reply)
        #expect(node.ask("GET a\r\n", client) == (request == "QUIT" ? "" : Self.noAuth))
    }

    @Test(arguments: ["AUTH secret", "AUTH default secret", "HELLO 2 AUTH default secret"])
    func `the password opens everything until RESET`(login: String) throws {
        let node = try node()
        let client = try node.open()
        #expect(node.ask("HELLO\r\n", client).hasPrefix("-NOAUTH HELLO must be called with"))
        #expect(!node.ask("\(login)\r\n", client).hasPrefix("-"))
        #expect(
            node.ask("SET a 1\r\nAUTH x\r\nGET a\r\n", client)
                == "+OK\r\n\(Self.wrong)$1\r\n1\r\n")
        #expect(node.ask("RESET\r\nGET a\r\n", client) == "+RESET\r\n" + Self.noAuth)
    }

    @Test func `a login counts for what follows in the same pipeline`() throws {
        let node = try node()
        let client = try node.open()
        let value = String(repeating: "v", count: 20_000)
        #expect(
            node.ask("AUTH secret\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$20000\r\n\(value)\r\n", client)
                == "+OK\r\n+OK\r\n")
    }

    @Test(arguments: [
        ("*11\r\n", "-ERR Protocol error: unauthenticated multibulk length\r\n"),
        ("*2\r\n$16385\r\n", "-ERR Protocol error: unauthenticated bulk length\r\n"),
        ("*10\r\n$16384\r\n", ""),
    ]) func `unauthenticated clients cannot fill the memory`(input: String, reply: String) throws {
        let node = try node()
        #expect(node.ask(input, try node.open()) == reply)
    }

    @Test func `CONFIG SET changes the password for those who come later`() throws {
        let node = try SingleNode()
        let (old, new) = (try node.open(), try node.open())
        #expect(node.ask("AUTH x\r\n", old).hasPrefix("-ERR AUTH <password> called without any"))
        #expect(node.ask("AUTH default x\r\nAUTH joe x\r\n", old) == "+OK\r\n" + Self.wrong)
        #expect(node.ask("CONFIG SET requirepass one\r\nGET a\r\n", old) == "+OK\r\n$-1\r\n")
        #expect(node.ask("GET a\r\n", new) == "$-1\r\n")
        let anonymous = try node.open()
        #expect(node.ask("GET a\r\nAUTH two\r\n", anonymous) == Self.noAuth + Self.wrong)
        #expect(node.ask("CONFIG SET requirepass \"\"\r\n", old) == "+OK\r\n")
        let words = String(repeating: " b", count: 20)
        #expect(node.ask("GET a\r\nDEL a\(words)\r\n", anonymous) == "$-1\r\n:0\r\n")
        #expect(
            node.ask("CONFIG SET requirepass \"\\xff\"\r\n", old).hasPrefix(
                "-ERR CONFIG SET failed"))
    }
}
