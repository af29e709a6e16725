import Foundation
import TestSupport
import Testing

private let root = repositoryRoot.path
private let folder = root + "/conf/monitoring"

extension HTTPTests {
    /// `GET /metrics`, and whether alerts and dashboard find there what they ask for.
    @Suite(.enabled(if: isInstalled("prometheus") && isInstalled("promtool"), "no prometheus"))
    struct MetricsTests {
        /// A process that ends with the last reference.
        private final class Running {
            private let process = Process()

            init(_ path: String, _ arguments: [String]) throws {
                process.executableURL = URL(filePath: path)
                process.arguments = arguments
                process.standardError = FileHandle.nullDevice
                try runUnblocked(process)
            }

            deinit {
                process.terminate()
                process.waitUntilExit()
            }
        }

        /// Gateways beside all nodes, and a Prometheus with our configuration that scrapes them.
        private final class Monitored {
            let cluster: ExampleCluster
            let ports: [Int]
            private let port: Int
            /// A temporary directory.
            let data = FileManager.default.temporaryDirectory
                .appending(path: "skein-metrics-\(UUID().uuidString)").path
            private var processes: [Running] = []

            init() throws {
                cluster = try ExampleCluster(options: "--region a")
                let base = Int.random(in: 2300..<2390) * 10
                ports = [base, base + 1, base + 2]
                port = base + 3
                for (node, port) in zip(cluster.nodes, ports) {
                    processes.append(
                        try Running(
                            GatewayProcess.binary, ["--node", node, "--port", "\(port)"]))
                }
                try mustRun("mkdir '\(data)'")
                var text = try String(contentsOfFile: folder + "/prometheus.yml", encoding: .utf8)
                for (example, port) in zip(8081...8083, ports) {
                    text = text.replacingOccurrences(of: ":\(example)", with: ":\(port)")
                }
                text = text.replacingOccurrences(of: "15s", with: "1s")
                    .replacingOccurrences(of: "- alerts.yml", with: "- \(folder)/alerts.yml")
                let file = data + "/prometheus.yml"
                try text.write(toFile: file, atomically: true, encoding: .utf8)
                processes.append(
                    try Running(
                        "/usr/bin/env",
                        [
                            "prometheus", "--config.file=\(file)", "--log.level=error",
                            "--storage.tsdb.path=\(data)/series",
                            "--web.listen-address=127.0.0.1:\(port)",
                        ]))
                for node in ports.indices { try waitUntil { try !scrape(node).isEmpty } }
            }

            deinit {
                processes.removeAll()
                try? FileManager.default.removeItem(atPath: data)
            }

            func scrape(_ node: Int) throws -> String {
                try shell("curl -sf -m 20 http://127.0.0.1:\(ports[node])/metrics").output
            }

            /// What Prometheus answers; an expression without a result gives nothing.
            func query(_ expression: String) throws -> String {
                try shell(
                    "promtool query instant http://127.0.0.1:\(port) '\(expression)' 2>&1"
                ).output
            }

            func rules() throws -> String {
                try shell("curl -s http://127.0.0.1:\(port)/api/v1/rules").output
            }

            /// Commands of the kinds that the dashboard and the alerts need, through all nodes.
            func work() throws {
                for node in cluster.nodes {
                    try mustRun(
                        """
                        printf 'SET a 1\\nSET b 1 PX 1\\nSET c 1 EX 1000\\nGET a\\nGET none\\nLPUSH a 1\\n' |
                            redis-cli -p \(node.split(separator: ":")[1])
                        redis-cli -p \(node.split(separator: ":")[1]) SKEIN.ETCD GRANT default 0 600
                        """)
                }
            }
        }

        /// All expressions in a tree of JSON.
        private static func expressions(_ tree: Any) -> [String] {
            if let list = tree as? [Any] { return list.flatMap(expressions) }
            guard let object = tree as? [String: Any] else { return [] }
            return object.flatMap { name, value in
                name == "expr" ? [value as? String ?? ""] : expressions(value)
            }
        }

        @Test func `alerts and dashboard find all their series in a running cluster`() throws {
            let monitored = try Monitored()
            let dashboard = try JSONSerialization.jsonObject(
                with: Data(contentsOf: URL(filePath: folder + "/dashboard.json")))
            var missing = Self.expressions(dashboard).map {
                $0.replacingOccurrences(of: "$job", with: "skein")
                    .replacingOccurrences(of: "$instance", with: ".+")
                    .replacingOccurrences(of: "$__rate_interval", with: "10s")
            }
            #expect(missing.count > 30)
            // Rates need two scrapes, and some series begin with the first command.
            for _ in 0..<30 where !missing.isEmpty {
                try monitored.work()
                missing = try missing.filter { !(try monitored.query($0)).contains("=>") }
            }
            // Only set with maxmemory.
            #expect(missing.filter { !$0.hasPrefix("redis_memory_max_bytes") } == [])

            let scrapes = try (0..<3).map(monitored.scrape).joined()
            let names = Set(
                scrapes.split(separator: "\n").map { $0.prefix { $0 != "{" && $0 != " " } })
            let alerts = try String(contentsOfFile: folder + "/alerts.yml", encoding: .utf8)
            let used = alerts.matches(of: /((?:redis|etcd|skein)_\w+){/).map(\.1)
            #expect(used.count > 15)
            #expect(used.filter { !names.contains($0) } == [])
            let rules = try monitored.rules()
            #expect(rules.contains(#""health":"ok""#) && !rules.contains(#""health":"err""#))
        }

        @Test func `promtool accepts the metrics, the alerts and the configuration`() throws {
            let monitored = try Monitored()
            try monitored.work()
            let file = monitored.data + "/metrics"
            for node in 0..<3 {
                let text = try monitored.scrape(node)
                #expect(text.contains("\nredis_up 1\n"))
                try text.write(toFile: file, atomically: true, encoding: .utf8)
                // 3: there are remarks. They may only concern names that others have given.
                let (code, remarks) = try shell(
                    "promtool check metrics <'\(file)' 2>&1")
                #expect(code == 0 || code == 3, "\(remarks)")
                let ours = remarks.split(separator: "\n").filter {
                    !$0.hasPrefix("redis_") && !$0.hasPrefix("etcd_") || $0.contains("help")
                }
                #expect(ours == [])
            }
            try mustRun("promtool check config '\(folder)/prometheus.yml'")
            try mustRun("cd '\(folder)' && promtool test rules alerts.test.yml")
        }

        @Test func `a scrape says that the node is down`() throws {
            let monitored = try Monitored()
            #expect(try monitored.scrape(0).contains("\nredis_up 1\n"))
            try monitored.cluster.run("kill", 1)
            let text = try monitored.scrape(0)
            #expect(text.contains("redis_up 0\n"))
            #expect(!text.contains("redis_connected_clients"))
            try monitored.cluster.run("start-node", 1)
            try waitUntil { try monitored.scrape(0).contains("\nredis_up 1\n") }
            #expect(try monitored.scrape(0).contains("\nredis_up 1\n"))
        }
    }
}
