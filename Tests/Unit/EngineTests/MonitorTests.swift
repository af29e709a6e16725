import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Sessions

/// MONITOR, and the way by which bytes reach clients that ask for nothing.
@Suite struct MonitorTests {
    /// The lines without their times.
    private func lines(_ output: String) -> [String] {
        output.split(separator: "\r\n").map { line in
            line.contains(" [") ? String(line.drop { $0 != "[" }) : String(line)
        }
    }

    /// Lines of redis-server 7.0.
    @Test func `a monitor sees the commands of all clients`() throws {
        let node = try SingleNode()
        let (monitor, client) = (try node.open(), try node.open())
        #expect(node.ask("MONITOR\r\n", monitor) == "+OK\r\n")
        let requests = [
            "set a \"x\\ny\\xff\\\\\"", "get a", "nosuch", "get a b", "config get timeout",
            "auth u secret", "hello 2 auth default secret setname n", "multi", "incr b", "time",
            "exec",
        ]
        for request in requests { _ = node.ask("\(request)\r\n", client) }
        let output = node.output(monitor)
        #expect(output.hasPrefix("+1"))
        let from = "[0 t:1] "
        #expect(
            lines(output)
                == [
                    #""set" "a" "x\ny\xff\\""#, #""get" "a""#, #""auth" "(redacted)" "(redacted)""#,
                    #""hello" "2" "auth" "(redacted)" "(redacted)" "setname" "n""#, #""multi""#,
                    #""incr" "b""#, #""time""#, #""exec""#,
                ].map { from + $0 })
        #expect(node.ask("CLIENT LIST\r\n", client).contains(" flags=O "))
    }

    @Test func `RESET ends it, and a closed monitor is forgotten`() throws {
        let node = try SingleNode()
        let (monitor, client) = (try node.open(), try node.open())
        #expect(node.ask("MONITOR\r\nRESET\r\n", monitor) == "+OK\r\n+RESET\r\n")
        #expect(node.ask("SET a 1\r\n", client) == "+OK\r\n")
        #expect(node.output(monitor) == "")
        #expect(node.ask("MONITOR\r\n", monitor) == "+OK\r\n")
        node.engine.close(monitor)
        #expect(node.ask("GET a\r\n", client) == "$1\r\n1\r\n")
        #expect(node.engine.clients.dispatcher.monitors.isEmpty)
    }

    @Test func `a monitor that does not read is closed at its limit`() throws {
        var configuration = Configuration()
        configuration.clientOutputBufferLimit.normal.hardBytes = 100_000
        let node = try SingleNode(configuration)
        let (monitor, client) = (try node.open(), try node.open())
        #expect(node.ask("MONITOR\r\n", monitor) == "+OK\r\n")
        let value = String(repeating: "v", count: 10_000)
        for _ in 0..<10 { #expect(node.ask("SET a \(value)\r\n", client) == "+OK\r\n") }
        let seen = node.engine.output(of: monitor)
        #expect(40_000..<50_000 ~= seen)
        for _ in 0..<15 { #expect(node.ask("SET a \(value)\r\n", client) == "+OK\r\n") }
        #expect(node.engine.outbox.sessionsToDrop.contains(monitor))
    }
}
