internal import Bytes
internal import Commands
@_spi(Admin) internal import Engine
internal import NodeCore

/// INFO commandstats, errorstats and latencystats, in the format of redis-server 7.0.
/// `CommandStatistics` explains the numbers.
extension InfoReport {
    static func commands(_ engine: borrowing Engine) -> [String] {
        var lines: [String] = []
        for spec in CommandTable.all {
            let row = engine.context.diagnostics.commands.rows[spec.id]
            guard row.calls > 0 || row.rejected > 0 || row.failed > 0 else { continue }
            let microseconds = row.nanoseconds / 1000
            let each = row.calls == 0 ? 0 : Double(microseconds) / Double(row.calls)
            lines.append(
                "cmdstat_\(spec.name):calls=\(row.calls),usec=\(microseconds),usec_per_call=\(decimal(each, 2)),rejected_calls=\(row.rejected),failed_calls=\(row.failed)"
            )
        }
        return lines
    }

    static func errors(_ engine: borrowing Engine) -> [String] {
        engine.context.diagnostics.commands.errors.codes.map {
            "errorstat_\(String(decoding: $0.name, as: UTF8.self)):count=\($0.count)"
        }
    }

    static func latencies(_ engine: borrowing Engine) -> [String] {
        var lines: [String] = []
        for spec in CommandTable.all {
            guard
                let told = engine.context.diagnostics.commands.latency(
                    of: spec.id, shares: [0.5, 0.99, 0.999])
            else { continue }
            lines.append(
                "latency_percentiles_usec_\(spec.name):p50=\(decimal(told[0], 3)),p99=\(decimal(told[1], 3)),p99.9=\(decimal(told[2], 3))"
            )
        }
        return lines
    }

    /// Formats a non-negative number with 2 or 3 decimals.
    static func decimal(_ value: Double, _ places: Int) -> String {
        let scale = places == 2 ? 100 : 1000
        return IntegerText.fixedPoint(Int((value * Double(scale)).rounded()), places: places)
    }
}
