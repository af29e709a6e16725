internal import Bytes
internal import NodeCore
internal import RESP
internal import Search

/// `FT.TAGVALS`. The tags are returned in the order of their bytes.
final class TagValuesJob: Job {
    /// The tags that are handled in one slice of work.
    private static let tagsPerSlice = 2000

    let entry: IndexCatalog.Entry?
    private var round: Round?
    private var arrived: [Row] = []
    private var seen: Set<[UInt8]> = []
    private var sorted = TopRows(capacity: .max, isDescending: false)
    private var descending: [[UInt8]] = []
    private(set) var byteCount = 0

    init(_ name: [UInt8], _ entry: IndexCatalog.Entry) throws(SearchError) {
        guard let number = entry.definition.number(of: name) else {
            throw SearchError(reply: "No such field")
        }
        guard case .tag = entry.definition.attributes[number].kind else {
            throw SearchError(reply: "Not a tag field")
        }
        self.entry = entry
        var selection = Selection(query: Array("*".utf8))
        selection.loads = [name]
        round = Round(.tags, of: entry.id, selection, isStreaming: true)
    }

    func take(_ slice: SliceReply) { arrived += slice.rows }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) -> JobStep {
        if let round = round.take() { return .begin(round) }
        for _ in 0..<Self.tagsPerSlice {
            if let row = arrived.popLast() {
                guard seen.insert(row.key).inserted else { continue }
                sorted.insert(row)
                byteCount += row.byteCount
            } else if !isRoundOver {
                return .proceed
            } else if let row = sorted.popLast() {
                descending.append(row.key)
            } else {
                return .reply { [descending] reply in
                    reply.set(descending.count)
                    for tag in descending.reversed() { reply.bulk(tag.span) }
                }
            }
        }
        return .yield
    }
}
