internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Store

extension ReplicatedState {
    /// The term of the last entry that is applied, and the group's next expiry.
    private typealias Position = (term: Term, due: Int64)

    /// Executes a `ReadStep`, and appends the reply.
    mutating func perform(
        readStep step: Span<UInt8>, clock: Int64, limit: Int, asLeader: Bool,
        _ core: borrowing RaftCore
    ) {
        let term = core.log.term(at: applied) ?? 0
        let end =
            context.reply.bytes.count + min(limit, ReplicationLimits.readStepReplyBytesMax)
        context.reply.bytes.append(ReadStep.replyMark)
        context.clock = clock
        let due = context.keyspace.nextExpiry ?? .max
        if asLeader { keepHistory() }
        let isRead: Void? = try? ReadStep.forEach(in: step) { action, body in
            perform(action, body, (term, due), asLeader: asLeader, replyEnd: end)
        }
        invariant(isRead != nil, "a checked read step cannot be read")
        context.reply.limitReply(to: limit)
    }

    /// Records writes from now on, if that is not being done.
    private mutating func keepHistory() {
        let history = context.history ?? WriteHistory(hash: sessionKey, entry: applied)
        history.usedAt = context.clock
        context.history = history
    }

    /// Appends the result of one request.
    private mutating func perform(
        _ action: ReadStep.Action, _ body: Span<UInt8>, _ position: Position, asLeader: Bool,
        replyEnd: Int
    ) {
        let start = context.reply.bytes.count
        context.reply.bytes.append(StepVerdict.done.rawValue)
        context.reply.limitReply(to: max(0, replyEnd - start))
        var verdict = StepVerdict.unavailable
        switch action {
        case _ where isRetired: if action != .predict { verdict = .changed }
        case .read:
            Operation.forEach(in: body) { operation, command, spec, _ in
                verdict = read(operation, command, spec, position)
            }
        case .validate:
            verdict =
                asLeader && (try? holds(stamp: body, term: position.term)) == true
                ? .done : .changed
        case .predict:
            context.reply.bytes.append(littleEndian: UInt32(0))
            verdict = withLength { $0.predict(body) }
        }
        if context.reply.isCut { verdict = .unavailable }
        guard verdict != .done || action == .validate else { return }
        context.reply.bytes.truncate(to: start)
        context.reply.bytes.append(verdict.rawValue)
        context.reply.bytes.append(littleEndian: UInt64(0))
    }

    /// Puts the length in front of what `body` appends to the reply.
    private mutating func withLength<Result>(_ body: (inout Self) -> Result) -> Result {
        let start = context.reply.bytes.count
        context.reply.bytes.append(littleEndian: UInt32(0))
        let result = body(&self)
        let length = UInt32(context.reply.bytes.count - start - 4)
        context.reply.bytes.overwrite(littleEndian: length, at: start)
        return result
    }

    /// Appends the stamp and the reply.
    private mutating func read(
        _ operation: Operation, _ command: Request, _ spec: CommandSpec, _ position: Position
    ) -> StepVerdict {
        guard case .keyed = spec.scope, !spec.isWrite || spec.script != nil,
            !spec.mayUseAnyKey(command)
        else { return .unavailable }
        guard Self.owns(command, spec, slots) else { return .changed }
        context.mode = .read
        context.prepare(operation.version == .three ? .resp3 : [], database: operation.database)
        if command.count > 2 { prefetchKeys(of: command, spec) }
        withLength { $0.appendStamp(of: command, spec, position) }
        return withLength { $0.execute(read: operation, command, spec) }
    }

    private mutating func prefetchKeys(of command: Request, _ spec: CommandSpec) {
        spec.keys.forEachKey(of: command) {
            context.keyspace.expect(command[$0], in: context.database)
        }
        context.keyspace.prefetchExpected()
    }

    private mutating func execute(
        read operation: Operation, _ command: Request, _ spec: CommandSpec
    ) -> StepVerdict {
        if let script = spec.script {
            // Only the log can add a script, or prove that it is unknown.
            return replyCode(script, command, keepsScript: false) ? .done : .unavailable
        }
        if operation.use.isCopy, !mayCopy(command[1], for: operation) {
            context.reply.error("NOCOPY")
            return .done
        }
        context.isInScript = operation.isInScript
        defer { context.isInScript = false }
        return spec.run(&context, command) == .done ? .done : .changed
    }

    private mutating func appendStamp(
        of command: Request, _ spec: CommandSpec, _ position: Position
    ) {
        var due = position.due
        // The group's next expiry will do if it is later than the validation can be expected.
        if due < context.clock + 10_000 {
            due = .max
            spec.keys.forEachKey(of: command) {
                guard let handle = context.keyspace.locate(command[$0], in: context.database),
                    !context.keyspace.isDead(handle)
                else { return }
                due = min(due, context.keyspace.nextExpiry(of: handle) ?? .max)
            }
        }
        context.reply.bytes.append(littleEndian: position.term)
        context.reply.bytes.append(littleEndian: applied)
        context.reply.bytes.append(littleEndian: due)
        let hash = sessionKey
        spec.keys.forEachKey(of: command) {
            context.reply.bytes.append(littleEndian: hash.hash(command[$0]))
        }
    }

    private func holds(stamp: Span<UInt8>, term: Term) throws(DecodeError) -> Bool {
        var reader = ByteReader(stamp)
        let readTerm: Term = try reader.read()
        let index: LogIndex = try reader.read()
        let due: Int64 = try reader.read()
        // Equal terms prove that the reader's entry is in this log, even if `appendfsync` has lost committed entries.
        guard let history = context.history, readTerm == term, index <= applied,
            history.isComplete(since: index), max(context.clock, context.keyspace.logTime) < due
        else { return false }
        while reader.remaining > 0 {
            let digest: UInt64 = try reader.read()
            guard history.isUnwritten(digest, since: index) else { return false }
            // The transaction may have committed in another group, and the reader have seen that.
            if transactions.isLockedForWriting(digest) { return false }
        }
        return true
    }

    /// Appends the replies that the step would get now.
    private mutating func predict(_ bytes: Span<UInt8>) -> StepVerdict {
        let (step, rest) = TransactionStep.decoding(bytes)
        guard step.action == .prepare else { return .unavailable }
        let operations = bytes.extracting(rest)
        if hasLocks {
            var footprint = footprint(of: step, operations)
            footprint.writes = false
            if transactions.blocks(footprint, for: step.id) { return .locked }
        }
        var count = 0
        var replies = 0
        Operation.forEach(in: operations) { operation, _, _, _ in
            count += 1
            if operation.use.hasReply { replies += 1 }
        }
        let allocation = context.allocation
        let time = max(context.clock, context.keyspace.logTime)
        defer { context.allocation = allocation }
        context.mode = .apply
        context.importID = step.importID
        context.reply.array(replies)
        let part = TransactionTable.Part(
            home: step.home, isShared: false,
            since: LogTime(time: time, ahead: context.keyspace.ahead),
            limits: context.keyspace.limits)
        let circumstances = Array(
            repeating: TransactionTable.ExecutionInputs(time: time, seed: 0), count: count)
        let growth = speculate(operations, circumstances, behind: part, keepsScripts: false)
        return growth == nil ? .unavailable : .done
    }
}
