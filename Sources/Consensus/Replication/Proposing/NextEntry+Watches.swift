internal import Bytes
internal import Commands
internal import RESP
internal import Raft

/// The leader's part in WATCH.
///
/// The leader evaluates a transaction's conditions by the `WatchedKeyTable` when it forms the entry, and marks those that
/// hold. So replicas need not know anything about watched keys, and a new leader, which knows nothing of earlier
/// changes, lets no transaction run that began to watch before.
///
/// Whether a write changes a key is known only when it has been executed. So if an unapplied write names a watched
/// key, the transaction and the commands around it become a `ScriptBatch`: they wait until everything proposed is
/// applied, and are then executed speculatively, which decides all conditions among them in one round.
extension NextEntry {
    /// Marks the transactions of the next entry whose conditions hold, and notes what its commands may change.
    ///
    /// - Returns: false if a condition is undecided. Nothing is marked then.
    func validateWatches(
        in runs: inout ByteBuffer, at time: LogTime, _ state: borrowing ReplicatedState
    ) -> Bool {
        var unchanged: [Int] = []
        var isDecided = true
        LoggedCommand.forEach(inRuns: runs.readable) { command, origin, start in
            guard isDecided else { return }
            let verdict = try verdict(on: command, from: origin, at: time, state)
            if verdict == .undecided { isDecided = false }
            if verdict == .unchanged { unchanged.append(start + LoggedCommand.flagsOffset) }
            if verdict != .changed { try notePossibleChanges(by: command, from: origin, state) }
        }
        for place in unchanged where isDecided {
            let flags = runs.readable[place] | LoggedCommand.Flags.unchanged.byte
            runs.overwrite(littleEndian: flags, at: place)
        }
        return isDecided
    }

    /// The verdict on all conditions of a command that is logged next; nil if it has none, or nobody watches.
    func verdict(
        on command: borrowing LoggedCommand, from origin: Origin, at time: LogTime,
        _ state: borrowing ReplicatedState
    ) throws(DecodeError) -> WatchedKeyTable.Verdict? {
        let kind = command.kind
        guard kind.isTransaction || kind == .step, let table = state.context.watched else {
            return nil
        }
        let time = max(time.time, earlierTime)
        var verdict: WatchedKeyTable.Verdict?
        let isKnown = try state.withRequest(of: command, from: origin) { request in
            Self.forEachCondition(of: request, kind) { watch, mark in
                var worst = verdict ?? .unchanged
                if mark.term != term || time >= mark.dueAt { worst = .changed }
                for position in WatchMark.firstKey..<watch.count where worst != .changed {
                    let key = watch[position]
                    worst = max(worst, table.verdict(on: key, since: mark, applied: state.applied))
                }
                verdict = worst
            }
        }
        // Its origin may have applied fragments that this leader has not applied yet.
        return isKnown || isSettled ? verdict : .undecided
    }

    /// Where the last command with conditions begins in some runs; 0 if none has any, or nobody watches.
    func lastCondition(in runs: Span<UInt8>, at time: LogTime, _ state: borrowing ReplicatedState)
        -> Int
    {
        guard state.context.watched != nil else { return 0 }
        var last = 0
        LoggedCommand.forEach(inRuns: runs) { command, origin, start in
            if try verdict(on: command, from: origin, at: time, state) != nil { last = start }
        }
        return last
    }

    private static func forEachCondition(
        of request: Request, _ kind: CommandKind, _ body: (Request, WatchMark) -> Void
    ) {
        guard kind == .step else {
            return kind.forEachCommand(of: request, database: 0, withConditions: true) {
                command, _, _ in
                if let mark = WatchMark(of: command) { body(command, mark) }
            }
        }
        let bytes = request[0]
        let (step, rest) = TransactionStep.decoding(bytes)
        guard step.action == .prepare else { return }
        Operation.forEach(in: bytes.extracting(rest)) { _, command, _, _ in
            if let mark = WatchMark(of: command) { body(command, mark) }
        }
    }

    /// Tells the table which keys a command names that is logged next.
    func notePossibleChanges(
        by command: borrowing LoggedCommand, from origin: Origin, _ state: borrowing ReplicatedState
    ) throws(DecodeError) {
        guard let table = state.context.watched else { return }
        let isKnown = try forEachWrite(of: command, from: origin, state) { write, spec, _ in
            if case .everyGroup(.scripts) = spec.scope { return }
            if case .everyGroup = spec.scope { table.notePossibleChangeOfAll(in: index) }
            spec.keys.forEachKey(of: write) { table.notePossibleChange(of: write[$0], in: index) }
        }
        if !isKnown { table.notePossibleChangeOfAll(in: index) }
    }
}

extension ReplicatedState {
    /// Begins to track the keys of a WATCH. It gets its reply only when all entries proposed so far are applied.
    mutating func track(_ watch: borrowing LoggedCommand, lastIndex: LogIndex, now: Instant) {
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(watch.arguments)) != nil else { return }
        let table =
            context.watched
            ?? WatchedKeyTable(hash: sessionKey, entry: applied, now: now)
        context.watched = table
        table.expire(now: now)
        // Commands that are being executed speculatively have no entry yet.
        let last = lastIndex + (isSpeculating ? 1 : 0)
        let request = decoder.request(over: watch.arguments)
        for position in 1..<request.count {
            table.register(request[position], in: Int(watch.database), after: last, now: now)
        }
    }

    /// Drops old watches, and the table with the last of them.
    mutating func expireWatches(now: Instant) {
        guard let table = context.watched else { return }
        table.expire(now: now)
        if table.isEmpty { context.watched = nil }
    }
}
