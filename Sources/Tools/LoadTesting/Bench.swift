import Administration
public import ArgumentParser
import Bytes
import Dispatch
import Glibc
import JSONCoding
import RESP
internal import Synchronization
internal import ToolSupport

/// `skein bench`
public struct Bench: ParsableCommand, Sendable {
    public static let configuration = CommandConfiguration(
        abstract: "Measures the throughput and latency of GET and SET.",
        discussion: """
            Each client waits for its replies before it sends more commands, so a stall affects \
            only a few latency samples: check the maximum as well. The clients are spread over the \
            given addresses. They first write all keys, with the prefix 'skein:bench:' and an \
            expiry. Latencies in JSON output are in microseconds. Exits with 1 if any command \
            fails.
            """)

    @OptionGroup var database: Database

    @Option(name: .shortAndLong, help: "Connections, each with a thread.")
    var clients = 16

    @Option(name: [.customShort("P"), .long], help: "Commands that each client sends at once.")
    var pipeline = 1

    @Option(name: .shortAndLong, help: "Seconds to measure for.")
    var duration = 10.0

    @Option(help: "The percentage of GETs; the rest are SETs.")
    var reads = 50

    @Option(help: "How many different keys are used, at random.")
    var keys = 10_000

    @Option(help: "Bytes of each value.")
    var size = 100

    public init() {}

    public func validate() throws {
        for (name, value, range) in [
            ("clients", clients, 1...500), ("pipeline", pipeline, 1...1000),
            ("reads", reads, 0...100),
            ("keys", keys, 1...100_000_000), ("size", size, 0...1 << 20),
        ] where !range.contains(value) {
            throw ValidationError(
                "--\(name) must be from \(range.lowerBound) to \(range.upperBound).")
        }
        guard (0.1...86_400).contains(duration) else {
            throw ValidationError("--duration must be from 0.1 to 86400.")
        }
        guard size * pipeline <= 16 << 20 else {
            throw ValidationError("--size times --pipeline must be at most 16 MB.")
        }
    }

    private struct Totals {
        var gets = LatencyHistogram(), sets = LatencyHistogram()
        var errors = 0
        var firstError: String?

        var count: Int { Int(gets.count + sets.count) }
    }

    private func command(isRead: Bool, key: Int, _ value: [UInt8]) -> Words {
        guard !isRead else { return words("GET", "skein:bench:\(key)") }
        // Long enough for the filling, too.
        return words("SET", "skein:bench:\(key)") + [value]
            + words("EX", "\(Int(duration) + 60 + keys / 10_000)")
    }

    public func run() throws {
        let value = [UInt8](repeating: UInt8(ascii: "x"), count: size)
        var progress = ProgressLine()
        defer { progress.end() }
        let connections = try (0..<clients).map { try database.connect(first: $0) }
        for connection in connections { try connection.relaxPipelineOrder() }
        let batch = max(1, min(1000, (1 << 20) / max(1, size)))
        for first in stride(from: 0, to: reads > 0 ? keys : 0, by: batch) {
            progress.show(first, of: keys, "writing the keys")
            let commands = (first..<min(keys, first + batch)).map {
                command(isRead: false, key: $0, value)
            }
            for reply in try connections[0].call(all: commands) { _ = try NodeReply(reply) }
        }
        let totals = Shared(Totals())
        let running = DispatchGroup()
        let start = ContinuousClock.now
        for connection in connections {
            // From here on only its queue uses it.
            nonisolated(unsafe) let connection = connection
            DispatchQueue(label: "client").async(group: running) {
                load(connection, value, until: start + .seconds(duration), totals)
            }
        }
        while running.wait(timeout: .now() + 0.2) == .timedOut {
            let seconds = (.now - start) / .seconds(1)
            let count = totals.value.withLock { $0.count }
            progress.show(
                Int(seconds * 10), of: Int(duration * 10),
                "\(Int(Double(count) / seconds)) commands/s")
        }
        progress.end()
        let result = totals.value.withLock { $0 }
        report(result, seconds: (.now - start) / .seconds(1))
        guard let error = result.firstError else { return }
        complain("skein: \(plural(result.errors, "command")) failed, the first with: \(error)")
        throw ExitCode(1)
    }

    private func load(
        _ connection: NodeConnection, _ value: [UInt8], until end: ContinuousClock.Instant,
        _ totals: Shared<Totals>
    ) {
        var random = SeededGenerator(seed: .random(in: 0 ... .max))
        do {
            while .now < end {
                let kinds = (0..<pipeline).map { _ in random.below(100) < reads }
                let commands = kinds.map {
                    command(isRead: $0, key: Int(random.below(UInt64(keys))), value)
                }
                let sent = ContinuousClock.now
                try connection.send(commands)
                for isRead in kinds {
                    let error = try connection.reply().errorText
                    let time = Interval(nanoseconds: Int64((.now - sent) / .nanoseconds(1)))
                    totals.value.withLock {
                        if let error {
                            $0.errors += 1
                            $0.firstError = $0.firstError ?? error
                        } else if isRead {
                            $0.gets.record(time)
                        } else {
                            $0.sets.record(time)
                        }
                    }
                }
            }
        } catch {
            totals.value.withLock {
                $0.errors += 1
                $0.firstError = $0.firstError ?? "\(error)"
            }
        }
    }

    private func report(_ totals: Totals, seconds: Double) {
        var all = totals.gets
        all.add(totals.sets)
        let shares = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999), ("max", 1)]
        let rows = [("get", totals.gets), ("set", totals.sets), ("all", all)].map { name, times in
            let percentiles = shares.map {
                ($0, JSON(times.count > 0 ? Int(times.percentile($1).rounded(.up)) : nil))
            }
            let counts = [
                ("count", Int(times.count)), ("per_second", Int(Double(times.count) / seconds)),
            ]
            return (name, JSON.object(counts.map { ($0, .integer($1)) } + percentiles))
        }
        // One bar for each doubling, from about a microsecond.
        let below = all.counts(below: 10...37).map { Int($0) }
        var bars = below.indices.map {
            (end: (1024 << $0) / 1000, count: below[$0] - ($0 == 0 ? 0 : below[$0 - 1]))
        }
        bars = Array(bars.drop { $0.count == 0 }.reversed().drop { $0.count == 0 }.reversed())
        let histogram = JSON.array(
            bars.map { ["below": .integer($0.end), "count": .integer($0.count)] })
        Output.result(
            .object(rows + [("errors", .integer(totals.errors)), ("histogram", histogram)])
        ) {
            let most = bars.map(\.count).max() ?? 1
            return table(
                ["COMMAND", "COUNT", "PER SECOND", "P50", "P90", "P99", "P99.9", "MAX"],
                rows.filter { $1["count"].integer != 0 }.map { name, row in
                    [name.uppercased(), row["count"].plain, row["per_second"].plain]
                        + shares.map { latency(row[$0.0].integer) }
                }) + [""]
                + table(
                    ["BELOW", "COMMANDS", "HISTOGRAM"],
                    bars.map {
                        [
                            latency($0.end), "\($0.count)",
                            $0.count == 0
                                ? ""
                                : Style.cyan(
                                    String(repeating: "█", count: max(1, 50 * $0.count / most))),
                        ]
                    })
        }
    }
}
