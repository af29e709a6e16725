import Bytes
import Glibc
internal import ToolSupport
import Verification

/// The report of `skein verify` as one HTML page, without scripts or other files.
struct VerifyPage {
    // The chart's layout, in its own units.
    private static let (left, right) = (64.0, 990.0)
    private static let (latencyTop, latencyBottom) = (24.0, 204.0)
    private static let (rateTop, rateBottom) = (224.0, 284.0)
    /// The powers of ten of the latency axis, in microseconds.
    private static let decades = 2...7

    private static let style = """
        :root { color-scheme: light dark; --good: #1a9850; --bad: #e0383e; --line: #3b82f6; --slow: #e08a00; --grid: #8884 }
        body { font: 15px/1.5 system-ui, sans-serif; max-width: 1000px; margin: 2em auto; padding: 0 1em }
        h1.no-anomaly { color: var(--good) } h1.anomalies, h3 { color: var(--bad) } h1.inconclusive { color: var(--slow) }
        table { border-collapse: collapse; font-variant-numeric: tabular-nums; margin: 1em 0 }
        th, td { text-align: left; padding: .2em 1.5em .2em 0; border-bottom: 1px solid var(--grid) }
        th { font-size: 12px; opacity: .7 }
        svg { width: 100% } svg text { font-size: 11px; fill: currentColor } polyline { fill: none; stroke-width: 1.5 }
        .grid { stroke: var(--grid) } .event { stroke: #888; stroke-dasharray: 3 3 }
        .outage { fill: var(--bad); opacity: .18 } .bad { fill: var(--bad) } .good { fill: var(--line); opacity: .6 }
        .span { width: 280px } .span div { height: .8em; border-radius: 3px; background: var(--line) }
        """

    private let report: VerifyReport
    private var timeline: VerifyTimeline { report.timeline }

    init(_ report: VerifyReport) { self.report = report }

    var html: String {
        let notes =
            report.crashes + report.inconclusiveReasons + report.warnings.map { "Warning: " + $0 }
        let events = timeline.events.map { ["\($0.time.tenths) s", $0.text] }
        return """
            <!doctype html>
            <html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
            <title>skein verify</title>
            <style>\(Self.style)</style>
            <h1 class="\(report.verdict.rawValue)">\(escaped(report.summary))</h1>
            <p>\(escaped(report.title)), for \(timeline.end.tenths) s. \(report.availability) \(escaped(report.errors ?? ""))
            \(notes.map { "<p>" + escaped($0) }.joined())
            \(htmlTable(VerifyReport.columns, report.rows))
            <h2>Timeline</h2>
            \(chart)
            <p>Above: the <b style="color: var(--line)">median</b> and the <b style="color: var(--slow)">longest</b> latency. \
            Below: commands per second, with the <b style="color: var(--bad)">failed</b> ones on top. In the shaded times no \
            command succeeded. Dashed lines are events, and triangles anomalies. Blocking pops are left out.
            \(report.findings.isEmpty ? "" : "<h2>Anomalies</h2>" + report.findings.map(section).joined())
            \(events.isEmpty ? "" : "<h2>Events</h2>" + htmlTable(["TIME", "EVENT"], events))
            </html>

            """
    }

