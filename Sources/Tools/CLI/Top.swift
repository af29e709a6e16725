import Administration
import ArgumentParser
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein top`
struct Top: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows the load of the cluster, its nodes, groups and keys, live.",
        discussion:
            "Press q to quit. Without a terminal, or with -o json, it prints one report, or --count reports."
    )

    @OptionGroup var member: Member

    @Option(help: "Seconds between two reports.")
    var interval = 1.0

    @Option(help: "Stop after this many reports.")
    var count: Int?

    func validate() throws {
        guard (0.2...3600).contains(interval) else {
            throw ValidationError("--interval must be from 0.2 to 3600.")
        }
        guard count ?? 1 > 0 else { throw ValidationError("--count must be 1 or more.") }
    }

    private struct Report {
        let status: ClusterStatus
        let metrics, hotKeys: JSON

        init(_ admin: ClusterAdmin) async throws {
            async let status = admin.status()
            async let metrics = admin.metrics(seconds: 60) { Int(now(CLOCK_REALTIME)) }
            // A user who may not see the keys still gets the rest.
            async let hotKeys = try? admin.hotKeys()
            (self.status, self.metrics, self.hotKeys) = try await (
                status, metrics, hotKeys ?? .null
            )
        }
    }

    func run() throws {
        try member.administer(replySeconds: 2) { admin in
            var report = try await Report(admin)
            guard !Output.isJSON, isatty(STDOUT_FILENO) == 1, isatty(STDIN_FILENO) == 1 else {
                for number in 0..<(count ?? 1) {
                    if number > 0 {
                        try await Task.sleep(for: .seconds(interval))
                        report = try await Report(admin)
                    }
                    Output.result([
                        "status": report.status.json, "metrics": report.metrics,
                        "hot_keys": report.hotKeys,
                    ]) {
                        Self.lines(report, rows: 40) + [""]
                    }
                }
                return
            }
            Screen.enter()
            defer { Screen.leave() }
            var problem: String?
            for _ in 0..<(count ?? .max) {
                let rows = terminalSize(STDOUT_FILENO).rows
                let footer =
                    problem.map { Style.red("not current: \($0)") } ?? Style.faint("q: quit")
                Screen.draw(Self.lines(report, rows: rows - 2).prefix(rows - 2) + ["", footer])
                guard !Screen.wantsToQuit(within: interval) else { return }
                do {
                    report = try await Report(admin)
                    problem = nil
                } catch {
                    problem = "\(error)"
                }
            }
        }
    }

    private static func lines(_ report: Report, rows: Int) -> [String] {
        let samples = report.metrics["samples"].elements
        let last = samples.last ?? .null
        // On two lines, because one would not fit into 80 columns.
        var lines = Status.headline(report.status).split(separator: ": ", maxSplits: 1).map(
            String.init)
        lines.append("")
        lines += table(
            ["CLUSTER", "NOW", "LAST MINUTE"],
            [
                [
                    "commands/s", last["commands"].plain,
                    sparkline(samples.map { $0["commands"].integer ?? 0 }),
                ],
                [
                    "writes/s", last["writes"].plain,
                    sparkline(samples.map { $0["writes"].integer ?? 0 }),
                ],
                [
                    "p99", latency(last["p99"].integer),
                    sparkline(samples.map { $0["p99"].integer ?? 0 }),
                ],
            ])
        lines.append("")
        lines += table(
            [
                "NODE", "STATE", "LEADS", "CMD/S", "P50", "P99", "CPU", "CLIENTS", "MEMORY",
                "DISK FREE",
            ],
            report.status.nodes.map { node in
                let head = [
                    node.member.name, Status.state(of: node), "\(node.leaders)/\(node.replicas)",
                ]
                guard
                    let own = report.metrics["nodes"].elements.first(where: {
                        $0["name"].plain == node.member.name
                    })
                else { return head + Array(repeating: "", count: 7) }
                return head + [
                    own["commands"].plain, latency(own["p50"].integer), latency(own["p99"].integer),
                    "\((own["cpu_usec"].integer ?? 0) / 10_000) %", own["clients"].plain,
                    "\(FileSize(own["memory"].integer ?? 0))",
                    "\(FileSize(own["disk_free"].integer ?? 0))",
                ]
            })
        let keys = report.hotKeys["keys"].elements
        let space = max(2, rows - lines.count - 4)
        let groups = report.status.groups.dropFirst().sorted {
            ($0.verdict, $0.rate, $1.number) > ($1.verdict, $1.rate, $0.number)
        }.prefix(space - min(keys.count, space / 2))
        lines.append("")
        lines += table(
            [
                "GROUP (\(groups.count) OF \(report.status.groups.count - 1))", "SLOTS", "STATE",
                "LEADER", "ACCESSES/S", "SIZE",
            ],
            groups.map {
                [
                    "\($0.number)", $0.slots, Style.state($0.verdict.rawValue), $0.leader ?? "",
                    "\($0.rate)", "\(FileSize($0.bytes))",
                ]
            })
        guard !keys.isEmpty else { return lines }
        return lines + [""]
            + table(
                ["USES/S", "HOT KEY"],
                keys.prefix(space - groups.count).map {
                    [$0["rate"].plain, printable(Array($0["key"].plain.utf8))]
                })
    }

    private static func sparkline(_ values: [Int]) -> String {
        let bars = Array("▁▂▃▄▅▆▇█")
        let top = max(1, values.max() ?? 1)
        return Style.cyan(String(values.suffix(54).map { bars[$0 * 7 / top] }))
    }
}

/// The terminal's alternate screen, with keys read one by one.
private enum Screen {
    /// Written once, before the signal handlers that read it are installed.
    private nonisolated(unsafe) static var saved = termios()

    static func enter() {
        tcgetattr(STDIN_FILENO, &saved)
        var raw = saved
        raw.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
        tcsetattr(STDIN_FILENO, TCSANOW, &raw)
        for number in [SIGTERM, SIGHUP, SIGINT] {
            signal(number) { number in
                Screen.leave()
                _exit(128 + number)
            }
        }
        // Also hides the cursor, and cuts long lines off.
        put("\u{1B}[?1049h\u{1B}[?25l\u{1B}[?7l")
    }

    /// Safe in a signal handler.
    static func leave() {
        put("\u{1B}[?7h\u{1B}[?25h\u{1B}[?1049l")
        tcsetattr(STDIN_FILENO, TCSANOW, &saved)
    }

    private static func put(_ codes: StaticString) {
        write(STDOUT_FILENO, codes.utf8Start, codes.utf8CodeUnitCount)
    }

    /// Overwrites the old lines instead of clearing them first, which would flicker.
    static func draw(_ lines: [String]) {
        print("\u{1B}[H" + lines.joined(separator: "\u{1B}[K\n") + "\u{1B}[J", terminator: "")
        fflush(nil)
    }

    /// True for q, Ctrl-C, Ctrl-D and the end of the input.
    static func wantsToQuit(within seconds: Double) -> Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&input, 1, Int32(seconds * 1000)) > 0 else { return false }
        var key: UInt8 = 0
        return read(STDIN_FILENO, &key, 1) <= 0 || [UInt8(ascii: "q"), 3, 4].contains(key)
    }
}
