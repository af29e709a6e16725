internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Store

/// Decides from the state and the next entry which waiters are served, and replies to their nodes.
extension Waiters {
    /// See `Replica.receive(news:)`.
    mutating func receive(
        news: Span<UInt8>, from origin: Origin, refusing refusal: GrowthRefusal?, now: Instant,
        _ core: borrowing RaftCore, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) throws(DecodeError) {

        var reader = ByteReader(news)
        let epoch = try reader.readVarint()
        replied(try NumberSet(from: &reader), by: origin, epoch: epoch)
        heard(from: origin.node, now: now)
        while reader.remaining > 0 {
            let kind: WaiterUpdate = try reader.readCase("waiter")
            let number = try reader.readVarint()
            guard number > 0, number < NumberSet.numberMax else { throw .invalid("waiter number") }
            let id = WaiterID(origin: origin, number: number)
            switch kind {
            case .begins:
                let waited = try reader.readVarint()
                let since = now - .microseconds(Int64(clamping: min(waited, 1 << 50)))
                try register(
                    id, try reader.readLengthPrefixed(), since: since, refusing: refusal, core,
                    &state, &delivery)
            case .ends, .isRevoked:
                if kind == .ends { end(id) } else { revoke(id) }
                if hasReply(id) { replyUnserved(id, &state, &delivery) }
            case .isGone: finish(id)
            case .accepts: accept(id)
            }
        }
    }

    private mutating func register(
        _ id: WaiterID, _ bytes: Span<UInt8>, since: Instant, refusing refusal: GrowthRefusal?,
        _ core: borrowing RaftCore, _ state: inout ReplicatedState, _ delivery: inout Delivery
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
        if let known = self[id] {
            if known.hasWaited { replyWaiting(id, &state, &delivery) }
            return
        }
        // A cross-group wait is expensive even if it is never served.
        if state.sampler.countCommand() { state.sampler.sample(request, .command) }
        // Speculatively executed commands may fill the key, and are in no entry yet.
        let lastIndex = core.lastIndex + (state.isSpeculating ? 1 : 0)
        if let refusal, spec.flags.contains(.denyoom), !command.flags.contains(.hasWaited) {
            var refused = ByteBuffer()
            LoggedCommand.encodeHead(
                flags: command.flags.union(.growthRefused), database: Int(command.database),
                argumentBytes: 1, into: &refused)
            refused.append(refusal.rawValue)
            add(
                id, refused.copyBytes(), since: since, queues: [], target: 0, takesElement: false,
                isLocal: id.origin == delivery.here,
                lastIndex: lastIndex)
            return
        }
        let key = state.sessionKey
        let database = Int(command.database)
        var queues: [UInt64] = []
        spec.forEachAwaitedKey(of: request) {
            queues.append(Self.queue(key.hash(request[$0]), database: database, spec.awaits))
        }
        var target: UInt64 = 0
        if case .elements(_, let position, let kind) = spec.filling(by: request) {
            target = Self.queue(key.hash(request[position]), database: database, kind)
        }
        let group = spec.awaitedGroup(of: request).map { key.hash(request[$0]) }
        let isShared = spec.awaits == .stream && group == nil
        add(
            id, bytes.copied, since: since, queues: queues, group: group,
            isShared: isShared, target: target,
            takesElement: !isShared && !command.flags.contains(.peeks),
            isLocal: id.origin == delivery.here, lastIndex: lastIndex)
    }

    /// The name of the queue for a key. Two keys with one name only cost wasted attempts.
    private static func queue(_ digest: UInt64, database: Int, _ kind: Awaited) -> UInt64 {
        let lookup = UInt64(database * Awaited.allCases.count + kind.rawValue)
        return (digest ^ lookup) &* 0x9e37_79b9_7f4a_7c15 | 1
    }

    // MARK: The end of a turn