    private func escaped(_ text: String) -> String {
        text.unicodeScalars.map {
            "&<>\"".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0)
        }.joined()
    }

    /// - Parameter markup: for each row, cells that are HTML already.
    private func htmlTable(
        _ head: [String], _ rows: [[String]], markup: (Int) -> String = { _ in "" }
    ) -> String {
        let body = rows.enumerated().map {
            "<tr>" + $1.map { "<td>" + escaped($0) }.joined() + markup($0) + "\n"
        }
        return "<table><tr>" + head.map { "<th>" + $0 }.joined() + "\n" + body.joined() + "</table>"
    }

    // MARK: Anomalies

    private func section(_ finding: VerifyReport.Finding) -> String {
        let heading = "<h3>\(escaped(finding.heading))</h3>"
        guard let history = finding.history else { return heading + "<p>" + escaped(finding.text) }
        // Only the order of the times matters, and the last read may come minutes later.
        let times = Set(history.steps.flatMap { [$0.invoked, $0.returned] }).sorted()
        func percent(_ time: Moment) -> Int {
            98 * (times.firstIndex(of: time) ?? 0) / max(1, times.count - 1)
        }
        let steps = htmlTable(Counterexample.columns + ["ORDER"], history.steps.map(\.cells)) {
            let (from, to) = (
                percent(history.steps[$0].invoked), percent(history.steps[$0].returned)
            )
            return
                "<td class=span><div style=\"margin-left: \(from)%; width: \(to - from + 1)%\"></div>"
        }
        return heading
            + "<p>The smallest history, of <code>\(escaped(history.object))</code>. Each command must take effect "
            + "within its bar, and no such order gives these replies. \(history.omission ?? "")"
            + steps
    }

    // MARK: The chart

    private var seconds: Double { max(1, timeline.end.seconds) }

    private func x(_ time: Double) -> Int {
        Int(Self.left + (Self.right - Self.left) * min(1, time / seconds))
    }

    private func y(microseconds: Double) -> Int {
        let share =
            (log10(max(1, microseconds)) - Double(Self.decades.lowerBound))
            / Double(Self.decades.count - 1)
        return Int(
            Self.latencyBottom - (Self.latencyBottom - Self.latencyTop) * min(1, max(0, share)))
    }

    private var bucketSeconds: Double { Double(timeline.bucketWidth.nanoseconds) / 1e9 }

    private var chart: String {
        let (top, bottom) = (Int(Self.latencyTop), Int(Self.rateBottom))
        var shapes = axes + rates + latencies(0.5, color: "line") + latencies(1, color: "slow")
        for outage in timeline.outages {
            let (from, to) = (x(outage.lowerBound.seconds), x(outage.upperBound.seconds))
            shapes.append(
                "<rect class=outage x=\(from) y=\(top) width=\(max(1, to - from)) height=\(bottom - top)>"
                    + "<title>No command succeeded for \((outage.upperBound - outage.lowerBound).milliseconds) ms</title></rect>"
            )
        }
        for (time, text) in timeline.events {
            shapes.append(
                "<path class=event d='M\(x(time.seconds)) \(top)V\(bottom)'><title>\(time.tenths) s: \(escaped(text))</title></path>"
            )
        }
        let anomalies = report.workloads.flatMap(\.verdict.violations).compactMap(\.counterexample)
        for at in Set(anomalies.map { x($0.time.seconds) }).sorted() {
            shapes.append("<path class=bad d='M\(at) \(top - 2)l-5 -10h10z'/>")
        }
        return
            "<svg viewBox='0 0 1000 306' role=img aria-label='Latency and throughput over time'>\n"
            + shapes.joined(separator: "\n") + "</svg>"
    }

    private var axes: [String] {
        let step =
            [1, 2, 5, 10, 30, 60, 300, 600, 1800, 3600].first { Double($0) * 12 >= seconds } ?? 7200
        let horizontal = Self.decades.map { decade in
            let microseconds = pow(10, Double(decade))
            let y = y(microseconds: microseconds)
            return "<path class=grid d='M\(Self.left) \(y)H\(Self.right)'/>"
                + label(latency(Int(microseconds)), x: Int(Self.left) - 6, y: y + 4, anchor: "end")
        }
        return horizontal
            + stride(from: 0, through: Int(seconds), by: step).map {
                label(
                    "\($0) s", x: x(Double($0)), y: Int(Self.rateBottom) + 16,
                    anchor: $0 > 0 ? "end" : "start")
            }
    }

    private func label(_ text: String, x: Int, y: Int, anchor: String) -> String {
        "<text x=\(x) y=\(y) text-anchor=\(anchor)>\(text)</text>"
    }

    /// A line for each stretch of buckets that have replies.
    private func latencies(_ share: Double, color: String) -> [String] {
        timeline.buckets.indices.split { timeline.buckets[$0].latencies.count == 0 }.map {
            stretch in
            let points = stretch.map {
                "\(x((Double($0) + 0.5) * bucketSeconds)),\(y(microseconds: timeline.buckets[$0].latencies.percentile(share)))"
            }
            return
                "<polyline style='stroke: var(--\(color))' points='\(points.joined(separator: " "))'/>"
        }
    }

    private var rates: [String] {
        let most = max(1, timeline.buckets.map { Int($0.latencies.count) + $0.failures }.max() ?? 0)
        var shapes = [
            label(
                "\(Int(Double(most) / bucketSeconds))/s", x: Int(Self.left) - 6,
                y: Int(Self.rateTop) + 8, anchor: "end")
        ]
        for (at, bucket) in timeline.buckets.enumerated() {
            let (from, to) = (x(Double(at) * bucketSeconds), x(Double(at + 1) * bucketSeconds))
            var base = Int(Self.rateBottom)
            for (count, kind) in [(Int(bucket.latencies.count), "good"), (bucket.failures, "bad")]
            where count > 0 {
                let height = max(2, Int(Self.rateBottom - Self.rateTop) * count / most)
                base -= height
                shapes.append(
                    "<rect class=\(kind) x=\(from) y=\(base) width=\(to - from) height=\(height) />"
                )
            }
        }
        return shapes
    }
}
