internal import Bytes
internal import Commands
internal import RESP
internal import Slots
internal import Store

// Applies the steps of cross-group transactions.
extension ReplicatedState {
    private typealias ExecutionInputs = TransactionTable.ExecutionInputs

    /// Applies a checked step, and appends the reply to `context.reply`.
    mutating func applyStep(_ bytes: Span<UInt8>) {
        let (step, rest) = TransactionStep.decoding(bytes)
        switch step.action {
        case .prepare: prepare(step, bytes.extracting(rest))
        case .decide: decide(step, reply: bytes.extracting(rest))
        case .commit, .abort:
            guard let part = transactions.remove(step.id) else { return respond(.gone) }
            if step.action == .commit { commit(part) }
            respond(.done)
        case .resolve:
            if transactions.decisions[step.id] != nil { return respond(.done) }
            // Its first step may still be on its way.
            if transactions.remove(step.id) == nil { transactions.fence(step.id) }
            respond(.gone)
        case .forget:
            transactions.decisions[step.id] = nil
            respond(.done)
        }
    }

    private mutating func respond(_ verdict: StepVerdict) {
        context.reply.integer(Int64(verdict.rawValue))
    }

    // MARK: Preparing

    private mutating func prepare(_ step: TransactionStep, _ operations: Span<UInt8>) {
        // Its commit needs no check: until then, the locks keep everybody from writing before it.
        context.importID = step.importID
        if context.refusesForImport(operations: operations) { return }
        let footprint = footprint(of: step, operations)
        let bytes = operations.count + 32 * footprint.keys.count
        guard
            bytes + (transactions.parts[step.id]?.byteCount ?? 0) <= ReplicationLimits
                .preparedBytesMax / 2
        else {
            return context.reply.error("ERR The command is too large for keys of several groups")
        }
        if let refusal = refusal(of: step, footprint, bytes: bytes) { return respond(refusal) }
        let now = context.keyspace.logTime
        var part =
            transactions.remove(step.id)
            ?? TransactionTable.Part(
                home: step.home, isShared: step.options.contains(.shares),
                since: LogTime(time: now, ahead: context.keyspace.ahead),
                limits: context.keyspace.limits)
        if part.keys.isEmpty { part.keys.reserveCapacity(footprint.keys.count) }
        for key in footprint.keys where part.keys[key] == nil {
            part.keys[key] = part.allSince ?? now
        }
        if footprint.isAll, part.allSince == nil { part.allSince = now }
        extend(&part, by: operations)
        transactions.add(part, as: step.id)
    }

    private func refusal(of step: TransactionStep, _ footprint: Footprint, bytes: Int)
        -> StepVerdict?
    {
        guard hasSlots(upTo: step.slotsEnd),
            transactions.byteCount + bytes <= ReplicationLimits.preparedBytesMax
        else { return .unavailable }
        if step.options.contains(.first) {
            if transactions.isClosed { return .unavailable }
            guard transactions.mayBegin(step.id), transactions.decisions[step.id] == nil else {
                return .gone
            }
            // One that waits is here because its turn has come.
            if !step.options.contains(.waits), lockQueue.claims(footprint) { return .locked }
        } else if transactions.parts[step.id]?.isShared != step.options.contains(.shares) {
            return .gone
        }
        return transactions.blocks(footprint, for: step.id) ? .locked : nil
    }

    /// Replies to operations whose keys the part has locked, and adds their writes to it.
    private mutating func extend(_ part: inout TransactionTable.Part, by operations: Span<UInt8>) {
        var all: [ExecutionInputs] = []
        var replies = 0
        var kept = 0
        var isWatching = false
        Operation.forEach(in: operations) { operation, command, spec, _ in
            let circumstances = ExecutionInputs(
                time: time(for: command, spec, in: &part), seed: context.random.next())
            all.append(circumstances)
            if operation.use.isKept { kept += 1 }
            if operation.use.hasReply { replies += 1 }
            if case .everyGroup(.watch) = spec.scope { isWatching = true }
        }
        guard !isWatching || context.areWatchedUnchanged else { return respond(.changed) }
        let start = context.reply.bytes.count
        context.reply.array(replies)
        if replies > 0 {
            guard let growth = speculate(operations, all, behind: part, keepsScripts: true) else {
                context.reply.bytes.truncate(to: start)
                return context.refuseAllocation()
            }
            part.reservedBytes += growth
        }
        guard kept > 0 else { return }
        if kept == all.count, part.writes.isEmpty {
            part.writes = operations.copied
            part.circumstances = all
            return
        }
        var next = 0
        Operation.forEach(in: operations) { operation, _, _, place in
            defer { next += 1 }
            guard operation.use.isKept else { return }
            part.writes += operations.extracting(place).copied
            part.circumstances.append(all[next])
        }
    }

