internal import JSONCoding

/// The state of a cluster's secondary indexes.
public struct SearchSummary: Sendable {
    /// The number of indexes.
    public let count: Int
    /// The memory of all indexes on the node that has the most, in bytes.
    public let bytesMax: Int
    /// The names of the nodes that are building an index.
    public let building: [String]
    /// The names of those that lack the memory for it.
    private let stalled: [String]

    /// Nil if no node has an index.
    init?(_ replies: [NodeStatus]) {
        count = replies.map { $0.search.integer("indexes") }.max() ?? 0
        guard count > 0 else { return nil }
        bytesMax = replies.map { $0.search.integer("bytes") }.max() ?? 0
        func names(isFull: Bool) -> [String] {
            replies.filter {
                $0.search.integer("building") > 0 && ($0.search.integer("full") > 0) == isFull
            }.map { $0.name(of: $0.number) }.sorted()
        }
        building = names(isFull: false)
        stalled = names(isFull: true)
    }

    /// Nil if the indexes need no attention.
    var warning: String? {
        guard !stalled.isEmpty else { return nil }
        return
            "no memory for search indexes on \(stalled.joined(separator: ", ")): queries may get -OOM. Drop an index, or add memory"
    }

    /// The schema `Search` of docs/using/openapi.yaml.
    var json: JSON {
        [
            "indexes": .integer(count), "bytes_max": .integer(bytesMax), "building": JSON(building),
            "warning": JSON(warning),
        ]
    }
}
