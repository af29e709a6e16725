internal import Bytes
internal import Clients
internal import Commands
internal import Configuration
internal import Groups
internal import Membership
internal import NodeCore
internal import RESP
internal import Replication
internal import Store

/// Commands that change or inspect the node: CONFIG, DEBUG and BGSAVE.
extension Engine {
    /// `DEBUG SLEEP seconds`: blocks the whole node after this turn, as in Redis, for a day at
    /// most. Invalid and negative numbers count as 0.
    mutating func debug(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard request.count == 3, request.word(1) == "sleep" else {
            let name = request.arguments[1]
            return reply(index) {
                $0.openError("ERR unknown subcommand or wrong number of arguments for '")
                $0.errorText(CommandTable.clipped(name.span))
                $0.errorText("'. Try DEBUG HELP.")
                $0.closeError()
            }
        }
        let text = request.arguments[2]
        let seconds = min(max(0, FloatText.parseBound(text.span) ?? 0), 86_400)
        outbox.sleep = .microseconds(Int64(seconds * 1_000_000))
        return reply(index) { $0.ok() }
    }

    /// `BGSAVE [SCHEDULE]`: writes snapshots of all groups, one after the other. As in Redis,
    /// SCHEDULE avoids the error if a save is already in progress.
    mutating func backgroundSave(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let isScheduled = request.count == 2 && request.word(1) == "schedule"
        guard request.count == 1 || isScheduled else { return reply(index, "ERR syntax error") }
        if groups.saveAll() { return reply(index) { $0.simple("Background saving started") } }
        guard isScheduled else { return reply(index, "ERR Background save already in progress") }
        return reply(index) { $0.simple("Background saving scheduled") }
    }

    // MARK: CONFIG

    mutating func config(
        _ index: Int, _ command: NodeCommand.ConfigCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .get:
            let pairs = context.configuration.get((2..<request.count).map { request.text($0) })
            return reply(index) { writer in
                writer.map(pairs.count)
                for pair in pairs {
                    writer.bulk(pair.name)
                    writer.bulk(pair.value)
                }
            }
        case .set:
            return setConfiguration(index, request)
        case .resetStatistics:
            context.diagnostics.reset(replicas: groups.replicaCounts)
            return reply(index) { $0.ok() }
        case .rewrite:
            return reply(index) {
                $0.error("ERR Rewriting the configuration file is not supported; edit it")
            }
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "CONFIG <subcommand>:", "GET <pattern> [<pattern> ...]",
                        "SET <directive> <value> [<directive> <value> ...]", "RESETSTAT",
                    ], to: &$0)
            }
        }
    }

    mutating func setConfiguration(_ index: Int, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        guard request.count % 2 == 0 else {
            return reply(index, "ERR wrong number of arguments for 'config|set' command")
        }
        do throws(ConfigSetError) {
            var changed = context.configuration
            try changed.set((2..<request.count).map { request.text($0) })
            try checkCapacity(for: changed)
            requestFactor(of: changed)
            let hello = membership.hello(peers, context)
            context.configuration = changed
            if membership.hello(peers, context) != hello {
                membership.sendHelloAgain(&peers, context)
            }
            // `node-replace-after` or `maxmemory` may have been lowered.
            context.reconcile(at: Instant(nanoseconds: .min))
        } catch {
            guard case .unknown(let name) = error,
                let at = (2..<request.count).first(where: { request.text($0) == name })
            else { return reply(index, error.reply) }
            // Print the raw name, which may be invalid UTF-8.
            let bytes = request.arguments[at]
            return reply(index) {
                $0.openError("ERR Unknown option or number of arguments for CONFIG SET - '")
                $0.errorText(CommandTable.printed(bytes.span))
                $0.errorText("'")
                $0.closeError()
            }
        }
        clients.configurationChanged(context)
        return reply(index) { $0.ok() }
    }

    /// `replication-factor` is cluster-wide, so a new value is requested from the system group's leader.
    private mutating func requestFactor(of changed: Configuration) {
        guard changed.replicationFactor != context.configuration.replicationFactor else { return }
        membership.request(replicationFactor: changed.replicationFactor)
        context.reconcile(at: Instant(nanoseconds: .min))
    }

    /// Refuses a `maxclients` that exceeds the process's limit of file descriptors.
    private func checkCapacity(for changed: Configuration) throws(ConfigSetError) {
        let headroom = context.diagnostics.host.clientsMax
        guard headroom > 0, changed.maxclients > headroom,
            changed.maxclients > context.configuration.maxclients
        else { return }
        throw .failed(
            directive: "maxclients",
            reason:
                "The operating system is not able to handle the specified number of clients, try with \(headroom)"
        )
    }
}