    /// Whether `update` has work that needs no further event.
    func hasWork(_ core: borrowing RaftCore, _ state: borrowing ReplicatedState) -> Bool {
        guard !isEmpty else { return false }
        return hasCheck(applied: state.applied) || offers.hasChanged
            || ending.contains { id in
                guard let end = self[id]?.end else { return false }
                return end.index <= state.applied && end.round ?? .max <= core.confirmedReadRound
            }
    }

    /// Finds the waiters that the next entry must name, and ends waits.
    mutating func update(
        _ moment: Moment, _ core: inout RaftCore, _ state: inout ReplicatedState,
        _ delivery: inout Delivery
    ) {
        guard !isEmpty || !delivery.served.isEmpty || !delivery.lockedOut.isEmpty else { return }
        removeServed(&delivery)
        updateSilentNodes(here: delivery.here, lastIndex: core.lastIndex, moment)
        if let time = state.logTime(at: moment) { claims.now = time.time }
        if !hasDue, claims.beginReview(applied: state.applied) { reviewClaims(&state) }
        if !delivery.lockedOut.isEmpty || !lockedOut.isEmpty { checkLockedOut(&state, &delivery) }
        while let subject = takeCheck(applied: state.applied) {
            switch subject {
            case .waiter(let id): check(id, &state, &delivery)
            case .queue(let queue): check(queue: queue, &state)
            }
        }
        // From the back, where `remove` looks first.
        for id in ending.reversed() { proceed(toEnd: id, moment, &core, &state, &delivery) }
    }

    private mutating func reviewClaims(_ state: inout ReplicatedState) {
        for id in inOrder(claims.waiters) {
            guard let waiter = self[id], waiter.end == nil, waiter.named <= state.applied else {
                continue
            }
            if wouldReply(id, &state) { serve(id) }
        }
    }

    private mutating func check(queue: UInt64, _ state: inout ReplicatedState) {
        if isShared(queue) {
            // Clients that wait for later entries must not take the space of the others.
            for id in all(in: queue) where wouldReply(id, &state) { serve(id) }
        } else if let first = first(in: queue), self[first]?.reservation == nil,
            wouldReply(first, &state)
        {
            // With a reservation, the queue is checked again when that ends.
            fill(queue, with: .max)
        }
    }

    /// Looks at the waiters whose keys were locked, and at those behind them.
    private mutating func checkLockedOut(_ state: inout ReplicatedState, _ delivery: inout Delivery)
    {
        for id in delivery.lockedOut {
            lockOut(id)
            // An attempt that ran into a lock does not count as the waiter's last try.
            if self[id]?.end != nil { update(Waiters.End(), of: id) }
        }
        delivery.lockedOut.removeAll()
        for id in takeLockedOut() where !meetsLock(id, &state) {
            check(id, &state, &delivery)
            for queue in self[id]?.queues ?? [] { check(queue: queue, &state) }
        }
    }

    /// Whether a transaction has locked one of a waiter's keys. The waiter is checked again later then.
    private mutating func meetsLock(_ id: WaiterID, _ state: inout ReplicatedState) -> Bool {
        guard state.hasLocks, let bytes = self[id]?.command else { return false }
        var reader = ByteReader(bytes.span)
        guard let command = try? LoggedCommand(from: &reader) else {
            invariantFailed("a checked command cannot be read")
        }
        guard (try? state.awaitedKeys(of: command, id.number, from: id.origin)) != nil else {
            return false
        }
        lockOut(id)
        return true
    }

    private mutating func removeServed(_ delivery: inout Delivery) {
        for id in delivery.served { remove(id) }
        delivery.served.removeAll(keepingCapacity: true)
    }

    /// Looks at a new waiter, now that everything is applied that was proposed before it came.
    private mutating func check(
        _ id: WaiterID, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) {
        guard let waiter = self[id] else { return }
        if waiter.reservation?.phase == .named, waiter.named <= state.applied {
            endReservation(of: id)
        }
        if replyAgain(id, &state, &delivery) || meetsLock(id, &state) { return }
        var lastIDs: [StreamID] = []
        if wouldReply(id, &lastIDs, &state) { return serve(id) }
        if !lastIDs.isEmpty { fix(id, Self.fixed(waiter.command, lastIDs)) }
        if !waiter.hasWaited { hasWaited(id) }
        if waiter.end == nil { waiters[id]?.hasResponded = false }
        replyWaiting(id, &state, &delivery)
    }

