internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Raft
internal import Search
internal import Slots
internal import Store

/// One scatter and gather over all key positions. It keeps the ranges that are left, and asks whichever groups have them now.
struct Round {
    /// The part of a selection that fits into one read, beside the positions.
    private static let partBytes = 24 << 10
    private static let positionsMax = 512
    /// The groups that are asked at once for all their matches. Their replies are decoded in one turn.
    private static let streamingGroupsMax = 4

    private var kind: SliceRequest.Kind
    private let index: UInt64
    private let selection: [UInt8]
    private let isStreaming: Bool
    /// Whether the slices must be taken in the order of their positions. Those behind an unfinished range are then discarded.
    var isOrdered = false
    /// How many groups a streaming round asks at once.
    private var width = Round.streamingGroupsMax
    /// If not empty, only these are wanted. Ascending.
    var positions: [UInt64] = []
    /// Only the first slices get content, which saves a round trip if they are the only ones.
    var isContentOptional = false
    /// Ascending.
    private var remaining: [Range<UInt64>]
    /// For each slice in flight, its place in `remaining`, and that of its reply.
    private var asked: [(range: Int, reply: Int)] = []

    init(
        _ kind: SliceRequest.Kind, of index: UInt64, _ selection: Selection?,
        isStreaming: Bool = false, from start: UInt64 = 0
    ) {
        remaining = [start..<SlotRange.all.positions.upperBound]
        self.kind = kind
        self.index = index
        self.selection = selection?.encoded ?? []
        self.isStreaming = isStreaming
    }

    var isOver: Bool { remaining.isEmpty }

    /// The next slice of each group that has any left.
    ///
    /// - Parameter upload: a random number.
    mutating func calls(to groups: [ClusterMap.Group], isRemote: Bool, upload: UInt64)
        -> [GroupCall]
    {
        var (calls, pieces) = ([GroupCall](), [Range<UInt64>]())
        asked = []
        for group in groups {
            let own = remaining.map { $0.clamped(to: group.slots.positions) }.filter(isWanted)
            if let range = own.first, !isStreaming || asked.count < width {
                calls += requests(for: range, isRemote: isRemote, upload: upload | 1).map {
                    GroupCall(group: GroupID(group.id), database: 0, arguments: $0)
                }
                asked.append((pieces.count, calls.count - 1))
            }
            pieces += own
        }
        remaining = pieces
        return calls
    }

    private func wanted(in range: Range<UInt64>) -> ArraySlice<UInt64> {
        let start = positions.partitionPoint { $0 >= range.lowerBound }
        return positions[start..<positions.partitionPoint { $0 >= range.upperBound }]
    }

    private func isWanted(_ range: Range<UInt64>) -> Bool {
        !range.isEmpty && (positions.isEmpty || !wanted(in: range).isEmpty)
    }

    private func requests(for range: Range<UInt64>, isRemote: Bool, upload: UInt64) -> [[[UInt8]]] {
        let isInline = selection.count <= Self.partBytes
        var slice = SliceRequest(
            kind, index: index, range: range,
            payload: isInline ? .inline(selection) : .uploaded(id: upload))
        slice.positions = Array(wanted(in: range).prefix(Self.positionsMax))
        if let last = slice.positions.last { slice.range = range.lowerBound..<last + 1 }
        slice.effort = min(16, (isRemote ? 8 : 1) + selection.count / Self.partBytes)
        let parts = stride(from: 0, to: isInline ? 0 : selection.count, by: Self.partBytes).map {
            Indexes.upload(Array(selection[$0...].prefix(Self.partBytes)), at: $0, of: upload)
        }
        return parts + [Indexes.slice(slice.encoded)]
    }

    /// Decodes the replies to `calls`. Returns each with whether it comes from the group of the primary catalog.
    func slices(in replies: [[UInt8]?]) throws(SearchError) -> [(
        slice: SliceReply, isPrimary: Bool
    )] {
        var slices: [(slice: SliceReply, isPrimary: Bool)] = []
        for (range, reply) in asked {
            guard let bytes = replies[reply], let slice = try? SliceReply(decoding: bytes.span),
                (remaining[range].lowerBound...remaining[range].upperBound).contains(slice.next)
            else { throw SearchError("A group's reply cannot be read") }
            slices.append((slice, remaining[range].lowerBound == 0))
            if isOrdered, slice.next < remaining[range].upperBound { break }
        }
        return slices
    }

    /// Takes what these slices have covered out of the remaining ranges.
    mutating func advance(past slices: [SliceReply]) {
        for ((range, _), slice) in zip(asked, slices) {
            if isOrdered {
                width = slice.next < remaining[range].upperBound ? 1 : Self.streamingGroupsMax
            }
            remaining[range] = slice.next..<remaining[range].upperBound
        }
        remaining = remaining.filter(isWanted)
        if isContentOptional { kind = .rows }
    }
}
