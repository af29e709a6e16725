public import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP

// Commands that crash every replica, and that an operator has taken out with `skein recover --skip-command`.
extension ReplicatedState {
    /// Whether the command at this place in the current entry is to be skipped.
    func isOnSkipList(_ ordinal: UInt64) -> Bool {
        skipList.contains { $0.index == applied && $0.ordinal == ordinal }
    }

    /// Replies to a command without executing it.
    mutating func skip(_ command: borrowing LoggedCommand, from origin: Origin) throws(DecodeError)
    {
        // A script's fragments belong to its leader, and expire.
        if command.kind != .effects { try dropFragments(of: command, from: origin) }
        guard command.kind == .step else {
            return context.reply.error("ERR The command was skipped by skein recover")
        }
        // Without its part, a transaction holds no locks here, and a repeated commit executes nothing.
        if command.flags.isDisjoint(with: [.large, .growthRefused]) {
            var reader = ByteReader(command.arguments)
            _ = try reader.readCount()
            _ = transactions.remove(TransactionStep.decoding(try reader.readLengthPrefixed()).0.id)
        }
        context.reply.integer(Int64(StepVerdict.gone.rawValue))
    }

    /// Tells an operator what a command is, in one line; nil if the entry has no such command.
    ///
    /// - Parameter payload: of an entry of kind `commands`.
    public static func describe(command ordinal: UInt64, in payload: Span<UInt8>)
        throws(DecodeError)
        -> String?
    {
        var reader = ByteReader(payload)
        _ = try CommandPayload.readHeader(from: &reader)
        var seen: UInt64 = 0
        while reader.remaining > 0 {
            let run = try RunHeader(from: &reader)
            for _ in 0..<run.count {
                let command = try LoggedCommand(from: &reader)
                if run.origin.isOfWaiters { continue }
                seen += 1
                if seen == ordinal { return try describe(command) }
            }
        }
        return nil
    }

    private static func describe(_ command: borrowing LoggedCommand) throws(DecodeError) -> String {
        switch command.kind {
        case .effects: return "all writes of a script"
        case .step: return "this group's part of a cross-group transaction"
        case .returned, .sessionOpening, .confirmation: return "a command that changes no key"
        case .command, .transaction, .once, .onceTransaction: break
        }
        guard command.flags.isDisjoint(with: [.abandoned, .growthRefused]) else {
            return "a command that changes no key"
        }
        guard !command.flags.contains(.large) else {
            return "a command of \(try LargeReference(decoding: command.arguments).length) bytes"
        }
        var decoder = ArgumentDecoder()
        _ = try decoder.decode(command.arguments)
        var lines: [String] = []
        command.kind.forEachCommand(of: decoder.request(over: command.arguments), database: 0) {
            request, _, _ in
            let words = request.copied.prefix(4).map { word in
                let printable = word.prefix(40).map { (0x20..<0x7F).contains($0) ? $0 : 0x3F }
                return String(decoding: printable, as: UTF8.self)
            }
            lines.append(words.joined(separator: " ") + (request.count > 4 ? " ..." : ""))
        }
        guard command.kind.isTransaction else { return lines.joined() }
        return "a whole transaction of \(lines.count) commands: "
            + lines.prefix(5).joined(separator: "; ")
    }
}
