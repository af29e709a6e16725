import Bytes
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

/// INFO histograms, and the figures of INFO raft that monitoring uses.
@Suite struct HistogramTests {
    /// The values in a line of INFO: `name:a=1,b=2`.
    private static func values(_ name: String, in info: String) -> [String: Double] {
        guard let line = info.split(separator: "\r\n").first(where: { $0.hasPrefix(name + ":") })
        else { return [:] }
        var values: [String: Double] = [:]
        for fact in line.dropFirst(name.count + 1).split(separator: ",") {
            let pair = fact.split(separator: "=", maxSplits: 1)
            values[String(pair[0])] = Double(pair[1])
        }
        return values
    }

    @Test func `each stage of a write has its time`() throws {
        let node = try SingleNode()
        let client = try node.open()
        func histogram(_ name: String) -> [String: Double] {
            Self.values(name, in: node.ask("INFO histograms\r\n", client))
        }
        let names = ["queue", "sync", "replicate", "apply", "reply"].map { "\($0)_usec_group1" }
        let before = names.map(histogram)
        #expect(histogram("write_usec").isEmpty)

        node.isDiskFast = false
        node.send("SET a 1\r\n", client)
        node.advance(milliseconds: 30)
        node.endTurn()
        node.advance(milliseconds: 10)
        let batch = node.undurable.removeLast()
        node.engine.logDurable(written: batch, synced: batch, now: node.now)
        node.advance(milliseconds: 3)
        node.endTurn(carriedOutIn: .milliseconds(1))
        #expect(node.output(client) == "+OK\r\n")
        node.isDiskFast = true
        _ = node.ask("GET a\r\nGET b\r\n", client)

        for (place, milliseconds) in [30.0, 10, 10, 3, 1].enumerated() {
            let after = histogram(names[place])
            func rise(_ value: String) -> Double { after[value]! - (before[place][value] ?? 0) }
            #expect(rise("count") == 1, "\(names[place])")
            #expect(rise("sum") == milliseconds * 1000, "\(names[place])")
            #expect(rise("8388.608") == (milliseconds < 8 ? 1 : 0), "\(names[place])")
            #expect(rise("33554.432") == 1, "\(names[place])")
        }
        #expect(histogram("write_usec")["count"] == 1)
        #expect(histogram("write_usec")["sum"] == 40_000)
        #expect(histogram("read_usec")["count"] == 2)
        #expect(histogram("read_usec")["4.096"] == 2)
        #expect(histogram("command_usec_get") == histogram("read_usec"))
    }

    @Test func `only INFO everything and INFO histograms have the histograms`() throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("SET a 1\r\n", client)
        for (ask, has) in [
            ("INFO", false), ("INFO all", false), ("INFO everything", true),
            ("INFO histograms", true),
        ] {
            let info = node.ask(ask + "\r\n", client)
            #expect(info.contains("# Histograms\r\n") == has, "\(ask)")
            #expect(info.contains("write_usec:") == has, "\(ask)")
        }
    }

    @Test func `the host's syncs are reported`() throws {
        let node = try SingleNode()
        var facts = HostFacts()
        facts.syncTimes.record(.milliseconds(3), times: 2)
        node.engine.update(facts, now: node.now)
        let info = node.ask("INFO histograms\r\n", try node.open())
        let syncs = Self.values("fsync_usec", in: info)
        #expect(syncs["count"] == 2 && syncs["sum"] == 6000)
    }

    @Test func `leader changes, unanswered and failed writes count by group`() throws {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .milliseconds(300) }
        let leader = cluster.leader()!
        let client = try cluster.open(leader)
        func group(_ client: EngineCluster.Client) -> [String: Double] {
            Self.values("raft_group1", in: cluster.ask("INFO raft\r\n", client))
        }
        #expect(group(client)["leader_changes"] == 1)
        #expect(group(client)["unacknowledged_writes"] == 0)

        cluster.isolate(leader)
        cluster.send("SET a 1\r\n", client)
        cluster.run(milliseconds: 100)
        let other = try cluster.open(leader)
        #expect(group(other)["unacknowledged_writes"] == 1)
        cluster.run(milliseconds: 1000)
        #expect(cluster.output(client).hasPrefix("-UNCERTAIN"))
        #expect(group(other)["failed_writes"] == 1)

        cluster.heal()
        #expect(cluster.run { cluster.isServing() })
        #expect(group(client)["leader_changes"] == 2)
        #expect(group(client)["unacknowledged_writes"] == 0)
    }

    @Test func `traffic and round trips count by peer`() throws {
        let cluster = try EngineCluster.formed()
        let leader = cluster.leader()!
        let client = try cluster.open(leader)
        let value = String(repeating: "x", count: 5000)
        #expect(cluster.ask(command("SET", "a", value), client) == "+OK\r\n")
        let info = cluster.ask("INFO everything\r\n", client)
        var (sent, received) = (0.0, 0.0)
        for peer in 0..<3 where peer != leader {
            let facts = Self.values("raft_peer_n\(peer + 1)", in: info)
            #expect(facts["sent_bytes"]! > 5000)
            #expect(facts["received_bytes"]! > 0)
            sent += facts["sent_bytes"]!
            received += facts["received_bytes"]!
            #expect(Self.values("round_trip_usec_n\(peer + 1)", in: info)["count"]! > 0)
        }
        // The greeting of a link belongs to nobody yet.
        func total(_ name: String) -> Double {
            let line = info.split(separator: "\r\n").first { $0.hasPrefix(name + ":") }!
            return Double(line.dropFirst(name.count + 1))!
        }
        #expect(sent <= total("peer_output_bytes") && sent > total("peer_output_bytes") / 2)
        #expect(received <= total("peer_input_bytes"))
    }
}
