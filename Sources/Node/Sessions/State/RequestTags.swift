internal import Bytes
internal import DequeModule
internal import NodeCore
internal import RESP

/// What SKEIN.TAG has said about a session's commands in flight, and about its next one.
///
/// A tag is filed under the ticket that the next command gets if it is queued. One that is served in place takes no ticket,
/// so `endCommand` removes its tag.
struct RequestTags {
    private static let idBytesMax = 128
    static let syntaxError: StaticString =
        "ERR Use SKEIN.TAG id [TRACE token] [NOREPLY], with an id of up to 128 printable characters. TRACE needs RESP3"

    private var tags = Deque<(ticket: UInt32, tag: CommandLog.Tag)>()
    /// The command that is being executed is SKEIN.TAG itself.
    private var isNew = false

    var isEmpty: Bool { tags.isEmpty }

    /// Reads `SKEIN.TAG id [TRACE token] [NOREPLY]`; nil if it has another form.
    static func parse(_ request: Request) -> (tag: CommandLog.Tag, wantsReply: Bool)? {
        let wantsReply = request.count < 3 || !request.matches(request.count - 1, "noreply")
        let count = request.count - (wantsReply ? 0 : 1)
        let trace = count == 4 && request.matches(2, "trace") ? request.integer(at: 3) : nil
        guard count == 2 || trace != nil, (1...idBytesMax).contains(request[1].count) else {
            return nil
        }
        let id = request[1].copied
        guard id.allSatisfy({ (0x21...0x7E).contains($0) }) else { return nil }
        return (CommandLog.Tag(id: String(decoding: id, as: UTF8.self), trace: trace), wantsReply)
    }

    /// - Parameter oldest: the ticket of the oldest command in flight.
    mutating func add(_ tag: CommandLog.Tag, for ticket: UInt32, oldest: UInt32) {
        while let first = tags.first, first.ticket &- oldest > ticket &- oldest {
            tags.removeFirst()
        }
        if tags.last?.ticket == ticket { tags.removeLast() }
        tags.append((ticket, tag))
        isNew = true
    }

    subscript(ticket: UInt32) -> CommandLog.Tag? {
        isNew && tags.last?.ticket == ticket ? nil : tags.first { $0.ticket == ticket }?.tag
    }

    /// A command has left the input.
    mutating func endCommand(nextTicket: UInt32) {
        if !isNew, tags.last?.ticket == nextTicket { tags.removeLast() }
        isNew = false
    }
}
