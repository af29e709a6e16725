import Foundation
import Skein
import TestSupport
import Testing

extension HTTPTests {
    /// Nil if there are only loopback addresses.
    private static let ownAddress = (try? shell("hostname -I").output)?
        .split(whereSeparator: \.isWhitespace).first { !$0.contains(":") }.map(String.init)

    @Test(.enabled(if: ownAddress != nil, "not applicable: only loopback addresses"))
    func `protected-mode of the node holds for the gateway's callers`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0], "--bind", "0.0.0.0")
        let host = try #require(Self.ownAddress)
        func set(_ value: String) throws {
            try mustRun("redis-cli -p \(cluster.base) CONFIG SET protected-mode \(value) | grep OK")
            sleep(2)
        }
        let refusal = http.ask("/get/a", host: host)
        #expect(refusal.hasPrefix("403 ") && refusal.contains("set protected-mode no"))
        #expect(http.ask("/livez", host: host).hasPrefix("403 "))
        #expect(http.ask("/get/a").hasPrefix("404 "))
        try set("no")
        #expect(http.ask("/get/a", host: host).hasPrefix("404 "))
        try set("yes")
        #expect(http.ask("/get/a", host: host).hasPrefix("403 "))
        try set("no")
        // Nobody can say whether it still is off.
        try cluster.run("kill", 1)
        sleep(2)
        #expect(http.ask("/livez", host: host).hasPrefix("503 "))
        #expect(http.ask("/livez").hasPrefix("200 "))
    }

    @Test func `with a password each request needs it`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        // The client of an open connection stays logged in.
        #expect(http.ask("/set/a", "-X PUT -d '\"1\"'").hasPrefix("200 "))
        http.stop()
        try mustRun("redis-cli -p \(cluster.base) CONFIG SET requirepass secret | grep OK")
        let locked = try GatewayProcess(cluster.nodes[0])
        for path in ["/get/a", "/api/stats", "/metrics", "/api/export"] {
            #expect(locked.ask(path).hasPrefix("401 "), "\(path)")
            #expect(locked.ask(path, "-u default:wrong").hasPrefix("401 "), "\(path)")
            #expect(locked.ask(path, "-u default:secret").hasPrefix("200 "), "\(path)")
        }
        #expect(locked.ask("/get/a", "-H 'Authorization: Bearer secret'") == "200 \"1\"")
        #expect(locked.ask("/readyz").hasPrefix("200 "))
        try cluster.run("kill", 2)
        try cluster.run("kill", 3)
        sleep(2)
        #expect(locked.ask("/readyz").hasPrefix("503 "))
    }

    @Test func `callers that are slow or too many cannot block the gateway`() async throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(
            cluster.nodes[0], "--idle-timeout", "1", "--max-connections", "1")
        func bash(_ script: String) throws -> String {
            try shell("bash -c 'exec 3<>/dev/tcp/127.0.0.1/\(http.port); \(script)'").output
        }
        // Each ends because the gateway closes the connection, not by `timeout`.
        for start in [
            "", "GET /livez HT", #"POST /api/set HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"#,
        ] {
            let begun = ContinuousClock.now
            let end = try bash("printf %b \"\(start)\" >&3; timeout 20 cat <&3; echo $?")
            let seconds = ContinuousClock.now - begun
            #expect(end != "124\n")
            #expect(seconds < .seconds(10), "\(start)")
        }
        // The second connection is served when the first one has ended.
        let url = "http://127.0.0.1:\(http.port)/livez"
        let next = try bash(
            "curl -s -m 10 -o /dev/null -w \"%{http_code} %{time_total}\" \(url)"
        ).split(separator: " ")
        #expect(next.first == "200")
        #expect(try #require(next.last.flatMap { Double($0) }) > 0.5)

        // One who stops reading a reply.
        let client = try SkeinClient(nodes: cluster.nodes)
        let value = [UInt8](repeating: UInt8(ascii: "x"), count: 1_000_000)
        for number in 0..<50 { try await client.set("large:\(number)", to: value) }
        await client.close()
        let request = #"GET /api/export HTTP/1.1\r\nHost: localhost\r\n\r\n"#
        let read = try bash("printf \"\(request)\" >&3; sleep 5; timeout 20 cat <&3 | wc -c")
        let count = try #require(Int(read.trimmingCharacters(in: .newlines)))
        #expect(count < 40_000_000)
    }
}
