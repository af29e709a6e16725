internal import Bytes
internal import Commands
internal import DequeModule
internal import NodeCore
internal import RESP

/// SLOWLOG, COMMANDLOG and LATENCY.
enum CommandLogReplies {
    /// `SLOWLOG GET [count] [WITHPHASES]`, `COMMANDLOG GET count type [WITHPHASES]`, and the other subcommands. The phases are
    /// an option because client libraries expect exactly six elements in an entry.
    static func write(
        _ command: NodeCommand.LogCommand, _ request: NodeRequest, _ log: inout CommandLog,
        to reply: inout ReplyWriter
    ) {
        let isSlowLog = request.word(0) == "slowlog"
        guard command != .help else {
            return reply.help(isSlowLog ? slowHelp : commandHelp)
        }
        let hasPhases = command == .get && request.word(request.count - 1) == "withphases"
        let count = request.count - (hasPhases ? 1 : 0)
        guard command != .get || (isSlowLog ? count <= 3 : count == 4) else {
            return reply.error(
                text:
                    "ERR unknown subcommand or wrong number of arguments for '\(request.shown(1))'. Try \(request.word(0).uppercased()) HELP."
            )
        }
        let kinds: [String: CommandLog.Kind] = [
            "slow": .slow, "large-request": .largeRequest, "large-reply": .largeReply,
        ]
        guard let kind = isSlowLog ? .slow : kinds[request.word(count - 1)] else {
            return reply.error(
                "ERR type should be one of the following: slow, large-request, large-reply")
        }
        switch command {
        case .length: reply.integer(Int64(log.entries(kind).count))
        case .reset:
            log.reset(kind)
            reply.ok()
        case .get, .help:
            guard let most = count > 2 ? request.integer(2) : 10, most >= -1 else {
                return reply.error("ERR count should be greater than or equal to -1")
            }
            let entries = log.entries(kind).prefix(most < 0 ? .max : Int(most))
            reply.array(entries.count)
            for entry in entries { write(entry, hasPhases: hasPhases, to: &reply) }
        }
    }

    private static func write(
        _ entry: CommandLog.Entry, hasPhases: Bool, to reply: inout ReplyWriter
    ) {
        reply.array(hasPhases ? 7 : 6)
        for number in [entry.id, entry.time, entry.value] { reply.integer(number) }
        reply.array(entry.arguments.count)
        for argument in entry.arguments { reply.bulk(argument.span) }
        reply.bulk(entry.client.address)
        reply.bulk(entry.client.name)
        guard hasPhases else { return }
        let phases = entry.phases
        reply.map(4)
        reply.field("queue", integer: phases.queue.nanoseconds / 1000)
        reply.field("sync", integer: phases.sync.nanoseconds / 1000)
        reply.field("replication", integer: phases.replication.nanoseconds / 1000)
        reply.field("apply", integer: phases.apply.nanoseconds / 1000)
    }

    private static let slowHelp = [
        "SLOWLOG <subcommand>:",
        "GET [<count>] [WITHPHASES]",
        "    This node's latest slow commands: 10 of them, or all for -1. Each has an id, a Unix",
        "    time, microseconds, arguments, and its client's address and name. WITHPHASES adds the",
        "    microseconds in queue, sync, replication and apply.",
        "LEN", "    Count the entries.", "RESET", "    Forget them.",
    ]

    private static let commandHelp = [
        "COMMANDLOG <subcommand>, where <type> is SLOW, LARGE-REQUEST or LARGE-REPLY:",
        "GET <count> <type> [WITHPHASES]",
        "    Like SLOWLOG GET. The large types have bytes in place of microseconds.",
        "LEN <type>", "    Count the entries.", "RESET <type>", "    Forget them.",
    ]

    // MARK: LATENCY

