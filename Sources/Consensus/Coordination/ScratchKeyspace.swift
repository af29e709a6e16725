internal import Bytes
internal import Commands
internal import RESP
internal import Replication
internal import Scripting
internal import Slots
internal import Store

/// Where the coordinator executes commands and scripts itself: a keyspace that only `execute` leaves keys in.
final class ScratchKeyspace {
    /// Transactions with scripts that run at a time, each with an interpreter. Others wait before they take locks.
    private static let runnersMax = 32
    /// An idle interpreter that is larger than this is freed.
    private static let spareBytesMax = 1 << 20

    var context: CommandContext
    /// Instructions of Lua that all scripts together may still execute before the node continues with other work.
    var instructions = 0
    private var spareRunners: [ScriptRunner] = []
    private var lentRunners = 0
    private let scriptMemory: ScriptMemory
    private let hash: SipHash

    init(hash: SipHash, scriptMemory: ScriptMemory) {
        self.hash = hash
        self.scriptMemory = scriptMemory
        context = CommandContext(
            keyspace: Keyspace(ranges: [.all], hash: hash, limits: EncodingLimits()))
        context.mode = .apply
    }

    func makeEmpty() -> ScratchKeyspace {
        let empty = ScratchKeyspace(hash: hash, scriptMemory: scriptMemory)
        empty.context.timer = context.timer
        return empty
    }

    func beginSlice(receivers: @escaping ReceiverCount) {
        instructions = ReplicationLimits.scriptInstructionsPerTurn
        context.countReceivers = receivers
    }

    func endSlice() { context.countReceivers = nil }

    /// The reply to a command if there were no keys but those that `preparations` make.
    func reply(to command: Command, after preparations: [[Word]] = []) -> Reply {
        let replies = replies(to: preparations + [command.words], like: command)
        return replies.first(where: \.isError) ?? replies[preparations.count]
    }

    /// The reply that `write` makes, in the protocol of `command`.
    func reply(to command: Command, write: (inout ReplyWriter) -> Void) -> Reply {
        beginReply(to: command, limit: StepReply.bytesMax)
        write(&context.reply)
        return takeReply() ?? .error(StepReply.tooLongError)
    }

    /// Executes commands one after the other, with the database and protocol of `command`.
    func replies(to commands: [[Word]], like command: Command) -> [Reply] {
        context.keyspace.beginSpeculation()
        defer {
            context.keyspace.endSpeculation()
            context.keyspace.reclaim(budget: .max)
        }
        return commands.map { run($0, like: command) }
    }

    /// Executes one command, and keeps its effect.
    func execute(_ words: [Word], like command: Command) -> Reply {
        defer { context.keyspace.reclaim(budget: .max) }
        return run(words, like: command)
    }

    private func run(_ words: [Word], like command: Command) -> Reply {
        beginReply(to: command, limit: StepReply.bytesMax)
        let packed = PackedRequest(words)
        LoggedTransaction.runOne(packed.request, &context)
        return takeReply() ?? .error(StepReply.tooLongError)
    }

    func beginReply(to command: Command, limit: Int) {
        context.database = command.database
        context.lookedAt = 0
        context.reply.version = command.version
        context.isInScript = command.isInScript
        context.reply.limitReply(to: limit)
    }

    /// Nil if it is longer than the limit.
    func takeReply() -> Reply? {
        let bytes = context.reply.bytes.take()
        return context.reply.isCut ? nil : bytes.copyBytes()
    }

    func lendRunner(for job: Job, seed: UInt64) -> ScriptRunner? {
        guard lentRunners < Self.runnersMax else { return nil }
        lentRunners += 1
        let runner = spareRunners.popLast() ?? ScriptRunner(memory: scriptMemory)
        runner.begin(job, seed: seed)
        return runner
    }

    func takeBack(_ runner: ScriptRunner) {
        runner.reset(keepingUpTo: Self.spareBytesMax)
        lentRunners -= 1
        spareRunners.append(runner)
    }
}
