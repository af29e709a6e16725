internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Store

/// The leader's part in WATCH.
///
/// The leader judges a transaction's conditions by the `ChangeFeed` when it forms the entry, and marks those that
/// hold. So replicas need not know anything about watched keys, and a new leader, which knows nothing of earlier
/// changes, lets no transaction run that began to watch before.
///
/// Whether a write changes a key is known only when it has been executed. So if an unapplied write names a watched
/// key, the transaction and the commands around it become a `ScriptBatch`: they wait until everything proposed is
/// applied, and are then executed speculatively, which decides all conditions among them in one round.
extension Replica {
    /// Begins to track the keys of a WATCH. It is answered only when all entries proposed so far are applied.
    mutating func track(_ watch: borrowing LoggedCommand, now: Instant) {
        var decoder = ArgumentDecoder()
        guard isLeader, (try? decoder.decode(watch.arguments)) != nil else { return }
        let feed =
            state.context.changes
            ?? ChangeFeed(hash: state.sessionKey, entry: state.applied, now: now)
        state.context.changes = feed
        feed.expire(now: now)
        // Commands that are being executed speculatively have no entry yet.
        let last = core.lastIndex + (isRunningScript ? 1 : 0)
        let request = decoder.request(over: watch.arguments)
        for position in 1..<request.count {
            feed.register(request[position], in: Int(watch.database), after: last, now: now)
        }
    }

    /// Drops old watches, and the feed with the last of them.
    mutating func expireWatches(now: Instant) {
        guard let feed = state.context.changes else { return }
        feed.expire(now: now)
        if feed.isEmpty { state.context.changes = nil }
    }

    /// Marks the transactions of the next entry whose conditions hold, and notes what its commands may change.
    ///
    /// - Returns: false if a condition is undecided. Nothing is marked then.
    mutating func judgeRuns(at time: LogTime) -> Bool {
        var runs = proposals.runs.take()
        var unchanged: [Int] = []
        var isDecided = true
        do throws(DecodeError) {
            var reader = ByteReader(runs.readable)
            while reader.remaining > 0, isDecided {
                let header = try RunHeader(from: &reader)
                for _ in 0..<header.count where isDecided {
                    let start = reader.offset
                    let command = try LoggedCommand(from: &reader)
                    let verdict = try verdict(on: command, from: header.origin, at: time)
                    if verdict == .undecided { isDecided = false }
                    if verdict == .unchanged { unchanged.append(start + LoggedCommand.flagsOffset) }
                    if verdict != .changed {
                        try notePossibleChanges(by: command, from: header.origin)
                    }
                }
            }
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
        for place in unchanged where isDecided {
            let flags = runs.readable[place] | LoggedCommand.Flags.unchanged.byte
            runs.overwrite(littleEndian: flags, at: place)
        }
        proposals.runs = runs
        return isDecided
    }

    /// The verdict on all conditions of a command that is logged next; nil if it has none, or nobody watches.
    func verdict(
        on command: borrowing LoggedCommand, from origin: Origin, at time: LogTime
    ) throws(DecodeError) -> ChangeFeed.Verdict? {
        let kind = command.kind
        guard kind.isTransaction || kind == .step, let feed = state.context.changes else {
            return nil
        }
        // The clock may have fallen behind the time of earlier entries.
        let (term, time) = (core.term, max(time.time, proposals.newestTime, proposals.time))
        var verdict: ChangeFeed.Verdict?
        let isKnown = try withRequest(of: command, from: origin) { request in
            Self.forEachCondition(of: request, kind) { watch, mark in
                var worst = verdict ?? .unchanged
                if mark.term != term || time >= mark.dueAt { worst = .changed }
                for position in WatchMark.firstKey..<watch.count where worst != .changed {
                    worst = max(worst, feed.verdict(on: watch[position], since: mark))
                }
                verdict = worst
            }
        }
        // Its origin may have applied fragments that this leader has not applied yet.
        return isKnown || isSettled ? verdict : .undecided
    }

    /// Where the last command with conditions begins in some runs; 0 if none has any, or nobody watches.
    func lastCondition(in runs: Span<UInt8>, at time: LogTime) -> Int {
        guard state.context.changes != nil else { return 0 }
        var reader = ByteReader(runs)
        var last = 0
        do throws(DecodeError) {
            while reader.remaining > 0 {
                let header = try RunHeader(from: &reader)
                for _ in 0..<header.count {
                    let start = reader.offset
                    let command = try LoggedCommand(from: &reader)
                    if try verdict(on: command, from: header.origin, at: time) != nil {
                        last = start
                    }
                }
            }
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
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
        guard step.action == .stage else { return }
        Operation.forEach(in: bytes.extracting(rest)) { _, command, _, _ in
            if let mark = WatchMark(of: command) { body(command, mark) }
        }
    }

    /// Tells the feed which keys a command names that is logged next.
    func notePossibleChanges(
        by command: borrowing LoggedCommand, from origin: Origin
    ) throws(DecodeError) {
        guard let feed = state.context.changes else { return }
        let index = core.lastIndex + 1
        let isKnown = try forEachWrite(of: command, from: origin) { write, spec, _ in
            if case .everyGroup(.scripts) = spec.scope { return }
            if case .everyGroup = spec.scope { feed.notePossibleChangeOfAll(in: index) }
            spec.keys.forEachKey(of: write) { feed.notePossibleChange(of: write[$0], in: index) }
        }
        if !isKnown { feed.notePossibleChangeOfAll(in: index) }
    }

    /// Calls `body` with each write that a command executes if it is logged next, and with its database.
    ///
    /// - Returns: false if this leader cannot tell yet.
    func forEachWrite(
        of command: borrowing LoggedCommand, from origin: Origin,
        _ body: (Request, CommandSpec, Int) -> Void
    ) throws(DecodeError) -> Bool {
        let (kind, database) = (command.kind, Int(command.database))
        var areWritesKnown = true
        let isKnown = try withRequest(of: command, from: origin) { request in
            guard kind == .step else {
                return kind.forEachCommand(of: request, database: database) {
                    write, spec, database in
                    if spec.isWrite { body(write, spec, database) }
                }
            }
            guard let writes = writes(committedBy: TransactionStep.decoding(request[0]).step) else {
                areWritesKnown = false
                return
            }
            Operation.forEach(in: writes.span) { operation, write, spec, _ in
                if spec.isWrite { body(write, spec, operation.database) }
            }
        }
        return isKnown && areWritesKnown
    }

    /// Calls `body` with a command's request, unless replicas will not execute it.
    ///
    /// - Returns: false for a large command whose fragments are not all applied here.
    private func withRequest(
        of command: borrowing LoggedCommand, from origin: Origin, _ body: (Request) -> Void
    ) throws(DecodeError) -> Bool {
        guard command.flags.isDisjoint(with: [.abandoned, .growthRefused]) else { return true }
        guard command.flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            body(decoder.request(over: command.arguments))
            return true
        }
        let (kind, reference) = (command.kind, try LargeReference(decoding: command.arguments))
        let isLent: Void? = state.reassembly.lend(origin: origin, reference) { request in
            if kind.version(for: request) != nil { body(request) }
        }
        return isLent != nil
    }
}
