internal import Access
internal import Bytes
internal import Commands
internal import RESP
internal import Slots
internal import Store

/// Removes keys from the reply to a SCAN or KEYS, or to a transaction with listings: those that a user may not read, and those of other
/// masters' slots.
struct ListingFilter {
    private let user: User?
    private let slots: [SlotRange]?
    private let specs: [CommandSpec]
    private let isTransaction: Bool

    /// Nil if there is nothing to remove.
    ///
    /// - Parameters:
    ///   - user: nil if it may do everything.
    ///   - slots: nil for all. A SCAN may have only one range, and a transaction none.
    ///   - commands: their ids in the command table; one, unless `isTransaction`.
    init?(for user: User?, slots: [SlotRange]? = nil, commands: [UInt16], isTransaction: Bool) {
        self.user = user.flatMap { user in
            commands.contains { user.mustFilter(CommandTable.all[Int($0)]) } ? user : nil
        }
        guard self.user != nil || slots != nil else { return nil }
        self.slots = slots
        self.isTransaction = isTransaction
        specs = commands.map { CommandTable.all[Int($0)] }
    }

    func apply(to reply: Span<UInt8>) -> ByteBuffer {
        guard let slots, reply[0] == UInt8(ascii: "*") else { return keepReadable(reply) }
        var writer = ReplyWriter()
        if case .everyGroup(.scan) = specs[0].scope {
            var elements = ReplyElements(of: reply)
            guard let text = elements.nextText(), let raw = CommandTable.scanCursor(text.span),
                let names = elements.next()
            else { invariantFailed("a reply that is not SCAN's") }
            // The group may have gone on beyond the range.
            let end = Int(slots[0].last.raw) + 1
            let isPast = raw == 0 || ScanCursor(raw: raw).slot >= end
            writer.array(2)
            writer.bulk("\(isPast ? ScanCursor(slot: end).raw : raw)")
            Self.write(names, in: slots, to: &writer)
        } else {
            Self.write(reply, in: slots, to: &writer)
        }
        return keepReadable(writer.bytes.readable)
    }

    private static func write(
        _ list: Span<UInt8>, in slots: [SlotRange], to writer: inout ReplyWriter
    ) {
        var (names, count) = (ReplyElements(of: list), 0)
        let array = writer.openArray()
        while let name = names.nextText() {
            let slot = HashSlot.of(key: name.span)
            guard slots.contains(where: { $0.contains(slot) }) else { continue }
            writer.bulk(name.span)
            count += 1
        }
        writer.closeArray(array, count: count)
    }

    private func keepReadable(_ reply: Span<UInt8>) -> ByteBuffer {
        guard let user else { return ByteBuffer(copying: reply) }
        var output = ByteBuffer()
        guard isTransaction else {
            user.filter(reply, of: specs[0], into: &output)
            return output
        }
        var elements = ReplyElements(of: reply)
        output.append("*\(specs.count)\r\n")
        for spec in specs {
            // An error, or the nil of a failed WATCH.
            guard let element = elements.next() else { return ByteBuffer(copying: reply) }
            user.filter(element, of: spec, into: &output)
        }
        return output
    }
}
