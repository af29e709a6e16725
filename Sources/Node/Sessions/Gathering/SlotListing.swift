internal import Access
internal import Bytes
internal import RESP
internal import Slots
internal import Store

/// CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT on the client's node: pages through the slot with SCAN. The leader needs
/// no dedicated command, and its work per request is bounded.
struct SlotListing {
    let slot: HashSlot
    /// How many names are wanted; nil if only the number of keys is.
    private let most: Int?
    /// Only the keys that it may read are listed; nil if it may do everything.
    private let user: User?
    private var cursor: UInt64
    private var piece = 100
    private var count = 0
    private var names: [UInt8] = []
    private var isComplete: Bool

    private static let pieceMax = 2000
    private static let replyBytesMax = 16 << 20

    init(_ slot: HashSlot, most: Int?, for user: User? = nil) {
        self.user = user
        self.slot = slot
        self.most = most
        cursor = ScanCursor(slot: Int(slot.raw)).raw
        isComplete = most == 0
    }

    /// The next SCAN request; nil when the listing is complete.
    var request: [[UInt8]]? {
        isComplete ? nil : ["SCAN", "\(cursor)", "COUNT", "\(piece)"].map { Array($0.utf8) }
    }

    var byteCount: Int { names.count }

    var reply: [UInt8] {
        guard most != nil else { return Array(":\(count)\r\n".utf8) }
        guard names.count <= Self.replyBytesMax else {
            return Array("-ERR The names take more than 16 MB, ask for fewer\r\n".utf8)
        }
        return Array("*\(count)\r\n".utf8) + names
    }

    /// Adds the group's reply: the next cursor, and names. The last names may belong to later slots.
    mutating func add(_ reply: [UInt8]) {
        var elements = ReplyElements(of: reply.span)
        guard let text = elements.nextText(), let next = IntegerText.parse(text.span),
            let list = elements.next()
        else { invariantFailed("a reply that is not SCAN's") }
        var found = ReplyElements(of: list)
        while let name = found.nextText() {
            guard HashSlot.of(key: name.span) == slot, count < most ?? .max,
                user?.mayRead(name.span) ?? true
            else { continue }
            count += 1
            guard most != nil else { continue }
            names += "$\(name.count)\r\n".utf8
            names += name
            names += "\r\n".utf8
        }
        cursor = UInt64(next)
        piece = min(2 * piece, Self.pieceMax)
        isComplete =
            next == 0 || ScanCursor(raw: cursor).slot != Int(slot.raw) || count == most
            || names.count > Self.replyBytesMax
    }
}
