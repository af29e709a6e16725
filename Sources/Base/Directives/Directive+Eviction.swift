internal import Settings

extension Directive {
    static let eviction: [Directive] = [
        .choice("maxmemory-policy", \.eviction.policy, .clusterWide),
        .flag("eviction-hold", \.holdsEviction, .clusterWide),
        .words(
            "maxmemory-evict-databases", .clusterWide,
            read: { $0.eviction.databases.map(String.init).joined(separator: " ") },
            write: { (configuration, words) throws(ValueError) in
                var databases: Set<Int> = []
                for word in words where !word.isEmpty {
                    databases.insert(try parseInteger(word, in: 0...15))
                }
                configuration.eviction.databases = databases.sorted()
            }),
        .words(
            "maxmemory-evict-prefixes", .clusterWide,
            read: { $0.eviction.prefixes.joined(separator: " ") },
            write: { (configuration, words) throws(ValueError) in
                // The value travels as one line, where a blank would make two shorter prefixes.
                guard words.count <= 64,
                    !words.contains(where: { $0.contains(where: \.isWhitespace) })
                else {
                    throw ValueError("at most 64 prefixes without blanks are possible")
                }
                configuration.eviction.prefixes = words.filter { !$0.isEmpty }
            }),
        .integer("maxmemory-samples", \.eviction.samples, 1...64, .clusterWide),
        .integer("lfu-log-factor", \.eviction.logFactor, 0...Int(Int32.max), .clusterWide),
        .integer("lfu-decay-time", \.eviction.decayMinutes, 0...Int(Int32.max), .clusterWide),
    ]
}