    /// Replies to a waiter that was served, and whose node has not seen the reply.
    private mutating func replyAgain(
        _ id: WaiterID, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) -> Bool {
        let number = id.number
        let origin = id.origin.ofWaiters
        guard state.deduplication.isFinished(number, of: origin) else { return false }
        let start = state.context.reply.bytes.count
        let isKept = state.deduplication.keepsReply(of: number, origin: origin)
        guard isKept || id.origin == delivery.here else {
            // Its node may not have applied the entry with the reply yet. So this goes through the log, behind it.
            if var end = self[id]?.end {
                end.index = .max
                update(end, of: id)
            }
            serve(id)
            return true
        }
        if isKept {
            state.deduplication.appendReply(
                of: number, origin: origin, to: &state.context.reply.bytes)
        }
        // Only a command that was not executed has an empty reply.
        let status: ReplyStatus = state.context.reply.bytes.count > start ? .complete : .moved
        deliver(isKept ? status : .evicted, to: id, from: start, state, &delivery)
        remove(id)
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
    private func replyWaiting(
        _ id: WaiterID, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) {
        let start = state.context.reply.bytes.count
        if let waiter = self[id], waiter.isFixed {
            state.context.reply.bytes.append(waiter.command.span)
        }
        deliver(.waits, to: id, from: start, state, &delivery)
    }

    /// The wait has ended without an element, as of the node's epoch.
    private func replyUnserved(
        _ id: WaiterID, _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) {
        let start = state.context.reply.bytes.count
        state.context.reply.bytes.append(varint: epoch(of: id.origin))
        deliver(.unserved, to: id, from: start, state, &delivery)
    }

    private func deliver(
        _ status: ReplyStatus, to id: WaiterID, from start: Int, _ state: borrowing ReplicatedState,
        _ delivery: inout Delivery
    ) {
        delivery.replies.append(
            CommandReply(
                origin: id.origin, sequence: id.number, status: status, queue: .waiters,
                start: start, count: state.context.reply.bytes.count - start))
    }

    /// Ends a wait when this replica certainly leads, everything proposed before is applied, and there is
    /// still nothing for the client. Otherwise an element that was there all the time could be missed.
    private mutating func proceed(
        toEnd id: WaiterID, _ moment: Moment, _ core: inout RaftCore,
        _ state: inout ReplicatedState, _ delivery: inout Delivery
    ) {
        guard var end = self[id]?.end, core.committedInTerm else { return }
        // Nobody has seen its keys empty yet.
        if self[id]?.hasWaited == false, meetsLock(id, &state) {
            return update(Waiters.End(), of: id)
        }
        guard let round = end.round else {
            let hasLease = core.holdsLease(now: moment.now, liveness: moment.liveness)
            end.round = hasLease ? 0 : core.beginReadRound()
            end.index = core.lastIndex
            update(end, of: id)
            if hasLease, end.index <= state.applied {
                proceed(toEnd: id, moment, &core, &state, &delivery)
            }
            return
        }
        guard round <= core.confirmedReadRound, end.index <= state.applied else { return }
        if replyAgain(id, &state, &delivery) { return }
        if !end.isLastTry, wouldReply(id, &state) {
            end.isLastTry = true
            end.index = .max
            update(end, of: id)
            serve(id)
            return
        }
        finish(id)
        replyUnserved(id, &state, &delivery)
    }

    private mutating func wouldReply(_ id: WaiterID, _ state: inout ReplicatedState) -> Bool {
        var ignored: [StreamID] = []
        return !meetsLock(id, &state) && wouldReply(id, &ignored, &state)
    }

    /// Whether a waiter's command would get a reply now. Sets `lastIDs` as in `BlockingAttempt`.
    private mutating func wouldReply(
        _ id: WaiterID, _ lastIDs: inout [StreamID], _ state: inout ReplicatedState
    ) -> Bool {
        guard let waiter = self[id], !waiter.isRevoked else { return false }
        do throws(DecodeError) {
            var reader = ByteReader(waiter.command.span)
            let command = try LoggedCommand(from: &reader)
            if command.flags.contains(.growthRefused) { return true }
            guard let attempt = try state.attempt(command) else { return true }
            lastIDs = attempt.lastIDs
            if let time = attempt.claimsAt, claims.note(id, claimsAt: time) { return true }
            return !attempt.mustWait
        } catch {
            invariantFailed("a checked command cannot be read: \(error)")
        }
    }

    // MARK: Entries

    /// Prepends to an entry's runs the waiters that its commands may serve. Returns who they are.
    mutating func prepend(
        to runs: inout ByteBuffer, _ moment: Moment, _ entry: NextEntry,
        _ state: borrowing ReplicatedState, _ delivery: inout Delivery
    ) -> [WaiterID] {
        guard !isEmpty || hasDue else { return [] }
        removeServed(&delivery)
        updateSilentNodes(here: entry.leader, lastIndex: entry.index - 1, moment)
        LoggedCommand.forEach(inRuns: runs.readable) { command, origin, _ in
            try noteFilling(by: command, from: origin, entry, state)
        }
        guard hasDue else { return [] }
        let commands = runs.take()
        let capacity = ReplicationLimits.entryBytesMax - commands.count - RunHeader.encodedBytesMax
        let named = choose(
            for: entry.index, applied: state.applied, limit: capacity, now: moment.now, into: &runs)
        for id in exchange(&offers.unsent, with: []) {
            deliver(.offered, to: id, from: state.context.reply.bytes.count, state, &delivery)
        }
        runs.append(commands.readable)
        if runs.isEmpty { takeBack([], lastIndex: entry.index - 1) }
        return named
    }

    /// Whether a write may take elements that an earlier command of the batch has added for waiters.
    func isOvertaken(
        by write: Request, _ spec: CommandSpec, database: Int, _ state: borrowing ReplicatedState
    ) -> Bool {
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
            where isFilled(Self.queue(digest, database: database, kind)) {
                overtakes = true
            }
        }
        return overtakes
    }

