internal import Commands
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import RESP
internal import Replication
internal import Sessions
internal import Store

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
                $0.help([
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
                ])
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
        dataset =
            engine.groups.keyBytes() - engine.groups.tenantBytes(engine.context).values.reduce(0, +)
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
        for (name, value) in numbers { reply.field(name, integer: Int64(value)) }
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
