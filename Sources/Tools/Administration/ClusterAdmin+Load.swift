public import JSONCoding

/// How busy the cluster is. Each report lists under `missing` the nodes that did not reply.
extension ClusterAdmin {
    /// The load of the last seconds, summed over the nodes; and each node's latest sample. Each sample covers `step` seconds: one
    /// for up to five minutes, and whole minutes beyond.
    ///
    /// - Parameters:
    ///   - seconds: from 1 to 86400.
    ///   - now: the caller's clock, in milliseconds since 1970. The nodes' clocks are not used.
    public func metrics(seconds: Int, now: @Sendable () -> Int) async throws -> JSON {
        guard (1...86400).contains(seconds) else {
            throw AdminError(.invalid, "the number of seconds must be from 1 to 86400")
        }
        let asked = now()
        let step = seconds <= 300 ? 1 : (seconds + 17_999) / 18_000 * 60
        let (replies, missing) = try await askAll([
            "SKEIN.METRICS", "\(step == 1 ? seconds + 2 : max(600, seconds))",
        ])
        let series = replies.map { $0.reply.elements.map { Sample($0.bytes ?? [], now: asked) } }
        let points =
            step == 1
            ? Self.seconds(of: series, count: seconds, now: asked)
            : Self.steps(of: series, step: step, now: asked).filter {
                $0.time > asked / 1000 - seconds
            }
        let nodes: [JSON] = zip(replies, series).compactMap { reply, samples in
            samples.last.map {
                .object([("name", .string(reply.node))] + Sample.sum([$0]).dropLast())
            }
        }
        return [
            "step": .integer(step),
            "samples": .array(
                points.map { .object([("time", .integer($0.time))] + Sample.sum($0.samples)) }),
            "nodes": .array(nodes), "missing": JSON(missing),
        ]
    }

    /// The nodes' samples for a time, in seconds since 1970.
    private typealias Point = (time: Int, samples: [Sample])

    private static func seconds(of series: [[Sample]], count: Int, now: Int) -> [Point] {
        // Every node that runs has a sample for this second.
        let last = (now - 1200) / 1000
        var positions = series.map { _ in 0 }
        return (last - count + 1...last).compactMap { second in
            var samples: [Sample] = []
            for (node, all) in series.enumerated() {
                while positions[node] < all.count, all[positions[node]].end < second * 1000 {
                    positions[node] += 1
                }
                if let sample = all.dropFirst(positions[node]).first,
                    sample.end - sample["span"] <= second * 1000 + 50
                {
                    samples.append(sample)
                }
            }
            return samples.isEmpty ? nil : (second, samples)
        }
    }

    /// Groups the samples by the step that their middle is in. Each point has the time at which its step begins.
    private static func steps(of series: [[Sample]], step: Int, now: Int) -> [Point] {
        var points: [Int: [Int: Sample]] = [:]
        for (node, samples) in series.enumerated() {
            for sample in samples {
                let time = (sample.end - sample["span"] / 2 + 500) / 1000 / step * step
                // Some nodes have no sample yet for a step that has just begun.
                guard time <= now / 1000 - 3, sample["span"] > points[time]?[node]?["span"] ?? 0
                else { continue }
                points[time, default: [:]][node] = sample
            }
        }
        return points.sorted { $0.key < $1.key }.map { ($0.key, Array($0.value.values)) }
    }

    /// The most used keys that the user may read, among all commands and among cross-group ones, with their uses per second.
    /// Nodes sample keys only for a minute after each request, so the first report is empty.
    public func hotKeys() async throws -> JSON {
        let (replies, missing) = try await askAll(["SKEIN.HOTKEYS"])
        func hottest(_ table: String) -> JSON {
            var rates: [[UInt8]: Int] = [:]
            for (_, reply) in replies {
                for row in reply.pairs.first(where: { $0.name == table })?.value.elements ?? [] {
                    rates[row.elements.first?.bytes ?? [], default: 0] +=
                        row.elements.last?.integer ?? 0
                }
            }
            let sorted = rates.sorted {
                $0.value == $1.value
                    ? $0.key.lexicographicallyPrecedes($1.key) : $0.value > $1.value
            }
            return .array(
                sorted.prefix(20).map {
                    .object(JSON.fields(ofBytes: ["key": $0.key]) + [("rate", .integer($0.value))])
                })
        }
        return [
            "keys": hottest("all"), "cross_group": hottest("cross-group"), "missing": JSON(missing),
        ]
    }

    /// The largest keys of one page of database 0, about 2000 keys. `cursor` is 0 at first, and null after the last page.
    public func largestKeys(from cursor: String) async throws -> JSON {
        guard cursor.allSatisfy(\.isNumber), let number = Int64(cursor) else {
            throw AdminError(.invalid, "the cursor is not from an earlier reply")
        }
        let parts = try await link.call(["SKEIN.LARGEST", "\(number)"]).elements
        guard parts.count >= 2 else { throw AdminError.noSkein }
        let keys: [JSON] = parts[2...].map(\.elements).filter { $0.count == 3 }.map {
            .object(
                JSON.fields(ofBytes: ["key": $0[0].bytes])
                    + [("type", .string($0[1].string)), ("bytes", .integer($0[2].integer))])
        }
        return [
            "keys": .array(keys), "examined": .integer(parts[1].integer),
            "cursor": parts[0].string == "0" ? .null : .string(parts[0].string),
        ]
    }

