internal import Access
internal import Bytes
internal import Commands
internal import RESP

/// Removes the keys that a user may not read from the reply to a SCAN, or to a transaction with listings.
struct ListingFilter {
    private let user: User
    private let specs: [CommandSpec]
    private let isTransaction: Bool

    /// Nil if there is nothing to remove.
    ///
    /// - Parameters:
    ///   - user: nil if it may do everything.
    ///   - commands: their ids in the command table; one, unless `isTransaction`.
    init?(for user: User?, commands: [UInt16], isTransaction: Bool) {
        guard let user, commands.contains(where: { user.mustFilter(CommandTable.all[Int($0)]) })
        else { return nil }
        self.user = user
        self.isTransaction = isTransaction
        specs = commands.map { CommandTable.all[Int($0)] }
    }

    func apply(to reply: Span<UInt8>) -> ByteBuffer {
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
