internal import Access
internal import Bytes
internal import Cluster
internal import Commands
internal import RESP
internal import Raft
internal import Replication
internal import Slots

/// A client's command or transaction, through all attempts at it.
final class Job {
    enum Phase {
        /// An attempt is about to begin, or the job's batch or the job that it is batched with makes one.
        case new
        /// Behind other jobs of this node.
        case queued
        /// It waits for others to share a transaction with.
        case gathering(until: Instant)
        /// Nothing is decided.
        case preparing(Attempt)
        case deciding(Attempt)
        /// It is committed, and the other groups are told.
        case committing
        /// A blocking command has found an element, and has sent the write that takes it.
        case popping
        /// Between two attempts.
        case pausing(until: Instant)
        /// A blocking command has found nothing.
        case waiting
        case replied
    }

    let number: UInt64
    let isTransaction: Bool
    /// It runs a `PipelineBatch`. Its reply is an array without errors, or one error.
    private(set) var isPipeline = false
    var commands: [Command] = []
    /// The WATCHes with their marks.
    private(set) var conditions: [Command] = []
    let once: OnceRequest?
    let version: RESPVersion
    let database: Int
    let scriptSlots: SlotRange
    /// See `LoggedCommand.Flags.readOnlyScripts`.
    private(set) var hasReadOnlyScripts = false
    /// See `CommandContext.importID`. Steps carry it, so an importer's job shares none with others.
    private(set) var importID: UInt32 = 0
    /// The jobs that a batch stands for: see `Coordinator+Batches`.
    private(set) var members: [Job] = []
    var isBatch: Bool { !members.isEmpty }

    var phase = Phase.new
    /// The digests of its keys, how many jobs it waits for, and which wait for it: see `Coordinator.start`.
    var queue: (keys: [UInt64], ahead: Int, followers: [Job]) = ([], 0, [])
    /// The jobs that share its current attempt: see `Coordinator+Queues`.
    var batched: [Job] = []
    /// For a batched job, its reply if the attempt commits.
    var committedReply: Reply?
    /// It must not make another attempt: see `Coordinator.cancelUndecided`.
    var isCancelled = false
    /// An attempt that it shared has failed.
    var runsAlone = false
    /// Attempts without locks that it may still make, and whether it has made any: see `Coordinator+Reads`.
    var unlockedAttemptsLeft = 0
    var wasUnlocked = false
    /// See `Coordinator+Predicting`.
    var mispredictions = 0
    var startedAt = Instant(nanoseconds: 0)
    /// Attempts in a row that could not be completed.
    var failures = 0
    /// What earlier attempts have needed besides the keys that the commands name.
    var foundKeys: Set<Word> = []
    var wholeGroups: Set<GroupID> = []
    let scriptSearch = ScriptSearch()
    /// A watched key has changed.
    var isOutdated = false

    /// For a blocking command whose client waits.
    var waitsUntil: Instant?
    var hasWaited: Bool
    /// Pops after its timeout that another client has beaten.
    var lateMisses = 0
    /// Whether the calls of its scripts are traced for MONITOR.
    var isMonitored = false
    /// Whose permissions its scripts have; nil if they have all.
    var user: User?
    /// The reply if the wait ends without an element, unless that is nil.
    var unserved: Reply?
    /// The client is gone or has stopped waiting, and must not get an element.
    var isAbandoned = false
    var line: WaitingLines.Line?

    init(
        _ number: UInt64, _ whole: Request, _ kind: CommandKind, flags: LoggedCommand.Flags,
        database: Int,
        scriptSlots: SlotRange
    ) {
        self.number = number
        self.database = database
        self.scriptSlots = scriptSlots
        isTransaction = kind.isTransaction
        version = flags.contains(.resp3) ? .three : .two
        hasWaited = flags.contains(.hasWaited)
        once =
            kind.isOnce
            ? OnceRequest(whole, isTransaction: kind.isTransaction, database: database) : nil
        importID = flags.importID
        hasReadOnlyScripts = flags.contains(.readOnlyScripts)
        let request = whole.dropFirst(kind.isOnce ? CommandTable.onceCommandStart : 0)
        guard isTransaction else {
            commands = [Command(request, database: database, version: version)]
            return
        }
        let first = LoggedTransaction.firstCommand(of: request)
        var decoder = ArgumentDecoder()
        var selected = database
        for position in 1..<request.count {
            guard (try? decoder.decode(request[position])) != nil else {
                invariantFailed("a queued command that cannot be read")
            }
            let queued = decoder.request(over: request[position])
            let command = Command(queued, database: selected, version: version)
            if position < first { conditions.append(command) } else { commands.append(command) }
            if case .node(.select) = command.spec.scope {
                selected = LoggedTransaction.selected(by: queued) ?? selected
            }
        }
    }

