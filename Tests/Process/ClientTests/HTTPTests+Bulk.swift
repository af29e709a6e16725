import Foundation
import Skein
import TestSupport
import Testing

extension HTTPTests {
    @Test func `a batch says what became of each operation`() async throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        func batch(_ operations: String, _ query: String = "") -> String {
            http.ask("/api/batch" + query, json(#"{"operations":[\#(operations)]}"#))
        }
        #expect(
            batch(
                #"{"op":"set","key":"a","value":"1"},{"op":"set","key":"a","value":"2","ttl":60},"#
                    + #"{"op":"get","key":"a"},{"op":"delete","key":"a"},{"op":"get","key":"a"}"#)
                == #"200 {"failed":0,"results":[{"status":200},{"status":200},"#
                + #"{"found":true,"status":200,"value":"2"},{"found":true,"status":200},"#
                + #"{"found":false,"status":200}],"succeeded":5}"#)

        let client = try SkeinClient(nodes: cluster.nodes)
        try await client.command("RPUSH", "list", "x")
        await client.close()
        let wrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"
        #expect(
            batch(#"{"op":"get","key":"list"},{"op":"set","key":"b","value":"1"}"#)
                == #"207 {"error":"\#(wrongType)","failed":1,"results":[{"error":"\#(wrongType)","#
                + #""status":409},{"status":200}],"succeeded":1}"#)
        #expect(batch(#"{"op":"get","key":"list"}"#).hasPrefix("409 "))

        // One that is malformed keeps the others from being executed.
        #expect(
            batch(#"{"op":"delete","key":"b"},{"op":"set","key":"c"}"#)
                == #"400 {"error":"operation 2: \"value\" is missing"}"#)
        #expect(http.ask("/get/b") == #"200 "1""#)
        #expect(batch(#"{"op":"incr","key":"b"}"#).hasPrefix("400 "))
        let many = [String](repeating: #"{"op":"get","key":"b"}"#, count: 1001)
        #expect(batch(many.joined(separator: ",")).hasPrefix("400 "))
        #expect(
            batch(#"{"op":"set","key":"/w==","value":"/w=="}"#, "?encoding=base64").hasPrefix(
                "200 "))
        #expect(http.ask("/get/%FF?encoding=base64") == #"200 "/w==""#)
    }

    @Test func `a short request for many large values needs little memory`() async throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        let client = try SkeinClient(nodes: cluster.nodes)
        let value = String(repeating: "v", count: 1 << 20)
        for number in 10..<70 { try await client.command("SET", "k\(number)", value) }
        await client.close()
        let gets = (10..<70).map { #"{"op":"get","key":"k\#($0)"}"# }.joined(separator: ",")
        let batch = http.ask("/api/batch", json(#"{"operations":[\#(gets)]}"#))
        #expect(batch.hasPrefix("207 ") && batch.hasSuffix(#""status":413}],"succeeded":8}"#))
        let page = http.ask("/api/list?prefix=k&limit=1000")
        #expect(
            page.hasPrefix(#"200 {"cursor":"#) && (8 << 20..<10 << 20).contains(page.utf8.count))
        let peak = try http.peakMemory()
        #expect(peak < 150, "\(peak) MB")
        print("measured: gateway's peak memory for a batch and a list of 60 MB = \(peak) MB")
    }

    /// The pairs are larger than the memory that the gateway may use.
    @Test(.enabled(if: runsSlowTests, "slow"))
    func `a large upload comes back by a download, and neither needs much memory`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        let folder = FileManager.default.temporaryDirectory.appending(
            path: "skein-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let filler = String(repeating: "0123456789abcdef", count: 250)
        let pairs = (0..<50_000).map {
            #"{"key":"up:\#($0)","value":"\#($0 % 100 == 0 ? filler + filler + filler + filler + filler : filler)"}"#
        }
        let file = folder.appending(path: "up")
        try (pairs.joined(separator: "\n") + "\n").write(
            to: file, atomically: true, encoding: .utf8)
        #expect(
            http.ask("/api/import", "-X POST -T '\(file.path)'")
                == #"200 {"failed":0,"failures":[],"succeeded":50000}"#)
        #expect(http.ask("/set/other", json(#""1""#)).hasPrefix("200 "))
        #expect(
            http.ask("/api/export?prefix=up:", "-o '\(folder.path)/down'").hasPrefix("200 "))
        try mustRun("cd '\(folder.path)' && sort -u up >a && sort -u down >b && cmp a b")
        let peak = try http.peakMemory()
        #expect(peak < 150, "\(peak) MB")
        print("measured: gateway's peak memory for 200 MB up and down = \(peak) MB")
    }

    @Test func `a download keeps expiry times, and an upload restores them`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        func upload(_ lines: [String]) -> String {
            let input = "printf '\(lines.joined(separator: #"\n"#))'"
            return http.ask("/api/import", "--data-binary @-", input: input)
        }
        func download(_ key: String) -> String {
            String(http.ask("/api/export?prefix=\(key)").dropFirst("200 ".count))
        }
        func life(of key: String) throws -> Double? {
            let line = try JSONSerialization.jsonObject(with: Data(download(key).utf8))
            return (line as? [String: Any])?["ttl"] as? Double
        }
        // Empty and long values are read by another command.
        let values = ["short": "v", "empty": "", "long": String(repeating: "v", count: 20_000)]
        let lines = values.map { #"{"key":"\#($0)","value":"\#($1)","ttl":900}"# }
        #expect(upload(lines + [#"{"key":"kept","value":"v"}"#]).hasPrefix("200 "))
        #expect(upload((["kept"] + values.keys).map(download)).hasPrefix("200 "))
        for key in values.keys { #expect((600...900).contains(try life(of: key) ?? 0), "\(key)") }
        #expect(try life(of: "kept") == nil)
    }

    @Test func `an upload names the lines that it does not store`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0], "--max-body", "1000")
        func upload(_ lines: String, _ query: String = "") -> String {
            http.ask("/api/import" + query, "--data-binary @-", input: "printf '\(lines)'")
        }
        #expect(
            upload(#"{"key":"a","value":"1"}\n\n{"key":"b"}\nx\r\n{"key":"a","value":"2"}"#)
                == #"207 {"error":"\"value\" is missing","failed":2,"failures":["#
                + #"{"error":"\"value\" is missing","line":3,"status":400},"#
                + #"{"error":"the body is not JSON","line":4,"status":400}],"succeeded":2}"#)
        #expect(http.ask("/get/a") == #"200 "2""#)
        #expect(upload("x").hasPrefix("400 "))
        #expect(upload("").hasPrefix("400 "))
        func uploadValue(_ length: Int) -> String {
            let input =
                #"{ printf '{"key":"c","value":"1"}\n{"key":"d","value":"'; head -c \#(length) /dev/zero | tr '\0' x; "#
                + #"printf '"}\n{"key":"e","value":"1"}'; }"#
            return http.ask("/api/import", "--data-binary @-", input: input)
        }
        let tooLong =
            #"207 {"error":"the line is too long","failed":1,"failures":["#
            + #"{"error":"the line is too long","line":2,"status":413}],"#
        #expect(uploadValue(2000) == tooLong + #""succeeded":2}"#)
        // So long that its end is not searched.
        #expect(uploadValue(1_000_000) == tooLong + #""next_line":3,"succeeded":1}"#)

        // Not all is text: a download says so, and an upload understands it.
        #expect(upload(#"{"key":"/w==","value":"/w=="}"#, "?encoding=base64").hasPrefix("200 "))
        let binary = #"{"encoding":"base64","key":"/w==","value":"/w=="}"#
        #expect(http.ask("/api/export?prefix=%FF") == "200 " + binary)
        #expect(http.ask("/store/%FF", "-X DELETE").hasPrefix("200 "))
        #expect(upload(binary).hasPrefix("200 "))
        #expect(
            http.ask("/api/export?prefix=%FF&encoding=base64")
                == #"200 {"key":"/w==","value":"/w=="}"#)
    }
}
