/// Metrics in Prometheus's text format. The libraries for it count within their own process, and cannot take over the
/// histograms of another one.
public struct Exposition {
    public enum Kind: String, Sendable { case counter, gauge, histogram, summary }
    public typealias Labels = KeyValuePairs<String, String>

    /// A histogram or a summary: `parts` are its buckets or quantiles.
    public struct Distribution {
        public var count, sum: Double
        public var parts: [(bound: Double, value: Double)]

        public init(
            count: Double = 0, sum: Double = 0, parts: [(bound: Double, value: Double)] = []
        ) {
            (self.count, self.sum, self.parts) = (count, sum, parts)
        }
    }

    private var families: [(name: String, lines: String)] = []
    private var places: [String: Int] = [:]

    public init() {}

    /// The samples of one name stay together, as the format demands.
    public var text: String { families.map(\.lines).joined() }

    // Without a value, nothing is added.

    public mutating func gauge(
        _ name: String, _ help: String, _ value: Double?, _ labels: Labels = [:]
    ) {
        add(name, .gauge, help, value, labels)
    }

    public mutating func counter(
        _ name: String, _ help: String, _ value: Double?, _ labels: Labels = [:]
    ) {
        add(name, .counter, help, value, labels)
    }

    public mutating func add(
        _ name: String, _ kind: Kind, _ help: String, _ value: Double?, _ labels: Labels = [:]
    ) {
        guard let value else { return }
        let place = family(name, kind, help)
        families[place].lines += Self.line(name, labels.map { ($0.key, $0.value) }, value)
    }

    public mutating func histogram(
        _ name: String, _ help: String, _ times: Distribution, _ labels: Labels = [:]
    ) {
        let labels = labels.map { ($0.key, $0.value) }
        var lines = times.parts.map {
            Self.line(name + "_bucket", labels + [("le", Self.number($0.bound))], $0.value)
        }
        lines.append(Self.line(name + "_bucket", labels + [("le", "+Inf")], times.count))
        add(name, .histogram, help, lines, times, labels)
    }

    public mutating func summary(
        _ name: String, _ help: String, _ times: Distribution, _ labels: Labels = [:]
    ) {
        let labels = labels.map { ($0.key, $0.value) }
        let lines = times.parts.map {
            Self.line(name, labels + [("quantile", Self.number($0.bound))], $0.value)
        }
        add(name, .summary, help, lines, times, labels)
    }

    private mutating func add(
        _ name: String, _ kind: Kind, _ help: String, _ lines: [String], _ times: Distribution,
        _ labels: [(String, String)]
    ) {
        families[family(name, kind, help)].lines +=
            lines.joined() + Self.line(name + "_sum", labels, times.sum)
            + Self.line(name + "_count", labels, times.count)
    }

    private mutating func family(_ name: String, _ kind: Kind, _ help: String) -> Int {
        if let place = places[name] { return place }
        places[name] = families.count
        families.append((name, "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"))
        return families.count - 1
    }

    private static func line(
        _ name: String, _ labels: [(String, String)], _ value: Double
    ) -> String {
        let list = labels.map { "\($0)=\"\(escaped($1))\"" }.joined(separator: ",")
        return "\(name)\(list.isEmpty ? "" : "{\(list)}") \(number(value))\n"
    }

    private static func escaped(_ text: String) -> String {
        var escaped = ""
        for character in text.unicodeScalars {
            switch character {
            case "\\": escaped += "\\\\"
            case "\"": escaped += "\\\""
            case "\n": escaped += "\\n"
            default: escaped.unicodeScalars.append(character)
            }
        }
        return escaped
    }

    private static func number(_ value: Double) -> String {
        Int64(exactly: value).map { "\($0)" } ?? "\(value)"
    }
}