    /// The latest slow commands of all nodes, newest first, with where their time went.
    public func slowCommands(count: Int) async throws -> JSON {
        guard (1...128).contains(count) else {
            throw AdminError(.invalid, "the count must be from 1 to 128")
        }
        let (replies, missing) = try await askAll(["SLOWLOG", "GET", "\(count)", "WITHPHASES"])
        let entries = replies.flatMap { node, reply in
            reply.elements.map(\.elements).filter { $0.count == 7 }.map { (node: node, parts: $0) }
        }
        let newest = entries.sorted {
            ($0.parts[1].integer, $0.parts[0].integer) > ($1.parts[1].integer, $1.parts[0].integer)
        }
        let rows: [JSON] = newest.prefix(count).map { node, parts in
            // SKEIN.TAG puts the request id behind the client's name.
            var name = parts[5].string.split(separator: " ")
            let request =
                name.last?.hasPrefix("request=") == true ? name.removeLast().dropFirst(8) : nil
            var words = parts[3].elements.map(\.string)
            if words.count > 3, words[0].uppercased() == "SKEIN.ONCE" { words.removeFirst(3) }
            return [
                "node": .string(node), "id": .integer(parts[0].integer),
                "time": .integer(parts[1].integer),
                "microseconds": .integer(parts[2].integer), "command": JSON(words),
                "client": .string(parts[4].string),
                "client_name": .string(name.joined(separator: " ")),
                "request_id": JSON(request.map(String.init)),
                "phases": .object(parts[6].pairs.map { ($0.name, .integer($0.value.integer)) }),
            ]
        }
        return ["commands": .array(rows), "missing": JSON(missing)]
    }
}

/// A line of SKEIN.METRICS.
private struct Sample {
    /// By the caller's clock, in milliseconds.
    private(set) var end = 0
    /// Plain numbers have one element, and `latency` and `heat` two for each pair.
    private var numbers: [String: [Int]] = [:]

    init(_ line: [UInt8], now: Int) {
        for field in line.split(separator: UInt8(ascii: ",")) {
            guard let equals = field.firstIndex(of: UInt8(ascii: "=")) else { continue }
            var values = [0]
            for byte in field[(equals + 1)...] {
                if byte > 0x39 || byte < 0x30 {
                    values.append(0)
                } else {
                    values[values.count - 1] = values[values.count - 1] &* 10 &+ Int(byte - 0x30)
                }
            }
            numbers[String(decoding: field[..<equals], as: UTF8.self)] = values
        }
        end = now - self["age"]
    }

    subscript(name: String) -> Int { numbers[name]?.first ?? 0 }

    private func perSecond(_ count: Int) -> Int { count * 1000 / max(1, self["span"]) }

    private static func pairs(_ name: String, of samples: [Sample], perSecond: Bool) -> [(
        key: Int, value: Int
    )] {
        var sums: [Int: Int] = [:]
        for sample in samples {
            let values = sample.numbers[name] ?? []
            for at in stride(from: 1, to: values.count, by: 2) {
                sums[values[at - 1], default: 0] +=
                    perSecond ? max(1, sample.perSecond(values[at])) : values[at]
            }
        }
        return sums.sorted { $0.key < $1.key }
    }

    /// The fields of several nodes' samples together. Percentiles come from the merged histograms. `heat` is last.
    static func sum(_ samples: [Sample]) -> [(String, JSON)] {
        var fields: [(String, JSON)] = []
        for (name, source) in [
            ("commands", "calls"), ("writes", "writes"), ("cross_group", "cross_group"),
            ("cpu_usec", "cpu_usec"),
        ] {
            fields.append((name, .integer(samples.reduce(0) { $0 + $1.perSecond($1[source]) })))
        }
        // With fractions: a few evictions in a minute are not none.
        for name in ["hits", "misses", "evicted"] {
            let rate = samples.reduce(0.0) {
                $0 + Double($1[name]) * 1000 / Double(max(1, $1["span"]))
            }
            fields.append((name, .number((rate * 1000).rounded() / 1000)))
        }
        for name in ["clients", "memory", "dataset", "capacity", "disk_data", "disk_used"] {
            fields.append((name, .integer(samples.reduce(0) { $0 + $1[name] })))
        }
        // Nodes may share a file system, and one node's free space does not help another.
        let fullest = samples.min { $0["disk_free"] < $1["disk_free"] }
        for name in ["disk_free", "disk_total"] {
            fields.append((name, .integer(fullest?[name] ?? 0)))
        }
        let latency = pairs("latency", of: samples, perSecond: false)
        let total = latency.reduce(0) { $0 + $1.value }
        for (name, thousandths) in [("p50", 500), ("p99", 990), ("p999", 999)] {
            var seen = 0
            let bucket = latency.first {
                seen += $0.value
                return seen * 1000 >= total * thousandths
            }
            fields.append((name, JSON(bucket?.key)))
        }
        let heat = pairs("heat", of: samples, perSecond: true)
        return fields + [
            ("heat", .array(heat.map { .array([.integer($0.key), .integer($0.value)]) }))
        ]
    }
}