    /// The log time that a command sees: when the last of its keys was locked. As in Redis, a key does not expire in the
    /// middle of a transaction. But one that others have seen expired does not come back either.
    private func time(
        for command: Request, _ spec: CommandSpec, in part: inout TransactionTable.Part
    ) -> Int64 {
        var time = part.allSince ?? part.since.time
        guard time < context.keyspace.logTime else { return time }
        var footprint = Footprint()
        footprint.add(command, spec, sessionKey, in: slots)
        for key in footprint.keys { time = max(time, part.keys[key] ?? time) }
        for key in footprint.keys { part.keys[key] = time }
        return time
    }

    /// Executes the part's writes and then the operations, appends the replies to these, and takes all changes back.
    ///
    /// - Returns: the bytes that the operations have allocated, which stay counted; nil if one was refused for memory.
    mutating func speculate(
        _ operations: Span<UInt8>, _ circumstances: [TransactionTable.ExecutionInputs],
        behind part: TransactionTable.Part, keepsScripts: Bool
    ) -> Int? {
        let events = context.events.take()
        context.keyspace.beginSpeculation()
        context.allocation.speculation = SpeculationMeter()
        // The bound on work must stop the same writes at the commit, where the reads are missing.
        let counted = context.allocation.count
        var effort = (writes: executeWrites(of: part), reads: 0)
        context.allocation.count = counted
        context.allocation.hasRefused = false
        defer { context.allocation.enforcement = .both }
        var next = 0
        Operation.forEach(in: operations) { operation, command, spec, _ in
            defer { next += 1 }
            guard operation.use != .lock else { return }
            if let script = spec.script {
                _ = replyCode(script, command, keepsScript: keepsScripts)
                return
            }
            if operation.use.isCopy, !mayCopy(command[1], for: operation) {
                return context.reply.error("NOCOPY")
            }
            context.allocation.enforcement = operation.ignoresMaxMemory ? .hard : .both
            context.lookedAt = operation.use.isKept ? effort.writes : effort.reads
            execute(
                operation, command, spec, circumstances[next], of: part,
                replies: operation.use.hasReply)
            if operation.use.isKept {
                effort.writes = context.lookedAt
            } else {
                effort.reads = context.lookedAt
            }
        }
        context.keyspace.endSpeculation()
        context.events = events
        guard !context.allocation.hasRefused else {
            context.allocation.count = counted
            return nil
        }
        return context.allocation.count - counted
    }

    mutating func mayCopy(_ key: Span<UInt8>, for operation: Operation) -> Bool {
        guard let handle = context.keyspace.locate(key, in: operation.database) else { return true }
        let effortMax =
            operation.use == .copy
            ? ReplicationLimits.copiedEffortMax : ReplicationLimits.largeCopyEffortMax
        // First the elements, because the whole effort takes long to find for many of them.
        let elements: Int =
            switch context.keyspace.kind(of: handle) {
            case .string: 0
            case .list: context.keyspace.list(handle).count
            case .hash: context.keyspace.hash(handle).count
            case .set: context.keyspace.set(handle).count
            case .sortedSet: context.keyspace.sortedSet(handle).count
            default: .max
            }
        return !context.keyspace.isMortal(handle) && elements <= effortMax
            && context.keyspace.copyingEffort(handle) <= effortMax
    }

