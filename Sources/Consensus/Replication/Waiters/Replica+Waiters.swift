public import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Store

/// The leader's part in blocking commands: see `Waiters`.
extension Replica {
    /// Takes a node's news of its waiting clients, as leader: see `WaiterNews`.
    ///
    /// - Parameter refusal: why commands that add data must not do so now.
    public mutating func receive(
        news: Span<UInt8>, from origin: Origin, refusing refusal: GrowthRefusal?, now: Instant
    ) throws(DecodeError) {
        invariant(isLeader, "a follower is told who waits")
        if waiters.term != core.term { waiters = Waiters(term: core.term) }
        var reader = ByteReader(news)
        let epoch = try reader.readVarint()
        waiters.replied(try NumberSet(from: &reader), by: origin, epoch: epoch)
        waiters.heard(from: origin.node, now: now)
        while reader.remaining > 0 {
            guard let kind = WaiterNews(rawValue: try reader.read()) else {
                throw .invalid("waiter")
            }
            let number = try reader.readVarint()
            guard number > 0, number < NumberSet.numberMax else { throw .invalid("waiter number") }
            let id = WaiterID(origin: origin, number: number)
            switch kind {
            case .begins:
                let waited = try reader.readVarint()
                let since = now - .microseconds(Int64(clamping: min(waited, 1 << 50)))
                try add(id, try reader.readLengthPrefixed(), since: since, refusing: refusal)
            case .ends:
                waiters.end(id)
                if waiters.hasReply(id) { tellUnserved(id) }
            case .isGone: waiters.finish(id)
            }
        }
    }

