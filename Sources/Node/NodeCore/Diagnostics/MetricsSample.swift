/// A node's load during one span of time.
public struct MetricsSample {
    /// Their names are those of SKEIN.METRICS and of the history file.
    public enum Field: String, CaseIterable, Sendable {
        /// The length in milliseconds.
        case span
        /// Counts within the span.
        case calls, writes, hits, misses, evicted
        case crossGroup = "cross_group"
        case processorTime = "cpu_usec"
        /// Gauges, at the end of the span.
        case clients, memory, dataset, capacity
        case diskData = "disk_data"
        case diskUsed = "disk_used"
        case diskFree = "disk_free"
        case diskTotal = "disk_total"
    }

    private static let fields = Field.allCases
    private static let firstGauge = fields.firstIndex(of: .clients)!

    /// Milliseconds since 1970.
    private(set) var end: Int64
    /// In the order of `fields`. An array, because a node keeps a day of these.
    private var values: [Int]
    /// The commands by the upper end of their latency's bucket, in microseconds; ascending.
    private var latency: [(microseconds: Int, count: Int)]

    /// Negative values count as 0: CONFIG RESETSTAT makes totals go back.
    init(end: Int64, _ values: [Field: Int], latency: [(microseconds: Int, count: Int)]) {
        self.end = end
        self.latency = latency
        self.values = Self.fields.map { max(0, values[$0] ?? 0) }
    }

    /// Extends this sample by the one that follows it.
    mutating func merge(_ later: MetricsSample) {
        end = later.end
        for at in values.indices {
            values[at] = at < Self.firstGauge ? values[at] &+ later.values[at] : later.values[at]
        }
        var at = 0
        for bucket in later.latency {
            while at < latency.count, latency[at].microseconds < bucket.microseconds { at += 1 }
            if at < latency.count, latency[at].microseconds == bucket.microseconds {
                latency[at].count &+= bucket.count
            } else {
                latency.insert(bucket, at: at)
            }
        }
    }

    /// `name=value` with commas.
    var text: String {
        zip(Self.fields, values).map { "\($0.rawValue)=\($1)," }.joined() + "latency="
            + latency.map { "\($0):\($1)" }.joined(separator: ";")
    }

    /// Parses `text`. Fields that another version has written are ignored.
    init(end: Int64, text: Substring) {
        var values: [Field: Int] = [:]
        var latency: [(microseconds: Int, count: Int)] = []
        for pair in text.split(separator: ",").map({ $0.split(separator: "=") })
        where pair.count == 2 {
            if let field = Field(rawValue: String(pair[0])) { values[field] = Int(pair[1]) }
            guard pair[0] == "latency" else { continue }
            for bucket in pair[1].split(separator: ";") {
                let numbers = bucket.split(separator: ":").compactMap { Int($0) }
                if numbers.count == 2 { latency.append((numbers[0], numbers[1])) }
            }
        }
        self.init(end: end, values, latency: latency)
    }
}
