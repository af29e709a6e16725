public import Access
public import Bytes
public import Cluster
public import Commands
public import RESP
public import Raft
public import Replication
public import Scripting
public import Slots

/// Runs the commands of this node's clients whose keys are in several groups, by two-phase locking and two-phase commit.
///
///     prepare   each group locks its keys, computes its commands' replies, and keeps their writes      one or more rounds
///     decide    the home group, that of the first key, commits its part: the commit point
///     commit    the other groups commit theirs; then the client gets its reply
///     forget    the home group drops the decision
///
/// Each step is a logged command (`TransactionStep`), so it survives leaders and takes effect once. The coordinator keeps
/// nothing on disk: if its node dies, the groups' leaders end what it has left (`Coordinator+Orphans`).
///
/// 1. A transaction is committed if and only if its home group has applied `decide` while it had its part.
/// 2. No lock is released before all are taken. So transactions are strictly serializable.
/// 3. A transaction waits for a lock only while all its other locks are in groups with lower ids. So there is no deadlock.
/// 4. A transaction is acknowledged only when all its groups have applied it.
///
/// Commands that only read, and blocking pops, need none of this (`Coordinator+Reads`).
///
/// Like the engine, it does no I/O. The node takes `outbox`, reports replies, and calls `proceed`.
public final class Coordinator {
    /// What the coordinator needs to know of its node at one moment. A class, because every attempt and plan keeps one.
    public final class Environment {
        let origin: Origin
        let map: ClusterMap
        let slotsEnds: [GroupID: UInt16]
        let now: Instant
        /// The cluster's time of day, in milliseconds.
        let date: Int64
        let timeout: Interval
        let distance: Interval
        /// Groups without a majority, as far as this node knows.
        let unavailableGroups: [GroupID]
        /// The bytes of replies that the node has memory for in one transaction.
        let replyBytesMax: Int

        /// - Parameters:
        ///   - slotsEnds: each group's last slot plus one.
        ///   - timeout: `request-timeout`.
        ///   - distance: the round trip to the most distant peer; zero if all are near.
        public init(
            origin: Origin, map: ClusterMap, slotsEnds: [GroupID: UInt16], now: Instant,
            date: Int64, timeout: Interval, distance: Interval, unavailableGroups: [GroupID],
            replyBytesMax: Int
        ) {
            self.unavailableGroups = unavailableGroups
            self.replyBytesMax = replyBytesMax
            self.origin = origin
            self.map = map
            self.slotsEnds = slotsEnds
            self.now = now
            self.date = date
            self.timeout = timeout
            self.distance = distance
        }

        /// Extends a time limit that suits near peers by a number of round trips to the most distant one.
        func extend(_ limit: Interval, roundTrips: Int64) -> Interval {
            limit + Interval(nanoseconds: roundTrips * distance.nanoseconds)
        }

        /// How long a pipeline, or an attempt with batched jobs, may take to get its locks.
        var batchTimeout: Interval { extend(.milliseconds(250), roundTrips: 5) }

        func group(of key: Word) -> GroupID { GroupID(map.group(for: HashSlot.of(key: key.span))) }

        /// The error for a transaction whose replies take so many bytes together; nil if they fit.
        func refusal(ofReplyBytes bytes: Int) -> StepReply? {
            bytes > StepReply.bytesMax ? .tooLong : bytes > replyBytesMax ? .outOfMemory : nil
        }

        var groups: [GroupID] { map.keyGroups.map { GroupID($0.id) }.sorted() }
    }

    /// What the node is to do. It reports each reply with the number of the round.
    public enum Effect {
        /// Log a step. One that `locks` had better not wait for a leader, because other keys stay locked meanwhile.
        case step([UInt8], GroupID, round: UInt32, locks: Bool)
        /// Have the leader execute a `ReadStep`, or another node's replica if it `suitsFollower`.
        case read([UInt8], GroupID, round: UInt32, suitsFollower: Bool)
        /// Log a command as an ordinary write.
        case pop([[UInt8]], GroupID, round: UInt32, database: Int, RESPVersion)
        /// Wait until a blocking command would get something.
        case peek([[UInt8]], GroupID, round: UInt32, database: Int)
        case endPeeks(round: UInt32)
        /// Reply to the client. Messages of scripts may stand in front of the reply (`Announcement`).
        case reply([UInt8], job: UInt64)
        case log([ScriptLogLine], GroupID)
    }

