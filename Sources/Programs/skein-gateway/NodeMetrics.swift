internal import GatewayCore

/// The reply to INFO.
struct NodeMetrics {
    /// The part of a line behind the colon: `calls=2,usec=14`.
    struct Facts {
        private(set) var list: [(name: Substring, value: Substring)] = []

        init(_ text: Substring) {
            for fact in text.split(separator: ",") {
                let pair = fact.split(
                    separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                if pair.count == 2 { list.append((pair[0], pair[1])) }
            }
        }

        subscript(name: String) -> String {
            list.first { $0.name == name }.map { String($0.value) } ?? ""
        }

        func number(_ name: String) -> Double? { Double(self[name]) }
    }

    private var lines: [(name: Substring, value: Substring)] = []
    private var places: [Substring: Int] = [:]

    init(_ info: String) {
        for line in info.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            let pair = line.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2 else { continue }
            places[pair[0]] = lines.count
            lines.append((pair[0], pair[1]))
        }
    }

    subscript(name: String) -> String {
        places[name[...]].map { String(lines[$0].value) } ?? ""
    }

    /// A number, or 1 and 0 for `ok` and `err`; nil if the node has no such metric.
    func number(_ name: String) -> Double? {
        switch self[name] {
        case "ok": 1
        case "err": 0
        case let text: Double(text)
        }
    }

    /// The lines that begin with a prefix, by the rest of their names.
    func facts(_ prefix: String) -> [(name: String, facts: Facts)] {
        lines.filter { $0.name.hasPrefix(prefix) }
            .map { (String($0.name.dropFirst(prefix.count)), Facts($0.value)) }
    }

    /// Histograms, whose bounds and sums are in microseconds.
    func histograms(
        _ prefix: String, inSeconds: Bool = true
    ) -> [(name: String, times: Exposition.Distribution)] {
        facts(prefix).map { name, facts in
            // Whole nanoseconds, so that a bound always looks the same.
            func time(_ text: Substring) -> Double {
                ((Double(text) ?? 0) * 1000).rounded() / (inSeconds ? 1e9 : 1e3)
            }
            var times = Exposition.Distribution()
            for (name, value) in facts.list {
                switch name {
                case "count": times.count = Double(value) ?? 0
                case "sum": times.sum = time(value)
                default: times.parts.append((time(name), Double(value) ?? 0))
                }
            }
            return (name, times)
        }
    }
}
