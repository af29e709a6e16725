internal import Bytes
internal import Commands
internal import RESP
internal import Scripting

/// Code that the interpreter is compiling or running, and that the registry does not have yet.
enum PendingCode {
    /// The script of an EVAL.
    case evaluated([UInt8])
    /// The script of a SCRIPT LOAD.
    case loaded([UInt8], SHA1)
    case libraries(PendingLibraries)
}

/// A FUNCTION LOAD or FUNCTION RESTORE. Its libraries are checked one by one, and adopted together.
struct PendingLibraries {
    let isRestore: Bool
    let policy: Functions.RestorePolicy
    var unchecked: ArraySlice<[UInt8]>
    var checked: [ScriptLibrary] = []
    /// The registry as it will be with `checked`.
    var registry: ScriptRegistry
}

/// A command that runs scripts on the leader: EVAL and its like, or a transaction that holds one.
struct ScriptTask: ~Copyable {
    /// Empty buffers that each task of a batch leaves to the next, so that a short script allocates none.
    struct Buffers: ~Copyable {
        fileprivate var arguments = ByteBuffer()
        fileprivate var reply = ByteBuffer()
        fileprivate var effects = ScriptEffects()
    }

    let isTransaction: Bool
    let flags: LoggedCommand.Flags
    /// Where SELECT has led a transaction.
    var database: Int
    /// The command in binary form.
    var arguments = ByteBuffer()
    /// For a transaction, the positions of the first and the next queued command.
    var (first, next) = (0, 0)
    /// What the registry gets if the current run of the interpreter succeeds.
    var pending: PendingCode?
    /// The error of a script that has exceeded a limit.
    var abortReason: String?
    /// EVALSHA names a script that this group lacks, and that EVAL may have left in another one.
    var needsOtherGroups = false
    var seeds: SeededGenerator
    var reply: ReplyWriter
    var effects = ScriptEffects()
    /// If the command came in fragments.
    var large: LargeReference?
    /// If the command came in SKEIN.ONCE.
    var once: OnceRequest?
    /// Stops its scripts at keys that are locked or in other groups.
    var remote: RemoteCalls?
    /// Collects its keys, if it is sampled.
    var sample: KeySample?
    /// What its turns so far have taken, and the kind of its last command.
    var time = Interval(nanoseconds: 0)
    var costKey: CostKey = 0
    private let addressOnly = AddressOnly()

    init(
        _ request: Request, isTransaction: Bool, flags: LoggedCommand.Flags, database: Int,
        random: SeededGenerator, reusing buffers: inout Buffers
    ) {
        self.isTransaction = isTransaction
        self.flags = flags
        self.database = database
        seeds = random
        reply = ReplyWriter(version: flags.contains(.resp3) ? .three : .two)
        swapBuffers(with: &buffers)
        reply.limitReply(to: ScriptMachine.replyBytesMax)
        encodeArguments(of: request, into: &arguments)
    }

    /// Gives up the buffers of a task that is logged.
    mutating func recycle(into buffers: inout Buffers) {
        arguments.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        reply.bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        effects.removeAll()
        swapBuffers(with: &buffers)
    }

    private mutating func swapBuffers(with buffers: inout Buffers) {
        swap(&arguments, &buffers.arguments)
        swap(&reply.bytes, &buffers.reply)
        swap(&effects, &buffers.effects)
    }

    /// The words of the command in progress: in a transaction, those of the queued one.
    var command: [[UInt8]] {
        var decoder = ArgumentDecoder()
        do throws(DecodeError) {
            _ = try decoder.decode(arguments.readable)
            let whole = decoder.request(over: arguments.readable)
            guard isTransaction else { return whole.copied }
            let queued = whole[max(first, next - 1)]
            var inner = ArgumentDecoder()
            _ = try inner.decode(queued)
            return inner.request(over: queued).copied
        } catch {
            invariantFailed("a script's command cannot be read: \(error)")
        }
    }
}