    /// For INFO, since the start of the process.
    public struct Counts {
        public internal(set) var commands = 0
        /// The commands that shared an attempt with others.
        public internal(set) var batched = 0
        /// The parts of pipelines that were tried as one transaction. They do not count as `commands`.
        public internal(set) var pipelineBatches = 0
        /// The commands that were read without locks, and the lock-free attempts that conflicted with a write.
        public internal(set) var unlocked = 0
        public internal(set) var conflicts = 0
        /// Attempts that met a lock or a group that could not take them.
        public internal(set) var retries = 0
        /// Transactions that were ended here for a coordinator that was gone or late.
        public internal(set) var orphans = 0
    }

    private final class Round {
        let groups: [GroupID]
        var replies: [StepReply?]
        var missing: Int
        var byteCount = 0
        var isPop = false
        let then: ([StepReply]) -> Void

        init(_ groups: [GroupID], then: @escaping ([StepReply]) -> Void) {
            self.groups = groups
            self.then = then
            missing = groups.count
            replies = Array(repeating: nil, count: groups.count)
        }
    }

    public var environment: Environment
    public var outbox: [Effect] = []
    public internal(set) var counts = Counts()

    var jobs: [UInt64: Job] = [:]
    /// By the digest of a key, the last job in its queue.
    var newestJobs: [UInt64: Job] = [:]
    /// By the digest of a key, until when it counts as contended.
    var contendedUntil: [UInt64: Instant] = [:]
    let readSteps = ReadSteps()
    var lines = WaitingLines()
    var nextBatch = NextBatch()
    /// What is being ended for other coordinators.
    var orphans: Set<Orphan> = []
    let scratchKeyspace: ScratchKeyspace
    var random: SeededGenerator
    private var rounds: [UInt32: Round] = [:]
    private var lastRound: UInt32 = 0
    private var lastNumber: UInt64 = 0
    /// What `proceed` does next.
    var due: [() -> Void] = []
    /// Scripts that wait for their next slice, in round-robin order.
    var pausedScripts: [() -> Void] = []
    /// What `proceed` tries again in the next turn, without causing one.
    private var polls: [() -> Void] = []
    private var pollAt = Instant.distantFuture
    private var jobsDeadline = Instant.distantFuture
    /// When `tick` and `proceed` must be called at the latest.
    public var deadline: Instant { min(jobsDeadline, pollAt) }

    public init(_ environment: Environment, seed: UInt64, scriptMemory: ScriptMemory) {
        self.environment = environment
        random = SeededGenerator(seed: seed)
        scratchKeyspace = ScratchKeyspace(
            hash: environment.map.hashSeed, scriptMemory: scriptMemory)
    }

    /// Whether `proceed` should be called at once.
    public var hasWork: Bool {
        !outbox.isEmpty
            || (!due.isEmpty || !pausedScripts.isEmpty || readSteps.hasWork) && !isPaused
    }
    /// Measures the commands that the coordinator executes itself, so that they keep to the timer's `LoopShare`.
    public var timer: CommandTimer? {
        get { scratchKeyspace.context.timer }
        set { scratchKeyspace.context.timer = newValue }
    }
    /// Whether slow commands must leave the loop to etcd tenants.
    private var isPaused: Bool { timer?.share?.isPaused == true }
    /// Whether it should be called in any turn, because it waits for this node's replicas.
    public var isPolling: Bool { !polls.isEmpty }
    /// Clients that wait in blocking commands.
    public var blockedCount: Int { lines.jobCount }

