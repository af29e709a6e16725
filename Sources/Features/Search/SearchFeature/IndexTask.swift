internal import Bytes
internal import Cluster
internal import CommandTasks
internal import NodeCore
internal import RESP
internal import Raft
internal import Search
internal import Settings
internal import Slots

/// Drives the `Job` of an `FT.*` command: keeps the catalog current, sends the slices of its rounds, and waits for indexes that
/// are not ready. The result is complete or an error.
///
/// A query begins with this node's cached catalog. Its first slices tell whether that is current, and no row or error rests on
/// one that is not. The other commands fetch the catalog first.
struct IndexTask: CommandTask {
    private enum Step { case fetch, update, slices, write }

    private let invocation: Invocation
    private var catalog: IndexCatalog?
    /// `catalog` has been the primary one at some moment since the command began.
    private var isCurrent = false
    private var needsFetch = false
    /// Nil unless the groups' copies of the catalog are being brought up to date. Then, by group, the id that it still
    /// lacks; empty at first.
    private var lacking: [(group: GroupID, id: UInt64?)]?
    private var job: (any Job)?
    private var round: Round?
    /// A deletion or change that has yet to be logged.
    private var write: JobStep?
    private var inFlight: Step?
    private var (hasDeleted, hasChanged) = (false, false)
    private var startedAt: Instant?
    /// Since when, and how often, it has had to try again.
    private var (stalledSince, stalls) = (Instant?.none, 0)
    private var mustPause = false

    init(_ invocation: Invocation) {
        self.invocation = invocation
        switch invocation.command {
        case .readCursor, .deleteCursor:
            catalog = IndexCatalog()
            isCurrent = true
        default:
            catalog = invocation.service.catalog
            // An alias may have moved, and a change must not hit its former index.
            needsFetch = catalog == nil || ![.search, .aggregate].contains(invocation.command)
        }
    }

    var heldBytes: Int { job?.byteCount ?? 0 }
    var isCancellable: Bool {
        [.search, .aggregate, .readCursor, .tagValues].contains(invocation.command)
    }

    mutating func discardStep() -> Bool {
        if inFlight == .update { lacking = [] }
        return true
    }

    /// The id of the index that `FT.CREATE` names, if it has `SKIPINITIALSCAN`. A group leaves out the keys that it has when it
    /// gets that index. So all groups must have it before the client learns that it exists, and writes more keys.
    private var skippingIndex: UInt64? {
        guard invocation.command == .create,
            let entry = catalog?.entry(named: invocation.arguments[1])
        else { return nil }
        return entry.definition.skipsInitialScan ? entry.id : nil
    }

    func finish(after error: String) -> TaskStep {
        if hasChanged, (job as? Creation)?.definition.skipsInitialScan == true {
            return .error(
                "UNCERTAIN The index may lack the keys of some groups, drop it and try again")
        }
        // The next query brings the remaining copies up to date.
        if hasChanged { return .reply { $0.ok() } }
        if !hasDeleted, inFlight == .slices, error.hasPrefix("CLUSTERDOWN") {
            return .error(error + ". A leader may also be overloaded by queries")
        }
        guard hasDeleted, ["CLUSTERDOWN", "TRYAGAIN"].contains(where: error.hasPrefix) else {
            return .error(error)
        }
        return .error("UNCERTAIN Some of the index's documents may have been deleted, try again")
    }

    mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        guard let groups = context.map?.keyGroups, !groups.isEmpty else {
            return finish(after: "CLUSTERDOWN The cluster has no groups yet")
        }
        // Before the first wait, because the node parses the command again after each.
        if startedAt == nil,
            invocation.arguments.reduce(0, { $0 + $1.count + 4 }) > SearchLimits.queryBytesMax
        {
            return .error("ERR The command exceeds \(SearchLimits.queryBytesMax) bytes")
        }
        startedAt = startedAt ?? context.now.boot
        do throws(SearchError) {
            switch replies.isEmpty ? nil : inFlight {
            case nil: break
            case .fetch: try take(catalog: replies[0])
            case .update: take(updates: replies)
            case .slices: try take(slices: replies, context)
            case .write: try take(written: replies, context)
            }
            inFlight = nil
            return try step(groups, context)
        } catch {
            return finish(after: error.reply)
        }
    }

    // MARK: Replies

    private mutating func take(catalog reply: ParsedReply) throws(SearchError) {
        if let bytes = reply.bytes {
            var reader = ByteReader(bytes.span)
            guard let fetched = try? IndexCatalog(decoding: &reader) else {
                throw SearchError("The index catalog cannot be read")
            }
            catalog = fetched
            if fetched.version >= invocation.service.catalog?.version ?? 0 {
                invocation.service.catalog = fetched
            }
        }
        needsFetch = false
        isCurrent = true
        if skippingIndex != nil { lacking = [] }
        guard let entry = job?.entry else { return }
        if invocation.command == .readCursor {
            guard catalog?.entry(id: entry.id) == nil else { return }
            throw SearchError("The index was dropped or altered while the cursor was idle")
        }
        // Every other job with an index has its name as the first argument.
        if catalog?.entry(named: invocation.arguments[1])?.id != entry.id { startOver() }
    }

    private mutating func take(updates replies: [ParsedReply]) {
        if replies.contains(where: { $0.number == -1 }) {
            needsFetch = true
            return lacking = []
        }
        let rest = zip(lacking ?? [], replies).compactMap { asked, reply in
            reply.number.flatMap { $0 > 0 ? (asked.group, UInt64?(UInt64($0))) : nil }
        }
        lacking = rest.isEmpty ? nil : rest
    }

    private mutating func take(slices replies: [ParsedReply], _ context: borrowing NodeContext)
        throws(SearchError)
    {
        guard let version = catalog?.version,
            let slices = try round?.slices(in: replies.map(\.bytes))
        else { return }
        if !isCurrent {
            isCurrent = slices.contains { $0.isPrimary && $0.slice.catalogVersion == version }
            guard isCurrent else { return needsFetch = true }
        }
        round?.advance(past: slices.map(\.slice))
        for (slice, _) in slices where slice.outcome == .served { job?.take(slice) }
        if slices.contains(where: {
            $0.slice.outcome == .unknownIndex || $0.slice.catalogVersion < version
        }) {
            needsFetch = true
            lacking = []
        }
        if slices.allSatisfy({ $0.slice.outcome == .served }) {
            (stalledSince, stalls) = (nil, 0)
        } else {
            try stall("The index is being built, see FT.INFO", context)
        }
    }

    private mutating func take(written replies: [ParsedReply], _ context: borrowing NodeContext)
        throws(SearchError)
    {
        guard case .change? = write.take() else { return }
        needsFetch = true
        hasChanged = replies[0].number == 1
        guard !hasChanged else { return lacking = [] }
        startOver()
        try stall("Other clients keep changing the index", context)
    }

    private mutating func startOver() {
        job = nil
        round = nil
        write = nil
    }

    /// The first attempts follow each other at once, since each also does a part of the missing work.
    private mutating func stall(_ reason: String, _ context: borrowing NodeContext)
        throws(SearchError)
    {
        let since = stalledSince ?? context.now.boot
        guard context.now.boot - since < context.configuration.requestTimeout else {
            throw SearchError(reply: "TRYAGAIN " + reason)
        }
        stalledSince = since
        stalls += 1
        mustPause = stalls > 8
    }

    // MARK: Steps

    private mutating func step(_ groups: [ClusterMap.Group], _ context: borrowing NodeContext)
        throws(SearchError) -> TaskStep
    {
        if exchange(&mustPause, with: false) { return pause(context) }
        guard let catalog, !needsFetch else { return fetch(from: groups[0]) }
        if let step = update(groups, to: catalog) { return step }
        if hasChanged { return .reply { $0.ok() } }
        let job: any Job
        do {
            job = try currentJob(in: catalog, context)
        } catch {
            guard !isCurrent else { throw error }
            return fetch(from: groups[0])
        }
        try enforceLimits(of: job, context)
        let step =
            if let write { write } else {
                try job.next(isRoundOver: round?.isOver ?? true, context)
            }
        switch step {
        case .begin(let new):
            round = new
            fallthrough
        case .proceed:
            let isRemote = context.map?.members.contains {
                $0.region != context.map?.member(context.id.raw)?.region
            }
            inFlight = .slices
            return .ask(
                round?.calls(to: groups, isRemote: isRemote ?? false, upload: invocation.seed) ?? []
            )
        case .yield: return .yield
        case .pause: return pause(context)
        case .delete(let keys):
            var calls: [GroupCall] = []
            for key in keys {
                calls.append(
                    GroupCall(
                        group: context.cluster.group(of: HashSlot.of(key: key.span)), database: 0,
                        arguments: Indexes.deletion(of: key, in: job.entry?.id ?? 0), isWrite: true)
                )
            }
            hasDeleted = true
            return send(step, calls)
        case .change(let arguments):
            let group = GroupID(groups[0].id)
            return send(
                step, [GroupCall(group: group, database: 0, arguments: arguments, isWrite: true)])
        case .reply(let write): return .reply(write)
        }
    }

    /// The job, after checking the caller's permissions again.
    private mutating func currentJob(in catalog: IndexCatalog, _ context: borrowing NodeContext)
        throws(SearchError) -> any Job
    {
        guard let job else {
            let made = try invocation.job(in: catalog, context)
            job = made
            return made
        }
        if let entry = job.entry {
            try invocation.authorize(entry.definition, writes: invocation.command == .drop, context)
        }
        return job
    }

    private func enforceLimits(of job: any Job, _ context: borrowing NodeContext)
        throws(SearchError)
    {
        if job.timeout > 0, let startedAt, context.now.boot - startedAt > .milliseconds(job.timeout)
        {
            throw SearchError(reply: "Timeout limit was reached")
        }
        guard job.byteCount <= context.queryBytesMax else { throw .tooLarge }
    }

    private func pause(_ context: borrowing NodeContext) -> TaskStep {
        .wait(WatchWakeup(prefix: [], deadline: context.now.boot + .milliseconds(5)))
    }

    private mutating func fetch(from group: ClusterMap.Group) -> TaskStep {
        needsFetch = true
        inFlight = .fetch
        let request = Indexes.catalog(unless: catalog?.version)
        return .ask([GroupCall(group: GroupID(group.id), database: 0, arguments: request)])
    }

    /// Nil if no copy needs an update.
    private mutating func update(_ groups: [ClusterMap.Group], to catalog: IndexCatalog)
        -> TaskStep?
    {
        if lacking?.isEmpty == true { lacking = groups.dropFirst().map { (GroupID($0.id), nil) } }
        guard let lacking, !lacking.isEmpty else {
            lacking = nil
            return nil
        }
        inFlight = .update
        let confirmed = skippingIndex
        return .ask(
            lacking.map {
                let request = Indexes.adoption(
                    of: catalog.update(carrying: $0.id ?? confirmed), confirming: confirmed)
                return GroupCall(group: $0.group, database: 0, arguments: request, isWrite: true)
            })
    }

    private mutating func send(_ step: JobStep, _ calls: [GroupCall]) -> TaskStep {
        write = step
        inFlight = .write
        return .ask(calls)
    }
}

extension NodeContext {
    /// The memory that one query may hold on its client's node, and all cursors together.
    var queryBytesMax: Int { min(256 << 20, clientMemory.bytesMax / 4) }
}