/// MEMORY and its subcommands except USAGE.
extension Engine {
    mutating func memory(
        _ index: Int, _ command: NodeCommand.MemoryCommand
    ) -> NodeCommandStep? {
        switch command {
        case .purge:
            groups.purgeMemory()
            return reply(index) { $0.ok() }
        case .statistics:
            let report = MemoryReport(self)
            return reply(index) { report.write(to: &$0) }
        case .doctor:
            let text = MemoryReport(self).advice
            return reply(index) { $0.verbatim(Array(text.utf8).span) }
        case .allocatorStatistics:
            return reply(index) { $0.bulk("Stats not supported for the current allocator") }
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "MEMORY <subcommand>:",
                        "DOCTOR",
                        "    Check whether this node holds much more RAM than its data needs.",
                        "MALLOC-STATS",
                        "    Accepted for compatibility. Skein has no allocator statistics.",
                        "PURGE",
                        "    Release this node's free memory to the operating system.",
                        "STATS",
                        "    Break down this node's memory use.",
                        "USAGE <key> [SAMPLES <count>]",
                        "    The size of a key and its value in bytes. It is exact, so SAMPLES is ignored.",
                        "HELP",
                        "    Show this text.",
                    ], to: &$0)
            }
        }
    }
}

/// The data for MEMORY STATS and DOCTOR: the fields of Redis that apply to Skein.
private struct MemoryReport {
    private let startup: Int
    private let peak: Int
    private let resident: Int
    /// Bytes of keys, including what is retained for a snapshot or not freed yet.
    private let dataset: Int
    private let keys: Int

    init(_ engine: borrowing Engine) {
        startup = engine.context.diagnostics.host.startBytes
        resident = engine.context.diagnostics.host.residentBytes
        peak = max(engine.context.diagnostics.host.peakBytes, resident)
        dataset = engine.groups.keyBytes()
        keys = engine.groups.replicas.ids.reduce(0) { sum, group in
            (0..<16).reduce(sum) {
                $0 + engine.groups.replicas[group].state.context.keyspace.keyCount($1)
            }
        }
    }

    private var total: Int { startup + dataset }

    func write(to reply: inout ReplyWriter) {
        let numbers = [
            ("peak.allocated", peak), ("total.allocated", total), ("startup.allocated", startup),
            ("overhead.total", startup), ("keys.count", keys),
            ("keys.bytes-per-key", keys == 0 ? 0 : dataset / keys), ("dataset.bytes", dataset),
            ("allocator.resident", resident), ("fragmentation.bytes", resident - total),
        ]
        let shares = [
            ("dataset.percentage", Self.share(dataset, total) * 100),
            ("peak.percentage", Self.share(total, peak) * 100),
            ("fragmentation", Self.share(resident, total)),
        ]
        reply.map(numbers.count + shares.count)
        for (name, value) in numbers {
            reply.bulk(name)
            reply.integer(Int64(value))
        }
        for (name, value) in shares {
            reply.bulk(name)
            reply.double(value)
        }
    }

    private static func share(_ part: Int, _ whole: Int) -> Double {
        whole == 0 ? 0 : Double(part) / Double(whole)
    }

    /// The reply to MEMORY DOCTOR. The only problem that an operator can fix is free memory that
    /// the allocator retains.
    var advice: String {
        let kept = resident - total
        if kept > max(64 << 20, total / 2) {
            return
                "The process has \(kept >> 20) MB more in RAM than it needs: MEMORY PURGE gives back what is free.\n"
        }
        return "No problem was found: \(dataset >> 20) MB of keys, \(resident >> 20) MB in RAM.\n"
    }
}
