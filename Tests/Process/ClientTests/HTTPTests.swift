import Foundation
import Skein
import TestSupport
import Testing

/// The gateway beside a real cluster, asked by curl.
@Suite(
    .serialized,
    .enabled(if: GatewayProcess.mayRun, "no gateway: run scripts/build --http first"),
    .timeLimit(.minutes(5)))
struct HTTPTests {
    @Test func `the documented requests have the documented answers, also when the leader dies`()
        throws
    {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        #expect(
            http.ask("/api/set", "-X POST " + json(#"{"key":"a","value":"grün"}"#))
                == #"200 {"success":true}"#)
        // The node of the gateway stays.
        let leader = try cluster.leader()
        if let leader, leader != 1 { try cluster.run("kill", leader) }
        #expect(http.ask("/api/get?key=a") == #"200 {"found":true,"value":"grün"}"#)
        #expect(http.ask("/api/get?key=b") == #"200 {"found":false,"value":null}"#)
        if let leader, leader != 1 { try cluster.run("start-node", leader) }
        #expect(http.ask("/api/list?prefix=a") == #"200 {"pairs":[{"key":"a","value":"grün"}]}"#)
        #expect(http.ask("/api/delete?key=a", "-X DELETE") == #"200 {"success":true}"#)

        #expect(
            http.ask("/store", "-X PUT " + json(#"{"key":"x/y","value":"1","ttl":100}"#))
                == #"200 {"status":"success"}"#)
        #expect(http.ask("/store/x/y") == #"200 {"value":"1"}"#)
        #expect(http.ask("/store/x%2Fy", "-X DELETE") == #"200 {"status":"success"}"#)
        #expect(http.ask("/store/x/y") == #"404 {"error":"Key not found"}"#)

        #expect(http.ask("/set/k", "-X PUT " + json(#""v""#)) == #"200 {"success":true}"#)
        #expect(http.ask("/get/k") == #"200 "v""#)
        #expect(http.ask("/get/k?consistency=1ms") == #"200 "v""#)
        #expect(http.ask("/get/k?consistency=eventual") == #"200 "v""#)
        #expect(
            try shell("redis-cli -p \(cluster.base) INFO | grep -q '^stale_reads:[1-9]'").code == 0)
        #expect(http.ask("/get/k?consistency=0ms").hasPrefix("400 "))
        #expect(
            http.ask(
                "/api/set?encoding=base64",
                "-X POST " + json(#"{"key":"Yg==","value":"/w=="}"#))
                == #"200 {"success":true}"#)
        #expect(http.ask("/store/b").hasPrefix("422 "))
        #expect(http.ask("/store/b?encoding=base64") == #"200 {"value":"/w=="}"#)
        #expect(
            http.ask("/store", "-X PUT " + json(#"{"key":"t","value":"1","ttl":9500000000}"#))
                .hasPrefix("200 "))
        // What a browser sends for a page of somebody else.
        #expect(http.ask("/api/get?key=b", "-H 'Origin: http://example.com'").hasPrefix("403 "))
        #expect(http.ask("/api/get?key=b", "-H 'Host: example.com'").hasPrefix("403 "))
        waitUntil { http.ask("/health") == #"200 {"status":"ok"}"# }
        #expect(http.ask("/health") == #"200 {"status":"ok"}"#)
        #expect(http.ask("/api/stats").contains(#""node":"n1""#))
    }

    @Test func `a node starts its gateway, again if it is killed, and ends it`() throws {
        let port = Int.random(in: 22100..<22900)
        let cluster = try ExampleCluster(options: "--http-port \(port)")
        func get() -> String {
            let url = "http://127.0.0.1:\(port)/api/get?key=a"
            return
                (try? shell("curl -s --retry 20 --retry-delay 1 --retry-connrefused '\(url)'")
                .output) ?? ""
        }
        #expect(get() == #"{"found":false,"value":null}"#)
        func process() throws -> String {
            // The brackets keep the pattern from matching the shell that runs pgrep.
            try shell("pgrep -f '[s]kein-gateway .*--port \(port) '").output
        }
        try mustRun("kill -9 \(process())")
        let killed = ContinuousClock.now
        #expect(get() == #"{"found":false,"value":null}"#)
        #expect(ContinuousClock.now - killed < .seconds(5))
        try cluster.run("kill", 1)
        try waitUntil { try process().isEmpty }
        #expect(try process().isEmpty)
    }

    @Test(.enabled(if: runsSlowTests, "slow"))
    func `without a leader requests fail with 503, and change nothing`() async throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        try await storeLargeValues(cluster)
        let download = slowDownload(http)
        sleep(1)
        for node in 2...3 { try cluster.run("kill", node) }
        // A leader may answer reads until its lease ends.
        waitUntil { !http.ask("/health").hasPrefix("200 ") }
        #expect(http.ask("/health").hasPrefix("503 "))
        #expect(http.ask("/livez").hasPrefix("200 "))
        let reply = http.ask("/api/set", "-i -X POST " + json(#"{"key":"a","value":"1"}"#))
        #expect(reply.hasPrefix("503 ") || reply.hasPrefix("504 "))
        // An upload ends with the first part that cannot be stored, and says where.
        let lines = "seq 3000 | sed 's/.*/{\"key\":\"&\",\"value\":\"1\"}/'"
        let upload = http.ask("/api/import", "-X POST -T -", input: lines)
        #expect(upload.hasPrefix("503 ") || upload.hasPrefix("504 "), "\(upload.prefix(200))")
        #expect(upload.contains(#""failed":1000,"#) && upload.contains(#""next_line":1001,"#))
        let code = try await download.value
        #expect(code == 18)
    }

    private func storeLargeValues(_ cluster: ExampleCluster) async throws {
        let client = try SkeinClient(nodes: cluster.nodes)
        let value = [UInt8](repeating: UInt8(ascii: "x"), count: 1_000_000)
        for number in 0..<40 { try await client.set("large:\(number)", to: value) }
        await client.close()
    }

    /// The exit code of curl: 18 if the download could not be completed.
    private func slowDownload(_ http: GatewayProcess) -> Task<Int32, any Error> {
        let command =
            "curl -s -m 60 --limit-rate 1M -o /dev/null http://127.0.0.1:\(http.port)/api/export"
        return Task.detached { try shell(command).code }
    }

    @Test(.enabled(if: runsSlowTests, "slow"))
    func `the gateway stops in time although a download is in progress`() async throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        try await storeLargeValues(cluster)
        let download = slowDownload(http)
        sleep(1)
        let begun = ContinuousClock.now
        http.stop()
        #expect(ContinuousClock.now - begun < .seconds(20))
        let code = try await download.value
        #expect(code == 18)
    }

    /// One curl process sends them all.
    @Test func `each malformed request is the caller's fault`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        let paths = [
            "/api/set", "/api/get", "/api/delete", "/api/list?limit=x", "/api/get?key=%2", "/store",
            "/store/", "/set/k", "/nope", "/api/get?key=a&encoding=rot13", "/api/list?cursor=-1",
        ]
        let bodies = [
            "", "{", "[]", "null", #"{\"key\":1,\"value\":\"a\"}"#, #"{\"key\":\"a\"}"#,
            #"{\"key\":\"a\",\"value\":\"b\",\"ttl\":-1}"#, #"{\"value\":\"a\"}"#, "\\u0001",
        ]
        var requests: [String] = []
        for number in 0..<10_000 {
            let body = bodies[number % bodies.count]
            let path = paths[number / bodies.count % paths.count]
            let method = ["POST", "PUT", "PATCH", "POST"][number / 99 % 4]
            requests.append(
                "url = \"http://127.0.0.1:\(http.port)\(path)\"\nrequest = \(method)\ndata = \"\(body)\"\n"
                    + "write-out = \"%{http_code}\\n\"\noutput = /dev/null\nsilent\n")
        }
        let file = FileManager.default.temporaryDirectory.appending(
            path: "skein-\(UUID().uuidString)")
        try requests.joined(separator: "next\n").write(to: file, atomically: true, encoding: .utf8)
        defer { try? FileManager.default.removeItem(at: file) }
        let replies = try shell("curl -K '\(file.path)'").output.split(separator: "\n")
        #expect(replies.count == 10_000)
        #expect(replies.allSatisfy { $0.hasPrefix("4") }, "\(Set(replies))")
        #expect(http.ask("/api/list") == #"200 {"pairs":[]}"#)
    }
}