    mutating func noteFilling(
        by command: borrowing LoggedCommand, from origin: Origin, _ entry: NextEntry,
        _ state: borrowing ReplicatedState
    ) throws(DecodeError) {
        let kind = command.kind
        let database = Int(command.database)
        let isKnown = try state.withRequest(of: command, from: origin) {
            noteFilling(by: $0, kind, database, from: origin.node, entry, state)
        }
        // Its origin may have applied fragments that this leader has not applied yet.
        if !isKnown { checkAll(after: entry.index) }
    }

    mutating func noteFilling(
        by request: Request, _ kind: CommandKind, _ database: Int, from source: UInt16?,
        _ entry: NextEntry,
        _ state: borrowing ReplicatedState
    ) {
        if kind == .step {
            guard
                let writes = entry.writes(
                    committedBy: TransactionStep.decoding(request[0]).step, state)
            else { return checkAll(after: entry.index) }
            return Operation.forEach(in: writes.span) { operation, command, _, _ in
                noteFilling(by: command, .command, operation.database, from: source, entry, state)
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
                guard hasGroups else { break }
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
        for (queue, count) in fillings { fill(queue, with: count, from: source) }
        for queue in removals { fillGroups(of: queue, with: .max, from: source) }
        if mayFillAll { checkAll(after: entry.index) }
    }
}

extension ReplicatedState {
    /// Tries a blocking command as of the last entry, without effect. Nil if another group has its keys.
    mutating func attempt(_ command: borrowing LoggedCommand) throws(DecodeError)
        -> BlockingAttempt?
    {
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
        guard !isRetired, Self.owns(request, spec, slots) else { return nil }
        _ = spec.run(&context, request)
        context.reply.bytes.truncate(to: start)
        return context.attempt
    }
}
