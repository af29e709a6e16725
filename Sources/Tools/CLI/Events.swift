import Administration
import ArgumentParser
internal import DataFiles
import Glibc
internal import ToolSupport

/// `skein events`
struct Events: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Lists recent elections, failures, moves, flushes and changes of settings.",
        discussion: """
            Each node keeps its last 1000 events, even across restarts. This command merges the \
            events of all reachable nodes, oldest first, and works without a majority. A warning \
            lists any unreachable nodes, whose events may be missing.

            With --follow and -o json, it prints one event per line.
            """)

    @OptionGroup var member: Member

    @Option(
        help:
            "Show only events since this time: 90s, 15m, 2h or 1d ago, or a time such as 2026-12-18T01:00:00Z."
    )
    var since: String?

    @Option(
        help: "Show only events of these kinds. Separate them with commas, or repeat the option.")
    var kind: [String] = []

    @Flag(name: .shortAndLong, help: "Keep printing new events, even across outages.")
    var follow = false

    func validate() throws { _ = try seconds() }

    /// How far `--since` is in the past.
    private func seconds() throws -> Int? {
        guard let since else { return nil }
        if let seconds = durationSeconds(since) { return seconds }
        guard since.utf8.count <= 24, let time = UTCTime.milliseconds(since),
            time < now(CLOCK_REALTIME)
        else {
            throw ValidationError(
                "--since must be a duration such as 90s, 15m, 2h or 1d, or a past time such as 2026-12-18T01:00:00Z."
            )
        }
        return Int(now(CLOCK_REALTIME) - time) / 1000 + 1
    }

    func run() throws {
        let seconds = try seconds()
        let begun = now()
        let kinds = Set(kind.flatMap { $0.split(separator: ",").map(String.init) })
        let start = since.flatMap { $0.hasSuffix("Z") ? UTCTime.milliseconds($0) : nil } ?? 0
        let isWanted: @Sendable (ClusterEvent) -> Bool = {
            $0.time >= start && (kinds.isEmpty || kinds.contains($0.kind))
        }
        try member.administer(replySeconds: 5) { [follow] admin in
            var report = try await admin.events(seconds: seconds)
            Self.warn(of: report.missing)
            guard !follow else {
                return try await Self.follow(
                    admin, after: report, since: seconds.map { begun - 1000 * Int64($0) }, isWanted)
            }
            let present = Set(report.events.map(\.kind))
            report.events = report.events.filter(isWanted)
            if !kinds.isEmpty, kinds.isDisjoint(with: present), !present.isEmpty {
                complain(
                    "no event is of that kind; there are: \(present.sorted().joined(separator: ", "))"
                )
            }
            Output.result(report.json) { report.events.map(Self.line) }
        }
    }

    /// Polls until the process is terminated, or authentication fails.
    ///
    /// - Parameter start: the time of `--since`, by the monotonic clock.
    private static func follow(
        _ admin: ClusterAdmin, after first: ClusterEvents, since start: Int64?,
        _ isWanted: (ClusterEvent) -> Bool
    ) async throws {
        var report = first
        var previous = Set(first.events.flatMap(\.ids))
        // Each id that was printed, with the last poll that had it.
        var printed: [String: Int] = [:]
        // A node that returns has events from all the time in which it was missing.
        var horizon = start
        var askedAt = now()
        var poll = 0
        var problem = ""
        while true {
            for event in report.events {
                // The nodes' reports of one event arrive over a moment, so a new one waits for the next poll.
                let isPrinted = event.ids.contains { printed[$0] != nil }
                guard isPrinted || previous.contains(event.ids[0]) else { continue }
                for id in event.ids { printed[id] = poll }
                if !isPrinted, isWanted(event) { Output.result(event.json) { [line(event)] } }
            }
            previous = Set(report.events.flatMap(\.ids))
            if report.missing.isEmpty {
                horizon = max(start ?? .min, askedAt - 30_000)
                printed = printed.filter { $0.value > poll - 100 }
            }
            poll += 1
            while true {
                try await Task.sleep(for: .milliseconds(500))
                do {
                    askedAt = now()
                    let missing = report.missing
                    report = try await admin.events(
                        seconds: horizon.map { max(1, Int(askedAt - $0) / 1000) })
                    if report.missing != missing { warn(of: report.missing) }
                    problem = ""
                    break
                } catch let error as AdminError where error.kind == .unavailable {
                    if error.description != problem { complain("warning: \(error); trying again") }
                    problem = error.description
                }
            }
        }
    }

    private static func warn(of missing: [String]) {
        guard !missing.isEmpty else { return }
        complain(
            "warning: no reply from \(missing.joined(separator: ", ")), so events may be missing")
    }

    private static func line(_ event: ClusterEvent) -> String {
        let kind = printable(Array(event.kind.utf8))
        let padded = kind + String(repeating: " ", count: max(0, 18 - kind.count))
        return [
            UTCTime.text(milliseconds: Int64(event.time)),
            event.isWarning ? Style.red(padded) : padded, printable(Array(event.message.utf8)),
            Style.faint("[\(printable(Array(event.nodes.joined(separator: ",").utf8)))]"),
        ].joined(separator: "  ")
    }
}
