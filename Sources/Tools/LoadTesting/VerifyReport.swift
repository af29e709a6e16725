import Administration
import Bytes
import JSONCoding
internal import ToolSupport
import Verification

/// What a run of `skein verify` has found.
struct VerifyReport {
    enum Verdict: String {
        case noAnomaly = "no-anomaly"
        case anomalies, inconclusive

        var exitCode: Int32 { self == .noAnomaly ? 0 : self == .anomalies ? 1 : 2 }
    }

    /// The anomalies of one kind in one workload.
    struct Finding {
        let workload: String
        let kind: String
        /// The number of keys, or of replies, that show it.
        var count = 0
        /// The one that is quickest to understand.
        var example: Violation

        /// Nil if its text says it all.
        var history: Counterexample? {
            example.counterexample.flatMap { $0.steps.isEmpty ? nil : $0 }
        }
        var heading: String { "\(kind) in \(workload)" + (count > 1 ? ", \(count) times" : "") }
        /// Replies are the servers' bytes.
        var text: String { printable(Array(example.text.prefix { $0 != "\n" }.prefix(400).utf8)) }
    }

    let title: String
    let timeline: VerifyTimeline
    /// Why the absence of anomalies would prove little.
    var inconclusiveReasons: [String] = []
    var warnings: [String] = []
    /// Of the nodes of `--local`.
    var crashes: [String] = []
    private(set) var workloads: [(name: String, verdict: WorkloadVerdict)] = []
    private(set) var findings: [Finding] = []

    init(title: String, timeline: VerifyTimeline) {
        (self.title, self.timeline) = (title, timeline)
    }

    mutating func add(_ verdict: WorkloadVerdict, of workload: String, keyCount: Int) {
        workloads.append((workload, verdict))
        if verdict.undecided > 0 {
            let text =
                "\(plural(verdict.undecided, "history", "histories")) of \(workload) had too many unknown outcomes to be checked"
            // A few are to be expected in a long run with many faults.
            if verdict.undecided * 10 > keyCount {
                inconclusiveReasons.append(text)
            } else {
                warnings.append(text)
            }
        }
        for violation in verdict.violations {
            let kind =
                violation.counterexample?.kind.rawValue
                ?? ["durability": "lost job", "exactly once": "duplicated job"][violation.checker]
                ?? "impossible reply"
            let at =
                findings.firstIndex { $0.workload == workload && $0.kind == kind } ?? findings.count
            if at == findings.count {
                findings.append(Finding(workload: workload, kind: kind, example: violation))
            }
            findings[at].count += 1
            if let steps = violation.counterexample?.steps, !steps.isEmpty,
                steps.count < findings[at].history?.steps.count ?? .max
            {
                findings[at].example = violation
            }
        }
    }

    var verdict: Verdict {
        !findings.isEmpty || !crashes.isEmpty
            ? .anomalies : inconclusiveReasons.isEmpty ? .noAnomaly : .inconclusive
    }

    /// The verdict in one sentence.
    var summary: String {
        let count = workloads.reduce(0) { $0 + $1.verdict.replied }
        let kinds = Set(findings.map(\.kind) + crashes.map { _ in "crash" }).sorted()
        return switch verdict {
        case .noAnomaly: "No anomaly in \(count) commands."
        case .anomalies: "Anomalies in \(count) commands: \(kinds.joined(separator: ", "))."
        case .inconclusive: "Inconclusive."
        }
    }

    var availability: String {
        guard let longest = timeline.longestOutage else {
            return "No outage of \(timeline.outageMin.milliseconds) ms or more."
        }
        let count = timeline.outages.count
        return
            "\(plural(count, "outage")), the longest of \(longest.milliseconds) ms."
    }

    /// Nil if there were none.
    var errors: String? {
        let counts = timeline.errors.sorted { $0.key < $1.key }.map {
            "\(printable(Array($0.utf8))) \($1)"
        }
        return counts.isEmpty ? nil : "Errors: \(counts.joined(separator: ", "))."
    }

    static let columns = ["WORKLOAD", "REPLIED", "REFUSED", "UNKNOWN", "ANOMALIES"]
    var rows: [[String]] {
        workloads.map { name, verdict in
            [name]
                + [verdict.replied, verdict.rejected, verdict.unknown, verdict.violations.count].map
            { "\($0)" }
        }
    }

    /// - Parameter page: where the HTML page is; nil if it could not be written.
    func show(page: String?) {
        Output.result(document(page: page)) {
            var lines =
                [""] + table(Self.columns, rows) + [availability] + (errors.map { [$0] } ?? [])
            for finding in findings {
                lines += [
                    "",
                    Style.red(finding.heading) + ": " + (finding.history?.object ?? finding.text),
                ]
                guard let history = finding.history else { continue }
                lines += table(Counterexample.columns, history.steps.map(\.cells)).map { "  " + $0 }
                lines += history.omission.map { ["  " + $0] } ?? []
            }
            lines += [""] + crashes + warnings.map { "warning: " + $0 } + inconclusiveReasons
            let style = verdict == .noAnomaly ? Style.green : verdict == .anomalies ? .red : .yellow
            return lines + [style(summary) + (page.map { " The report: \($0)" } ?? "")]
        }
    }

    private func document(page: String?) -> JSON {
        func micros(_ time: Moment) -> JSON {
            JSON(time == .never ? nil : Int(time.nanoseconds / 1000))
        }
        let anomalies = findings.map { finding -> JSON in
            let steps = (finding.history?.steps ?? []).map { step -> JSON in
                [
                    "client": JSON(step.session), "sent": micros(step.invoked),
                    "replied": micros(step.returned),
                    "command": .string(step.text),
                ]
            }
            return [
                "workload": .string(finding.workload), "kind": .string(finding.kind),
                "count": .integer(finding.count),
                "example": .string(finding.text), "history": .array(steps),
            ]
        }
        let counts = workloads.map { name, verdict -> JSON in
            [
                "name": .string(name), "replied": .integer(verdict.replied),
                "refused": .integer(verdict.rejected),
                "unknown": .integer(verdict.unknown), "unchecked": .integer(verdict.undecided),
            ]
        }
        let events = timeline.events.map { event -> JSON in
            ["time": micros(event.time), "text": .string(event.text)]
        }
        let outages = timeline.outages.map { outage -> JSON in
            ["from": micros(outage.lowerBound), "to": micros(outage.upperBound)]
        }
        return [
            "verdict": .string(verdict.rawValue), "workloads": .array(counts),
            "anomalies": .array(anomalies),
            "crashes": JSON(crashes), "events": .array(events), "outages": .array(outages),
            "obstacles": JSON(inconclusiveReasons), "warnings": JSON(warnings),
            "report": JSON(page),
        ]
    }
}

extension Counterexample {
    static let columns = ["CLIENT", "SENT", "REPLIED", "COMMAND"]

    var omission: String? {
        omittedWrites == 0
            ? nil
            : "No order of the \(omittedWrites) other writes of this key explains these replies."
    }
}

extension Counterexample.Step {
    /// For `Counterexample.columns`.
    var cells: [String] {
        [
            session.map { "\($0)" } ?? "", "\(invoked)", session == nil ? "never" : "\(returned)",
            text,
        ]
    }
}
