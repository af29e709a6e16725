internal import Bytes
internal import NodeCore
internal import Replication

/// Pending commands that were moved out of their queue because later ones completed long before them. In the queue they
/// would pin the bytes of every command behind them. There are few.
///
/// Each stays until its reply arrives, and is retransmitted under its original sequence number.
struct HeldCommands {
    private struct Command {
        var number: UInt64
        var item: CommandQueue.Item
        var bytes: [UInt8]
        var isSent: Bool
    }

    /// In ascending order of number.
    private var commands: [Command] = []
    private(set) var byteCount = 0
    private(set) var unsent = 0

    var count: Int { commands.count }
    /// The oldest one's number.
    var first: UInt64? { commands.first?.number }
    /// The oldest command that somebody still waits for.
    var oldestAwaited: CommandQueue.Item? {
        commands.first { $0.item.session != .none }?.item
    }

    mutating func add(_ item: CommandQueue.Item, number: UInt64, bytes: [UInt8], isSent: Bool) {
        invariant(commands.last.map { $0.number < number } ?? true, "held out of order")
        commands.append(Command(number: number, item: item, bytes: bytes, isSent: isSent))
        byteCount += bytes.count
        if !isSent { unsent += 1 }
    }

    /// Removes a command whose reply has arrived.
    mutating func remove(_ number: UInt64) -> CommandQueue.Item {
        guard let at = commands.firstIndex(where: { $0.number == number }) else {
            invariantFailed("command \(number) is not held")
        }
        let command = commands.remove(at: at)
        byteCount -= command.bytes.count
        if !command.isSent { unsent -= 1 }
        return command.item
    }

    /// Times out the oldest awaited command. It stays, flagged as abandoned, because it may have been executed.
    mutating func giveUp() -> (number: UInt64, item: CommandQueue.Item)? {
        guard let at = commands.firstIndex(where: { $0.item.session != .none }) else { return nil }
        let item = commands[at].item
        commands[at].item.session = .none
        commands[at].bytes[LoggedCommand.flagsOffset] |= LoggedCommand.Flags.abandoned.byte
        return (commands[at].number, item)
    }

    /// Marks all commands as unsent, for retransmission.
    mutating func restart() {
        for at in commands.indices { commands[at].isSent = false }
        unsent = commands.count
    }

    func copy(_ number: UInt64) -> (session: SessionID, bytes: [UInt8])? {
        commands.first { $0.number == number }.map { ($0.item.session, $0.bytes) }
    }

    /// All commands, the oldest first.
    var all: [(number: UInt64, item: CommandQueue.Item, bytes: [UInt8])] {
        commands.map { ($0.number, $0.item, $0.bytes) }
    }

    func isSent(_ number: UInt64) -> Bool { commands.contains { $0.number == number && $0.isSent } }

    func behind(_ number: UInt64) -> UInt32 {
        commands.first { $0.number == number }?.item.behind ?? 0
    }

    mutating func takeUnsent() -> (number: UInt64, bytes: [UInt8])? {
        guard unsent > 0 else { return nil }
        guard let at = commands.firstIndex(where: { !$0.isSent }) else {
            invariantFailed("no held command is unsent")
        }
        commands[at].isSent = true
        unsent -= 1
        return (commands[at].number, commands[at].bytes)
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for command in commands { counts[command.item.session, default: 0] += 1 }
    }

    /// - Parameter head: the oldest command of the queue.
    func checkInvariants(before head: UInt64) {
        var last: UInt64 = 0
        var total = 0
        var unsentCount = 0
        for command in commands {
            invariant(command.number > last, "held commands out of order")
            last = command.number
            total += command.bytes.count
            if !command.isSent { unsentCount += 1 }
            invariant(command.item.length == command.bytes.count, "a held command lacks bytes")
        }
        invariant(last < head, "a command is both held and queued")
        invariant(total == byteCount, "held commands miscount their bytes")
        invariant(unsentCount == unsent, "held commands miscount the unsent")
    }
}
