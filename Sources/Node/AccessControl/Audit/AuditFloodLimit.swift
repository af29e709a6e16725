internal import Access
internal import Bytes

/// Bounds the audit lines that anybody can cause without authentication. Within a period, the first few events of each kind and
/// source get a line each. The others are counted, and the counts are reported at growing intervals.
struct AuditFloodLimit {
    struct Source: Equatable {
        let event: String
        let result: String
        /// The address without the port; `*` for all that found no place in the table.
        var host: String
        /// Empty for all users that do not exist.
        var user: Word
    }

    struct Tally {
        let source: Source
        fileprivate var lines = 0
        /// The events without a line since the last report, and the time of the first, in milliseconds since 1970.
        fileprivate(set) var count = 0
        fileprivate(set) var since: Int64 = 0
    }

    private static let periodSeconds: Int64 = 60
    private static let linesPerSource = 10
    private static let bytesPerPeriod = 32 << 10
    private static let sourcesMax = 32

    private var tallies: [Tally] = []
    /// The size of the lines that were admitted in this period. The caller adds to it.
    var bytes = 0
    private var startedAt = Instant(nanoseconds: 0)
    /// The seconds after `startedAt` at which the next report is due.
    private var reportAfter: Int64 = 1

    /// Whether the event gets a line. Otherwise it is counted.
    mutating func admits(_ source: Source, now: ClockReading) -> Bool {
        if tallies.isEmpty {
            startedAt = now.boot
            reportAfter = 1
            bytes = 0
        }
        var source = source
        if tallies.count >= Self.sourcesMax, !tallies.contains(where: { $0.source == source }) {
            (source.host, source.user) = ("*", [])
        }
        let at = tallies.firstIndex { $0.source == source } ?? tallies.count
        if at == tallies.count { tallies.append(Tally(source: source)) }
        guard tallies[at].lines < Self.linesPerSource, bytes < Self.bytesPerPeriod else {
            if tallies[at].count == 0 { tallies[at].since = now.wall }
            tallies[at].count += 1
            return false
        }
        tallies[at].lines += 1
        return true
    }

    /// The counts that must be reported now.
    ///
    /// - Parameter isFinal: the node is stopping.
    mutating func takeDue(now: Instant, isFinal: Bool) -> [Tally] {
        guard !tallies.isEmpty, isFinal || now >= startedAt + .seconds(reportAfter) else {
            return []
        }
        let due = tallies.filter { $0.count > 0 }
        for at in tallies.indices { tallies[at].count = 0 }
        if now >= startedAt + .seconds(Self.periodSeconds) { tallies = [] }
        reportAfter = min(Self.periodSeconds, 2 * reportAfter)
        return due
    }
}