    static func write(
        _ command: NodeCommand.LatencyCommand, _ request: NodeRequest,
        _ diagnostics: inout Diagnostics, to reply: inout ReplyWriter
    ) {
        let monitor = diagnostics.commandLog.latency
        let names = (2..<request.count).map { request.word($0) }
        let event = monitor.events.first { $0.name == names.first }
        switch command {
        case .help: reply.help(latencyHelp)
        case .reset: reply.integer(Int64(diagnostics.commandLog.latency.reset(names)))
        case .histogram: writeHistograms(names, diagnostics.commands, to: &reply)
        case .latest:
            reply.array(monitor.events.count)
            for event in monitor.events {
                reply.array(4)
                reply.bulk(event.name)
                for number in [event.samples.last?.time, event.samples.last?.latency, event.worst] {
                    reply.integer(number ?? 0)
                }
            }
        case .history:
            reply.array(event?.samples.count ?? 0)
            for sample in event?.samples ?? [] {
                reply.array(2)
                reply.integer(sample.time)
                reply.integer(sample.latency)
            }
        case .graph:
            guard let event else {
                return reply.error(text: "ERR No samples available for event '\(request.shown(2))'")
            }
            let text = Array(graph(of: event).utf8)
            reply.verbatim(text.span)
        case .doctor:
            let text = Array(advice(monitor).utf8)
            reply.verbatim(text.span)
        }
    }

    private static func writeHistograms(
        _ names: [String], _ statistics: borrowing CommandStatistics, to reply: inout ReplyWriter
    ) {
        let histograms = statistics.histograms
        let specs = CommandTable.all.filter { spec in
            let name = spec.name.description
            return histograms[spec.id].count > 0
                && (names.isEmpty || names.contains { name == $0 || name.hasPrefix($0 + "|") })
        }
        reply.map(specs.count)
        for spec in specs {
            // Cumulative, for powers of two from 1024 ns, which count as 1 us.
            let counts = histograms[spec.id].counts(below: 10...37)
            let buckets = counts.indices.filter { counts[$0] > ($0 == 0 ? 0 : counts[$0 - 1]) }
            reply.bulk(spec.name)
            reply.map(2)
            reply.field("calls", integer: Int64(histograms[spec.id].count))
            reply.bulk("histogram_usec")
            reply.map(buckets.count)
            for bucket in buckets {
                reply.integer(Int64((1024 << bucket) / 1000))
                reply.integer(Int64(counts[bucket]))
            }
        }
    }

    private static func graph(of event: LatencyMonitor.Event) -> String {
        let latencies = event.samples.suffix(80).map(\.latency)
        let high = max(1, latencies.max() ?? 1)
        let rows = (0..<8).reversed().map { row in
            String(latencies.map { $0 * 8 > Int64(row) * high ? "#" : " " })
        }
        return
            "\(event.name) - high \(high) ms, low \(latencies.min() ?? 0) ms (all time high \(event.worst) ms)\n"
            + rows.joined(separator: "\n")
            + "\nOne column for each second with a spike, the newest on the right.\n"
    }

    private static func advice(_ monitor: LatencyMonitor) -> String {
        guard monitor.threshold != nil || !monitor.events.isEmpty else {
            return
                "Latency monitoring is off. CONFIG SET latency-monitor-threshold <milliseconds> turns it on.\n"
        }
        guard !monitor.events.isEmpty else {
            return "Nothing has reached latency-monitor-threshold on this node.\n"
        }
        return monitor.events.map {
            "\($0.name): \($0.samples.count) seconds with a spike, the worst of \($0.worst) ms. "
                + ($0.name == "command"
                    ? "SLOWLOG GET 10 WITHPHASES shows the commands, and where their time went.\n"
                    : "The disk under the WAL is slow, or other programs share it.\n")
        }.joined()
    }

    private static let latencyHelp = [
        "LATENCY <subcommand>, where <event> is command or aof-fsync-always (a write of the WAL):",
        "DOCTOR", "    Summarize this node's spikes, with advice.",
        "GRAPH <event>", "    Draw an event's spikes.",
        "HISTOGRAM [<command> ...]",
        "    How long clients have waited for each command, in cumulative buckets.",
        "HISTORY <event>", "    The Unix time and the milliseconds of each spike.",
        "LATEST", "    Each event's latest and worst spike.",
        "RESET [<event> ...]", "    Forget the spikes of some events, or of all.",
    ]
}