    private mutating func add(
        _ id: WaiterID, _ bytes: Span<UInt8>, since: Instant, refusing refusal: GrowthRefusal?
    ) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let command = try LoggedCommand(from: &reader)
        var decoder = ArgumentDecoder()
        guard reader.remaining == 0, command.kind == .command, command.after == 0,
            command.flags.isSubset(of: [.resp3, .noTouch, .hasWaited, .peeks]),
            bytes.count <= ReplicationLimits.waiterCommandBytesMax,
            try decoder.decode(command.arguments) == command.arguments.count
        else { throw .invalid("waiter") }
        let request = decoder.request(over: command.arguments)
        guard case .found(let spec) = CommandTable.resolve(request), spec.mayWait(request)
        else {
            throw .invalid("waiter's command")
        }
        if let known = waiters[id] {
            if known.hasWaited { tell(id, .waits) }
            return
        }
        // Over several groups a wait is expensive even if it is never served.
        if state.sampler.countCommand() { state.sampler.sample(request, .command) }
        // Commands that are being tried out may fill the key, and are in no entry yet.
        let lastIndex = core.lastIndex + (isRunningScript ? 1 : 0)
        if let refusal, spec.flags.contains(.denyoom), !command.flags.contains(.hasWaited) {
            var refused = ByteBuffer()
            LoggedCommand.encodeHead(
                flags: command.flags.union(.growthRefused), database: Int(command.database),
                argumentBytes: 1, into: &refused)
            refused.append(refusal.rawValue)
            waiters.add(
                id, refused.copyBytes(), since: since, queues: [], target: 0,
                lastIndex: lastIndex)
            return
        }
        let (key, database) = (state.sessionKey, Int(command.database))
        var queues: [UInt64] = []
        spec.forEachAwaitedKey(of: request) {
            queues.append(Self.queue(key.hash(request[$0]), database: database, spec.awaits))
        }
        var target: UInt64 = 0
        if case .elements(_, let position, let kind) = spec.filling(by: request) {
            target = Self.queue(key.hash(request[position]), database: database, kind)
        }
        let group = spec.awaitedGroup(of: request).map { key.hash(request[$0]) }
        waiters.add(
            id, bytes.copied, since: since, queues: queues, group: group,
            isShared: spec.awaits == .stream && group == nil, target: target, lastIndex: lastIndex)
    }

    /// The name of the queue for a key. Two keys with one name only cost vain attempts.
    private static func queue(_ digest: UInt64, database: Int, _ kind: Awaited) -> UInt64 {
        let lookup = UInt64(database * Awaited.allCases.count + kind.rawValue)
        return (digest ^ lookup) &* 0x9e37_79b9_7f4a_7c15 | 1
    }

    // MARK: The end of a turn

    /// Whether a waiter can be looked after in another turn at once.
    public var hasWaitersToCheck: Bool {
        guard isLeader, !waiters.isEmpty else { return false }
        return waiters.hasCheck(applied: state.applied)
            || waiters.ending.contains { id in
                guard let end = waiters[id]?.end else { return false }
                return end.index <= state.applied && end.round ?? .max <= core.confirmedReadRound
            }
    }

    /// Finds the waiters that the next entry must name, and ends waits.
    mutating func lookAfterWaiters(_ moment: Moment) {
        removeServed()
        updateSilentNodes(moment)
        if !delivery.lockedOut.isEmpty || !waiters.lockedOut.isEmpty { checkLockedOut() }
        while let subject = waiters.takeCheck(applied: state.applied) {
            switch subject {
            case .waiter(let id): check(id)
            case .queue(let queue): check(queue: queue)
            }
        }
        // From the back, where `remove` looks first.
        for id in waiters.ending.reversed() { proceed(toEnd: id, moment) }
    }

    /// A node is silent after an election timeout without a heartbeat. News count as a sign of life, too: a node
    /// whose disk stalls sends no heartbeats, but its clients must still be able to time out.
    private mutating func updateSilentNodes(_ moment: Moment) {
        let here = delivery.here.node
        waiters.updateSilentNodes(lastIndex: core.lastIndex) { node, heardAt in
            node == here || moment.now < heardAt + moment.liveness.promise
                || moment.liveness.isUp(NodeID(node), now: moment.now)
        }
    }

    private mutating func check(queue: UInt64) {
        if waiters.isShared(queue) {
            // Those who wait for later entries must not take the space of the others.
            for id in waiters.all(in: queue) where wouldReply(id) { waiters.serve(id) }
        } else if let first = waiters.first(in: queue), wouldReply(first) {
            waiters.fill(queue, with: .max)
        }
    }

    /// Looks at the waiters whose keys were locked, and at those behind them.
    private mutating func checkLockedOut() {
        for id in delivery.lockedOut {
            waiters.lockOut(id)
            // That was no last try.
            if waiters[id]?.end != nil { waiters.update(Waiters.End(), of: id) }
        }
        delivery.lockedOut.removeAll()
        for id in waiters.takeLockedOut() where !meetsLock(id) {
            check(id)
            for queue in waiters[id]?.queues ?? [] { check(queue: queue) }
        }
    }

    /// Whether a transaction has locked one of a waiter's keys. The waiter is checked again later then.
    private mutating func meetsLock(_ id: WaiterID) -> Bool {
        guard state.hasLocks, let bytes = waiters[id]?.command else { return false }
        var reader = ByteReader(bytes.span)
        guard let command = try? LoggedCommand(from: &reader) else {
            invariantFailed("a checked command cannot be read")
        }
        guard (try? state.awaitedKeys(of: command, id.number, from: id.origin)) != nil else {
            return false
        }
        waiters.lockOut(id)
        return true
    }

    private mutating func removeServed() {
        for id in delivery.served { waiters.remove(id) }
        delivery.served.removeAll(keepingCapacity: true)
    }

    /// Looks at a new waiter, now that everything is applied that was proposed before it came.
    private mutating func check(_ id: WaiterID) {
        guard let waiter = waiters[id] else { return }
        if replyAgain(id) || meetsLock(id) { return }
        var lastIDs: [StreamID] = []
        if wouldReply(id, &lastIDs) { return waiters.serve(id) }
        if !lastIDs.isEmpty { waiters.fix(id, Self.fixed(waiter.command, lastIDs)) }
        if !waiter.hasWaited { waiters.hasWaited(id) }
        tell(id, .waits)
    }

    /// Replies to a waiter that was served, and whose node has not seen the reply.
    private mutating func replyAgain(_ id: WaiterID) -> Bool {
        let (number, origin) = (id.number, id.origin.ofWaiters)
        guard state.deduplication.isFinished(number, of: origin) else { return false }
        let start = state.context.reply.bytes.count
        let isKept = state.deduplication.keepsReply(of: number, origin: origin)
        guard isKept || id.origin == delivery.here else {
            // Its node may not have applied the entry with the reply yet. So this goes through the log, behind it.
            if var end = waiters[id]?.end {
                end.index = .max
                waiters.update(end, of: id)
            }
            waiters.serve(id)
            return true
        }
        if isKept {
            state.deduplication.appendReply(
                of: number, origin: origin, to: &state.context.reply.bytes)
        }
        delivery.replies.append(
            CommandReply(
                origin: id.origin, sequence: number, status: isKept ? .complete : .evicted,
                queue: .waiters, start: start, count: state.context.reply.bytes.count - start))
        waiters.remove(id)
        return true
    }

    /// An XREAD with ids in place of `$`.
    private static func fixed(_ command: [UInt8], _ lastIDs: [StreamID]) -> [UInt8] {
        do throws(DecodeError) {
            var reader = ByteReader(command.span)
            let command = try LoggedCommand(from: &reader)
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            var arguments = ByteBuffer()
            StreamWait.encode(
                decoder.request(over: command.arguments), lastIDs: lastIDs, into: &arguments)
            var bytes = ByteBuffer()
            LoggedCommand.encodeHead(
                flags: command.flags, database: Int(command.database),
                argumentBytes: arguments.count, into: &bytes)
            bytes.append(arguments.readable)
            return bytes.copyBytes()
        } catch {
            invariantFailed("a checked command cannot be read: \(error)")
        }
    }

    /// Tells a waiter's node that it waits, and with which command if that is another one now.
    private mutating func tell(_ id: WaiterID, _ status: ReplyStatus) {
        let start = state.context.reply.bytes.count
        if let waiter = waiters[id], waiter.isFixed {
            state.context.reply.bytes.append(waiter.command.span)
        }
        delivery.replies.append(
            CommandReply(
                origin: id.origin, sequence: id.number, status: status, queue: .waiters,
                start: start, count: state.context.reply.bytes.count - start))
    }

    /// The wait has ended without an element, as of the node's epoch.
    private mutating func tellUnserved(_ id: WaiterID) {
        let start = state.context.reply.bytes.count
        state.context.reply.bytes.append(varint: waiters.epoch(of: id.origin))
        delivery.replies.append(
            CommandReply(
                origin: id.origin, sequence: id.number, status: .unserved, queue: .waiters,
                start: start, count: state.context.reply.bytes.count - start))
    }

    /// Ends a wait when this replica certainly leads, everything proposed before is applied, and there is
    /// still nothing for the client. Otherwise an element that was there all the time could be missed.
    private mutating func proceed(toEnd id: WaiterID, _ moment: Moment) {
        guard var end = waiters[id]?.end, core.committedInTerm else { return }
        // Nobody has seen its keys empty yet.
        if waiters[id]?.hasWaited == false, meetsLock(id) {
            return waiters.update(Waiters.End(), of: id)
        }
        guard let round = end.round else {
            let hasLease = core.holdsLease(now: moment.now, liveness: moment.liveness)
            end.round = hasLease ? 0 : core.beginReadRound()
            end.index = core.lastIndex
            waiters.update(end, of: id)
            if hasLease, end.index <= state.applied { proceed(toEnd: id, moment) }
            return
        }
        guard round <= core.confirmedReadRound, end.index <= state.applied else { return }
        if replyAgain(id) { return }
        if !end.isLastTry, wouldReply(id) {
            end.isLastTry = true
            end.index = .max
            waiters.update(end, of: id)
            waiters.serve(id)
            return
        }
        waiters.finish(id)
        tellUnserved(id)
    }

    private mutating func wouldReply(_ id: WaiterID) -> Bool {
        var ignored: [StreamID] = []
        return !meetsLock(id) && wouldReply(id, &ignored)
    }

    /// Whether a waiter's command would be answered now. Sets `lastIDs` as in `BlockingAttempt`.
    private mutating func wouldReply(_ id: WaiterID, _ lastIDs: inout [StreamID]) -> Bool {
        guard let waiter = waiters[id] else { return false }
        do throws(DecodeError) {
            var reader = ByteReader(waiter.command.span)
            let command = try LoggedCommand(from: &reader)
            if command.flags.contains(.growthRefused) { return true }
            return try state.wouldReply(command, &lastIDs)
        } catch {
            invariantFailed("a checked command cannot be read: \(error)")
        }
    }

    // MARK: Entries

    /// Puts the waiters in front of the next entry's commands that these may serve. Returns who they are.
    mutating func nameWaiters(_ moment: Moment) -> [WaiterID] {
        removeServed()
        updateSilentNodes(moment)
        var runs = ByteBuffer()
        swap(&runs, &proposals.runs)
        do throws(DecodeError) {
            var reader = ByteReader(runs.readable)
            while reader.remaining > 0 {
                let header = try RunHeader(from: &reader)
                for _ in 0..<header.count {
                    try noteFilling(by: try LoggedCommand(from: &reader), from: header.origin)
                }
            }
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
        guard waiters.hasDue else {
            proposals.runs = runs
            return []
        }
        let capacity = ReplicationLimits.entryBytesMax - runs.count - RunHeader.encodedBytesMax
        let named = waiters.choose(
            for: core.lastIndex + 1, applied: state.applied, limit: capacity,
            into: &proposals.runs)
        proposals.runs.append(runs.readable)
        if proposals.runs.isEmpty { waiters.takeBack([], lastIndex: core.lastIndex) }
        return named
    }

    /// Whether a write may take elements that an earlier command of the batch has added for waiters.
    func overtakesWaiters(_ write: Request, _ spec: CommandSpec, database: Int) -> Bool {
        if case .everyGroup(.scripts) = spec.scope { return false }
        if case .everyGroup = spec.scope { return true }
        var filled: Int?
        if case .elements(_, let position, _) = spec.filling(by: write) { filled = position }
        var overtakes = false
        spec.keys.forEachKey(of: write) { position in
            guard position != filled else { return }
            let digest = state.sessionKey.hash(write[position])
            // Reading a stream takes nothing from the clients of XREAD.
            for kind in [Awaited.list, .sortedSet]
            where waiters.isFilled(Self.queue(digest, database: database, kind)) {
                overtakes = true
            }
        }
        return overtakes
    }

    mutating func noteFilling(
        by command: borrowing LoggedCommand, from origin: Origin
    ) throws(DecodeError) {
        guard command.flags.isDisjoint(with: [.abandoned, .growthRefused]) else { return }
        let (kind, database) = (command.kind, Int(command.database))
        guard command.flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            noteFilling(by: decoder.request(over: command.arguments), kind, database)
            return
        }
        let reference = try LargeReference(decoding: command.arguments)
        let reassembly = state.reassembly
        let isKnown: Void? = reassembly.lend(origin: origin, reference) { request in
            guard kind.version(for: request) != nil else { return }
            noteFilling(by: request, kind, database)
        }
        // Its origin may have applied fragments that this leader has not applied yet.
        if isKnown == nil { waiters.checkAll(after: core.lastIndex + 1) }
    }

    mutating func noteFilling(by request: Request, _ kind: CommandKind, _ database: Int) {
        if kind == .step {
            guard let writes = writes(committedBy: TransactionStep.decoding(request[0]).step) else {
                return waiters.checkAll(after: core.lastIndex + 1)
            }
            return Operation.forEach(in: writes.span) { operation, command, _, _ in
                noteFilling(by: command, .command, operation.database)
            }
        }
        let key = state.sessionKey
        var fillings: [(queue: UInt64, count: Int)] = []
        var removals: [UInt64] = []
        var mayFillAll = false
        kind.forEachCommand(of: request, database: database) { command, spec, database in
            switch spec.filling(by: command) {
            case .nothing: break
            case .removal:
                guard waiters.hasGroups else { break }
                if case .everyGroup = spec.scope { mayFillAll = true }
                spec.keys.forEachKey(of: command) {
                    let digest = key.hash(command[$0])
                    removals.append(Self.queue(digest, database: database, .stream))
                }
            case .elements(let count, let position, let kind):
                let digest = key.hash(command[position])
                fillings.append((Self.queue(digest, database: database, kind), count))
            case .anything:
                if case .everyGroup = spec.scope { mayFillAll = true }
                spec.keys.forEachKey(of: command) {
                    let digest = key.hash(command[$0])
                    for database in 0..<Keyspace.databaseCount {
                        for kind in Awaited.allCases {
                            fillings.append((Self.queue(digest, database: database, kind), .max))
                        }
                    }
                }
            }
        }
        for (queue, count) in fillings { waiters.fill(queue, with: count) }
        for queue in removals { waiters.fillGroups(of: queue, with: .max) }
        if mayFillAll { waiters.checkAll(after: core.lastIndex + 1) }
    }
}

extension ReplicatedState {
    /// Whether a blocking command would be answered as of the last entry. Sets `lastIDs` as in
    /// `BlockingAttempt`.
    mutating func wouldReply(
        _ command: borrowing LoggedCommand, _ lastIDs: inout [StreamID]
    ) throws(DecodeError) -> Bool {
        let start = context.reply.bytes.count
        context.mode = .read
        context.prepare(command.flags, database: Int(command.database))
        context.clock = context.keyspace.logTime
        context.attempt = BlockingAttempt(isLater: command.flags.contains(.hasWaited))
        defer { context.attempt = nil }
        var decoder = ArgumentDecoder()
        _ = try decoder.decode(command.arguments)
        let request = decoder.request(over: command.arguments)
        guard case .found(let spec) = CommandTable.resolve(request) else {
            throw .invalid("waiter's command")
        }
        // Its node must learn that another group has the keys.
        guard Self.owns(request, spec, slots) else { return true }
        _ = spec.run(&context, request)
        context.reply.bytes.truncate(to: start)
        lastIDs = context.attempt?.lastIDs ?? []
        return context.attempt?.mustWait == false
    }
}
