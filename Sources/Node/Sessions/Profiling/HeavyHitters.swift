/// The keys with the greatest total weight in a stream, in bounded memory (Misra and Gries, with weights).
///
/// When the table is full, every key loses the median credit, and those without credit leave. So a key that becomes hot
/// late still displaces the early ones. A total is exact if its key has never left, and too low otherwise.
struct HeavyHitters {
    private static let keysMax = 2048

    private var entries: [[UInt8]: (total: Int, credit: Int)] = [:]

    mutating func add(_ key: [UInt8], weight: Int) {
        guard weight > 0 else { return }
        let old = entries[key] ?? (0, 0)
        entries[key] = (old.total + weight, old.credit + weight)
        guard entries.count > Self.keysMax else { return }
        let median = entries.values.map(\.credit).sorted()[entries.count / 2]
        entries = entries.compactMapValues {
            $0.credit > median ? ($0.total, $0.credit - median) : nil
        }
    }

    /// The heaviest first, and equal ones by name.
    var ranking: [(key: [UInt8], total: Int)] {
        entries.map { (key: $0.key, total: $0.value.total) }.sorted {
            $0.total == $1.total ? $0.key.lexicographicallyPrecedes($1.key) : $0.total > $1.total
        }
    }
}
