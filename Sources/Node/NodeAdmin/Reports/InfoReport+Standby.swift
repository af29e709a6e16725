internal import Bytes
@_spi(Admin) internal import Engine
internal import NodeCore
internal import Settings

extension InfoReport {
    static func standby(_ engine: borrowing Engine) -> [String] {
        guard let fields = standbyFields(engine) else {
            return ["standby_state:none", "standby_lag_ms:0"]
        }
        let texts = fields.texts.map { "standby_\($0.0):\($0.1)" }
        return texts + fields.numbers.map { "standby_\($0.0):\($0.1)" }
    }

    /// For INFO and SKEIN.STATUS; nil without `standby-of`.
    static func standbyFields(_ engine: borrowing Engine) -> ClusterReport.Line? {
        guard engine.context.configuration.isStandby else { return nil }
        let (record, now) = (engine.standbyRecord, engine.context.now)
        let uptime = (now.boot - engine.context.diagnostics.startedAt).milliseconds
        let lag =
            record.currentAt > 0
            ? max(engine.context.date, record.currentAt) - record.currentAt : uptime
        return ClusterReport.Line(
            texts: [
                ("state", record.isPromoting ? "promoting" : "\(record.phase)"),
                ("url", engine.context.configuration.archive.standbyOf), ("error", record.error),
            ],
            numbers: [
                ("lag_ms", Int(lag)), ("position_ms", Int(record.position?.time ?? 0)),
                ("node", Int(record.node)),
            ])
    }
}
