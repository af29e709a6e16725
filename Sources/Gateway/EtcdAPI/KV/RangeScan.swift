internal import Foundation
internal import Protos
internal import Skein

/// Joins the slices of a range, all at one revision, and filters and sorts them.
struct RangeScan {
    private let request: RangeRequest
    /// The tenant's, and the number of keys in the range, which neither the limit nor the filters reduce.
    private let revision, count: Int64
    private var pairs: [KeyValue] = []
    private var fetched: Int64 = 0
    private var next: Key?
    /// The memory of the pairs.
    private(set) var bytes = 0

    /// - Parameter result: of the RANGE operation for this request.
    init(_ request: RangeRequest, _ result: Fields) throws {
        self.request = request
        revision = try result.integer(0)
        count = try result.integer(1)
        try add(result)
    }

    var isComplete: Bool { next == nil }

    /// The read of the next slice.
    func command(_ tenant: Tenant) -> NodeCommand {
        tenant.command(
            "READ", 0, 1, 0, "RANGE", next ?? [], Key(request.rangeEnd),
            request.revision > 0 ? request.revision : revision,
            max(0, request.fetchLimit - fetched), request.flags + "n")
    }

    /// - Parameter reply: to `command`.
    mutating func add(reply: Fields) throws { try add(reply.firstResult()) }

    private mutating func add(_ result: Fields) throws {
        for row in try result.array(2).all {
            let pair = try KeyValue(Fields(row))
            fetched += 1
            guard request.admits(pair) else { continue }
            pairs.append(pair)
            bytes += pair.memoryBytes
        }
        let hasEnough =
            request.countOnly || fetched >= count
            || request.fetchLimit > 0 && fetched >= request.fetchLimit
        next = hasEnough ? nil : result[3].bytes
        guard request.limit > 0, pairs.count / 2 > request.limit else { return }
        // Only the best can matter, and one more, which shows that there are more.
        sort()
        pairs.removeLast(pairs.count - Int(request.limit) - 1)
        bytes = pairs.reduce(0) { $0 + $1.memoryBytes }
    }

    /// Removes the pairs that have arrived. Only for a request that `isPlain`.
    mutating func takePairs() -> [KeyValue] {
        bytes = 0
        return exchange(&pairs, with: [])
    }

    mutating func finish() -> RangeResponse {
        var response = RangeResponse()
        response.header.revision = revision
        response.count = count
        sort()
        if request.limit > 0, !request.countOnly {
            response.more = (request.isPlain ? count : Int64(pairs.count)) > request.limit
            pairs.removeLast(max(0, pairs.count - Int(request.limit)))
        }
        if request.keysOnly { for index in pairs.indices { pairs[index].value = Data() } }
        response.kvs = pairs
        return response
    }

    /// Ties stay in the order of their keys.
    private mutating func sort() {
        guard !request.isPlain else { return }
        let (target, isDescending) = (request.sortTarget, request.sortOrder == .descend)
        pairs.sort {
            let (one, other) = isDescending ? ($1, $0) : ($0, $1)
            return switch target {
            case .key, .UNRECOGNIZED: one.key.lexicographicallyPrecedes(other.key)
            case .version: one.version < other.version
            case .create: one.createRevision < other.createRevision
            case .mod: one.modRevision < other.modRevision
            case .value: one.value.lexicographicallyPrecedes(other.value)
            }
        }
    }
}

extension RangeRequest {
    /// Whether the node's pairs are the response as they come.
    var isPlain: Bool { sortTarget == .key && sortOrder != .descend && !hasFilters }

    /// How many pairs the node must return; 0 for all.
    var fetchLimit: Int64 {
        guard limit > 0, limit < .max else { return 0 }
        if isPlain { return limit }
        // With a target but no order, etcd sorts just the first keys.
        return sortOrder == .none && !hasFilters ? limit + 1 : 0
    }

    var flags: String { countOnly ? "c" : keysOnly && sortTarget != .value ? "k" : "" }

    private var hasFilters: Bool {
        minModRevision | maxModRevision | minCreateRevision | maxCreateRevision != 0
    }

    fileprivate func admits(_ pair: KeyValue) -> Bool {
        pair.modRevision >= minModRevision && pair.createRevision >= minCreateRevision
            && (maxModRevision == 0 || pair.modRevision <= maxModRevision)
            && (maxCreateRevision == 0 || pair.createRevision <= maxCreateRevision)
    }
}

extension KeyValue {
    fileprivate var memoryBytes: Int { key.count + value.count + 200 }
}