    /// Takes a client's command as it would be logged. Returns the number with which the reply will come.
    ///
    /// - Parameters:
    ///   - waitsUntil: for a blocking command whose client waits.
    ///   - scriptSlots: the slots whose keys scripts may use.
    ///   - isMonitored: whether the calls of scripts are traced for MONITOR.
    ///   - user: whose permissions scripts have; nil if they have all.
    public func begin(
        _ request: Request, _ kind: CommandKind, flags: LoggedCommand.Flags, database: Int,
        waitsUntil: Instant?, scriptSlots: SlotRange, isMonitored: Bool, user: User?
    ) -> UInt64 {
        let job = Job(
            nextNumber(), request, kind, flags: flags, database: database, scriptSlots: scriptSlots)
        job.waitsUntil = waitsUntil
        job.isMonitored = isMonitored
        job.user = user
        counts.commands += 1
        return begin(job)
    }

    /// Takes a part of a client's pipeline. Returns the number with which the reply will come: an array with a reply for each
    /// command, `uncertainError`, or another error if none of them was executed.
    public func begin(_ batch: PipelineBatch) -> UInt64 {
        counts.pipelineBatches += 1
        return begin(Job(nextNumber(), pipeline: batch))
    }

    private func begin(_ job: Job) -> UInt64 {
        jobs[job.number] = job
        due.append { [unowned self] in start(job) }
        return job.number
    }

    /// What a round has sent, and so how its replies are to be reported.
    public enum RoundKind { case step, read, pop }

    public func kind(ofRound number: UInt32) -> RoundKind {
        readSteps.isInFlight(number) ? .read : rounds[number]?.isPop == true ? .pop : .step
    }

    /// Takes a leader's reply to a `ReadStep`; empty if there is none.
    public func receive(read reply: Span<UInt8>, round number: UInt32) {
        readSteps.receive(reply, to: number)
    }

    /// Takes a group's reply to a step or a peek. For a pop it is its one reply, or a verdict if it was not executed.
    public func receive(_ reply: StepReply, of group: GroupID, round number: UInt32) {
        guard let round = rounds[number] else { return peeked(round: number) }
        guard let at = round.groups.firstIndex(of: group), round.replies[at] == nil else {
            invariantFailed("\(group) replied to a step twice, or was not asked")
        }
        round.byteCount += reply.byteCount
        round.replies[at] =
            round.isPop ? reply : environment.refusal(ofReplyBytes: round.byteCount) ?? reply
        round.missing -= 1
        guard round.missing == 0 else { return }
        rounds[number] = nil
        due.append { round.then(round.replies.compactMap { $0 }) }
    }

    /// Continues with all that has its replies. Scripts run for one slice.
    ///
    /// - Parameter receivers: for PUBLISH in scripts.
    public func proceed(receivers: @escaping ReceiverCount, local: LocalRead) {
        guard timer?.share?.admits(.coordinator) != false else { return }
        scratchKeyspace.beginSlice(receivers: receivers)
        defer { scratchKeyspace.endSlice() }
        for _ in pausedScripts.indices where scratchKeyspace.instructions > 0 && !isPaused {
            pausedScripts.removeFirst()()
        }
        due += exchange(&polls, with: [])
        pollAt = .distantFuture
        for _ in 0..<Self.localRoundsPerTurn {
            guard !due.isEmpty || readSteps.hasWork, !isPaused else { break }
            var steps = exchange(&due, with: [])[...]
            while !isPaused, let step = steps.popFirst() { step() }
            if !steps.isEmpty { due.insert(contentsOf: steps, at: 0) }
            readSteps.continueRounds { isPaused }
            readSteps.flush(local) { group, bytes, suitsFollower in
                let round = nextRound()
                outbox.append(.read(bytes, group, round: round, suitsFollower: suitsFollower))
                return round
            }
        }
        considerBatch()
    }

    /// Rounds in a row that this node's replicas serve in one turn: a few milliseconds.
    private static let localRoundsPerTurn = 256