    /// Gives the coordinator what it needs to run a script: a function's flags and library, or the text for a digest.
    /// Returns whether the group knows it.
    ///
    /// - Parameter keepsScript: whether the script of an EVAL is added to the registry.
    mutating func replyCode(_ script: ScriptCommand, _ command: Request, keepsScript: Bool) -> Bool
    {
        var code: [UInt8]?
        switch script {
        case .evaluate:
            let isKnown = context.scripts.contains(SHA1(of: command[1]))
            if keepsScript, !isKnown { context.scripts.add(command[1].copied, isLoaded: false) }
            context.reply.null()
            return isKnown
        case .evaluateKnown:
            if let digest = SHA1(hex: command[1]) { code = context.scripts.body(of: digest) }
        case .call:
            guard let (position, function) = context.scripts.function(command[1]) else { break }
            code = [function.flags.rawValue] + context.scripts.libraries[position].code
        case .loadScript, .loadLibrary, .restoreLibraries: break
        }
        if let code { context.reply.bulk(code.span) } else { context.reply.null() }
        return code != nil
    }

    /// Returns the number of elements that they have looked at.
    private mutating func executeWrites(of part: TransactionTable.Part) -> Int {
        context.lookedAt = 0
        // They were admitted when they were prepared.
        context.allocation.enforcement = .none
        defer { context.allocation.enforcement = .both }
        var next = 0
        let writes = part.writes
        Operation.forEach(in: writes.span) { operation, command, spec, _ in
            execute(operation, command, spec, part.circumstances[next], of: part, replies: false)
            if !present.isEmpty, !context.keyspace.isSpeculating {
                noteWrites(of: command, .command)
            }
            next += 1
        }
        return context.lookedAt
    }

    private mutating func execute(
        _ operation: Operation, _ command: Request, _ spec: CommandSpec,
        _ circumstances: ExecutionInputs,
        of part: TransactionTable.Part, replies: Bool
    ) {
        let time = context.keyspace.logTime
        let ahead = context.keyspace.ahead
        let limits = context.keyspace.limits
        context.keyspace.pretend(
            time: circumstances.time, ahead: part.since.ahead, limits: part.limits)
        defer { context.keyspace.pretend(time: time, ahead: ahead, limits: limits) }
        if !replies {
            swap(&effectReplies, &context.reply)
            context.reply.bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
            context.reply.limitReply(to: ReplicationLimits.idleBufferBytes)
        }
        defer { if !replies { swap(&effectReplies, &context.reply) } }
        // Nobody would hear that the bound on work has stopped a blind write. They all do little.
        let effort = context.lookedAt
        if operation.use == .writeBlindly { context.lookedAt = 0 }
        defer { if operation.use == .writeBlindly { context.lookedAt = effort } }
        context.argumentOwner = nil
        context.database = operation.database
        context.reply.version = operation.version
        context.isInScript = operation.isInScript
        defer { context.isInScript = false }
        context.random = SeededGenerator(seed: circumstances.seed)
        let outcome = spec.run(&context, command)
        invariant(outcome == .done, "a command of a transaction did not finish")
    }

    // MARK: Committing

    /// - Parameter reply: the client's, under SKEIN.ONCE; empty if it is too long to keep.
    private mutating func decide(_ step: TransactionStep, reply: Span<UInt8>) {
        guard let part = transactions.remove(step.id) else { return respond(.gone) }
        if let once = step.once {
            let start = context.reply.bytes.count
            context.reply.array(1)
            guard let session = admit(once.session.span, once.sequence, digest: once.digest) else {
                return
            }
            // The step does not say which key made this group the home.
            guard sessions.expiredSlots(of: session).isEmpty else {
                return context.reply.error(OnceCall.expired)
            }
            context.reply.bytes.truncate(to: start)
            sessions.record(
                session, once.sequence, digest: once.digest,
                reply: reply.isEmpty ? nil : reply.copied)
        }
        commit(part)
        if !step.others.isEmpty {
            transactions.decisions[step.id] = TransactionTable.Decision(
                others: step.others, time: context.keyspace.logTime)
        }
        respond(.done)
    }

    mutating func commit(_ part: TransactionTable.Part) {
        let earlier = context.events?.list.count ?? 0
        _ = executeWrites(of: part)
        guard let events = context.events, let slots else { return }
        events.remove(from: earlier) { !slots.contains(HashSlot.of(key: $0.span)) }
    }
}