    convenience init(_ number: UInt64, batching members: [Job], now: Instant) {
        self.init(number, members.map { $0.commands[0] })
        self.members = members
        startedAt = now
    }

    convenience init(_ number: UInt64, pipeline: PipelineBatch) {
        self.init(number, pipeline.commands)
        isPipeline = true
    }

    private init(_ number: UInt64, _ commands: [Command]) {
        self.number = number
        self.commands = commands
        isTransaction = true
        hasWaited = false
        once = nil
        // Each command has its own.
        version = .two
        database = 0
        scriptSlots = .all
    }

    var isReadOnly: Bool {
        commands.allSatisfy {
            !$0.spec.isWrite || $0.spec.script != nil && $0.spec.flags.contains(.readonly)
        }
    }

    /// Whether it can do without the log if it writes nothing.
    var mayBeUnlocked: Bool {
        once == nil && conditions.isEmpty && !commands.contains(where: \.concernsAllGroups)
    }

    /// Whether it can share an attempt. Its own outcome must not depend on the attempt's, and it must be small.
    var mayShare: Bool {
        !runsAlone && !isCancelled && importID == 0 && !isBatch && waitsUntil == nil
            && mayBeUnlocked
            && mispredictions < Coordinator.mispredictionsMax
            && commands.reduce(0) { $1.words.reduce($0) { $0 + $1.count + 8 } } <= 64 << 10
    }

    var runsScripts: Bool { commands.contains { $0.spec.script != nil } }

    /// Its group is the home. That group also has, or has inherited, the reply to an earlier SKEIN.ONCE.
    var firstKey: Word? { commands.first { !$0.keys.isEmpty }.map { $0.words[$0.keys[0]] } }

    func deadline(_ timeout: Interval) -> Instant {
        switch phase {
        // The route times a pop out.
        case .new, .popping, .replied: .distantFuture
        case .waiting: waitsUntil ?? .distantFuture
        case .pausing(let until): min(until, startedAt + timeout)
        case .gathering(let until): until
        case .preparing(let attempt) where isBatch:
            startedAt + min(timeout, attempt.environment.batchTimeout)
        case .preparing(let attempt): min(attempt.givesWayAt, startedAt + timeout)
        case .queued, .deciding, .committing: startedAt + timeout
        }
    }
}

/// One try to take a job's locks and commit it.
final class Attempt {
    let id: TransactionID
    let home: GroupID
    let isShared: Bool
    /// As of its beginning. A group that was split or merged since refuses its steps.
    let environment: Coordinator.Environment
    /// The groups that were asked to prepare.
    var groups: [GroupID] = []
    /// Everything that they were asked for.
    var calls: [Call] = []
    /// Goes with the next round.
    var conditions: [Call] = []
    var scripts: ScriptRunner?
    /// Of all replies so far.
    var replyBytes = 0
    /// The rounds that have their replies.
    var rounds = 0
    /// For an attempt without locks, the rounds that must be validated, and whether the leaders execute them.
    var reads: [ReadRound] = []
    var readsAtLeaders = false
    /// Its rounds cost little, so that only a script with many calls gains from `KeyCopies`.
    var defersCopies = false
    /// When it fails if it has not reached the decision: it has batched jobs, reads without locks, or runs a pipeline.
    var givesWayAt = Instant.distantFuture

    /// - Parameter home: by default the group of the first key, or of slot 0.
    init(
        _ number: UInt64, at job: Job, home: GroupID? = nil, _ environment: Coordinator.Environment
    ) {
        id = TransactionID(origin: environment.origin, number: number)
        self.home =
            home ?? job.firstKey.map(environment.group) ?? GroupID(environment.map.keyGroups[0].id)
        isShared = job.isReadOnly
        if job.isPipeline {
            givesWayAt =
                environment.now + Interval(nanoseconds: environment.timeout.nanoseconds / 4)
        }
        self.environment = environment
    }

    var others: [GroupID] { groups.filter { $0 != home } }
}