    func poll(_ body: @escaping () -> Void) {
        polls.append(body)
        pollAt = min(pollAt, environment.now + .milliseconds(5))
    }

    /// Fails the jobs that are not decided yet with `downError`, at once or instead of their next attempt. Blocking commands
    /// that have found nothing go on waiting.
    public func cancelUndecided() {
        for job in jobs.values.sorted(by: { $0.number < $1.number }) {
            switch job.phase {
            case .new, .gathering, .queued, .pausing: job.isCancelled = true
            case .preparing: giveUp(job)
            case .deciding, .committing, .popping, .waiting, .replied: break
            }
        }
    }

    /// Ends pauses and waits, and the commands that have been running since `limit` or longer.
    public func tick(givingUpSince limit: Instant) {
        let now = environment.now
        let timeout = environment.timeout
        let late = jobs.values.filter { $0.deadline(timeout) <= now }.sorted {
            $0.number < $1.number
        }
        // Giving one up may let another begin.
        for job in late where job.deadline(timeout) <= now {
            if case .waiting = job.phase {
                _ = endWait(of: job.number)
            } else if case .gathering = job.phase {
                beginBatch()
            } else if case .preparing = job.phase, job.isBatch {
                giveUp(job)
            } else if job.startedAt <= limit {
                giveUp(job)
            } else if case .preparing(let attempt) = job.phase, attempt.givesWayAt <= now {
                failed(job, attempt, [.unknown])
            } else if case .pausing(let until) = job.phase, until <= now {
                job.phase = .new
                due.append { [unowned self] in attempt(job) }
            } else if job.startedAt + timeout <= now {
                // The process was suspended, and replies may be on their way.
                job.startedAt = now
            }
        }
        jobsDeadline = jobs.values.reduce(.distantFuture) { min($0, $1.deadline(timeout)) }
    }

    func watchDeadline(of job: Job) {
        jobsDeadline = min(jobsDeadline, job.deadline(environment.timeout))
    }

    func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    func nextRound() -> UInt32 {
        repeat { lastRound &+= 1 } while lines.isPeeking(lastRound)
        return lastRound
    }

    /// Sends steps to their groups, and calls `then` with the replies in the same order.
    func send(
        _ steps: [(group: GroupID, bytes: [UInt8])], locks: Bool = false,
        then: (([StepReply]) -> Void)?
    ) {
        let round = nextRound()
        for (group, bytes) in steps {
            outbox.append(.step(bytes, group, round: round, locks: locks))
        }
        guard let then else { return }
        guard !steps.isEmpty else { return then([]) }
        rounds[round] = Round(steps.map(\.group), then: then)
    }

    /// Has a group execute a call as an ordinary write.
    func send(pop call: Call, then: @escaping (StepReply) -> Void) {
        let number = nextRound()
        let round = Round([call.group]) { then($0[0]) }
        round.isPop = true
        rounds[number] = round
        outbox.append(
            .pop(
                call.words, call.group, round: number, database: call.operation.database,
                call.operation.version))
    }

    /// Sends a step that has nothing but the transaction's id.
    func send(
        _ action: TransactionStep.Action, _ id: TransactionID, to groups: [GroupID],
        then: (([StepReply]) -> Void)? = nil
    ) {
        var step = ByteBuffer()
        TransactionStep(action, id).encode(into: &step)
        let bytes = step.copyBytes()
        send(groups.map { ($0, bytes) }, then: then)
    }

    /// - Parameter awaited: the jobs whose replies the node waits for.
    public func checkInvariants(awaited: Int) {
        let replied = outbox.count { if case .reply = $0 { true } else { false } }
        invariant(
            jobs.values.count { !$0.isBatch } + replied == awaited,
            "a cross-group command is lost")
        for job in jobs.values {
            invariant(
                deadline <= job.deadline(environment.timeout),
                "nobody looks at a transaction's time")
        }
        invariant(
            newestJobs.values.allSatisfy { jobs[$0.number] != nil },
            "a finished job is still queued")
        lines.checkInvariants()
    }
}
