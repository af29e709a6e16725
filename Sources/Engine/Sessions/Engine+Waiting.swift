internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import Coordination
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication

/// Commands that wait longer than `request-timeout` get an error that says what is known.
///
/// - `-CLUSTERDOWN`: the command never left this node, or was only a read. It was not executed, and
///   never will be.
/// - `-UNCERTAIN`: the command was sent to a leader, and no answer came. It may have been executed.
/// - `-TRYAGAIN`: a read waited in the log of a live leader, usually for a locked key.
extension Engine {
    static let downError = Coordinator.downError
    static let uncertainError = Coordinator.uncertainError

    mutating func expireWaiting(now: ClockReading) {
        var limit = now.boot - node.configuration.requestTimeout
        // Answers that came while this process was suspended have yet to be read.
        if limit < resumedAt { limit = Instant(nanoseconds: .min) }
        for group in node.routes.awake { expireWaiting(for: group, since: limit, now: now) }
        let refused = node.waiting.retryBlocked(
            &sessions, refusal: Self.downError, since: limit, now: now.boot)
        node.diagnostics.count(.timedOutCommands, refused)
        expireMoved(since: limit, now: now)
        if let deadline = node.coordinated.coordinator?.deadline, deadline <= now.boot {
            node.coordinator(now: now).tick(givingUpSince: limit)
        }
    }

    /// Lets go of groups that the cluster no longer has, and answers the clients that wait for them. Drops the replicas
    /// that other nodes hold now.
    mutating func removeRetiredGroups(now: ClockReading) {
        let retired = node.retiredGroups
        node.retiredGroups.removeAll()
        for group in retired {
            node.routes[group].endAllWaits(now: now.boot)
            expireWaiting(for: group, since: now.boot, now: now)
            node.removeGroup(group)
        }
        for group in node.takeReplicasToDrop() {
            node.dropReplica(group)
            // Few: the group has been on its way out for a while.
            for item in node.routes[group].takeReplicaReads() {
                timeOut(
                    item.session, item.ticket, of: group, Self.droppedError, command: item.command,
                    since: item.queuedAt, now: now)
            }
        }
    }

    private static let droppedError =
        "TRYAGAIN The group's data has moved to other nodes, the command was not executed"

    /// Answers commands that have waited for a group since `limit` or longer.
    private mutating func expireWaiting(
        for group: GroupID, since limit: Instant, now: ClockReading
    ) {
        expireBlocked(group, since: limit, now: now)
        while let (item, neverSent) = node.giveUpOldest(group, queuedBefore: limit) {
            timeOut(
                item.session, item.ticket, of: group,
                neverSent
                    ? Self.downError : timeoutError(ofLogged: item, in: group, now: now),
                command: item.command, since: item.queuedAt, now: now)
        }
        while let item = node.routes[group].giveUpRead(queuedBefore: limit) {
            timeOut(
                item.session, item.ticket, of: group, Self.downError, command: item.command,
                since: item.queuedAt, now: now)
        }
        // Without its reference in the log, a large command is certainly not executed.
        for large in node.routes[group].giveUpLarge(since: limit) {
            timeOut(
                large.session, large.ticket, of: group,
                large.isGivenUp ? ReplicatedState.givenUpError : Self.downError,
                command: large.tableID, since: limit, now: now)
        }
    }

    /// Whether a command of the table cannot have had any effect, wherever it is now.
    static func isRead(_ command: UInt16) -> Bool {
        guard command != CommandStatistics.none else { return false }
        let spec = CommandTable.all[Int(command)]
        // Read-only scripts can publish.
        return spec.flags.contains(.readonly) && spec.script == nil
    }

    /// Whether the command is an EXEC of which replicas execute only reads.
    private func isReadOnlyTransaction(_ item: CommandQueue.Item) -> Bool {
        guard item.command == NodeState.execID, let index = sessions.index(of: item.session),
            item.ticket == sessions[index].order.next
        else { return false }
        // The node's own commands are not counted, and run only after a reply.
        return sessions[index].executing.allSatisfy {
            $0 == CommandStatistics.none || Self.isRead($0)
                || LoggedTransaction.isAnswerable(CommandTable.all[Int($0)])
        }
    }

    /// The error for a command that was sent to the log and got no reply. Reads go there when they meet a lock, or
    /// stand between pipelined writes.
    private func timeoutError(
        ofLogged item: CommandQueue.Item, in group: GroupID, now: ClockReading
    )
        -> String
    {
        guard Self.isRead(item.command) || isReadOnlyTransaction(item) else {
            return Self.uncertainError
        }
        guard let leader = node.routes[group].target?.node,
            leader == node.id || node.liveness.isUp(leader, now: now.boot)
        else { return Self.downError }
        return
            "TRYAGAIN The read timed out behind a transaction that locks its keys, or an earlier write"
    }

    mutating func timeOut(
        _ session: SessionID, _ ticket: UInt32, of group: GroupID, _ error: String, command: UInt16,
        since: Instant,
        now: ClockReading
    ) {
        if let round = session.round {
            node.coordinated.coordinator?.receive(.unknown, of: group, round: round)
            return
        }
        node.diagnostics.count(.timedOutCommands)
        refuse(session, ticket, of: group, error, command: command, since: since, now: now)
    }

    /// Answers a command that is under way with an error.
    mutating func refuse(
        _ session: SessionID, _ ticket: UInt32, of group: GroupID, _ error: String, command: UInt16,
        since: Instant, now: ClockReading
    ) {
        guard let index = sessions.index(of: session) else { return }
        if sessions[index].gather != nil {
            sessions[index].gathered(Array("-\(error)\r\n".utf8), of: group)
        } else {
            let isOldest = ticket == sessions[index].order.next
            node.diagnostics.commands.answered(
                command, node.diagnostics.commands.judge(error: error),
                since: (isOldest ? sessions[index].startedAt.take() : nil) ?? since, now: now.boot)
            if isOldest { sessions[index].executing = [] }
            sessions[index].underWay.end(group)
            sessions[index].answer(error: error, to: ticket)
        }
        sessions.markFlushing(index)
        sessions.markReady(index)
    }

    // MARK: Commands that go to every group

    /// Starts a command whose parts go to all groups that the client means.
    mutating func beginGather(
        _ index: Int, _ spec: CommandSpec, merge: Gather.Merge, request: [[UInt8]],
        flags: LoggedCommand.Flags = [], isWrite: Bool, now: ClockReading
    ) {
        // A cluster client may not know all masters yet. So each one does everywhere what can be done twice.
        let groups =
            sessions[index].isInClusterMode && Self.isRepeatable(spec, request)
            ? Array(node.routes.ids.data) : node.groupsAsked(by: sessions[index])
        sessions[index].startedAt = now.boot
        ask(
            index, groups, request, flags, isWrite: isWrite,
            Gather(merge: merge, tableID: UInt16(spec.id), groups: groups), now: now)
    }

    /// Whether a write to all groups succeeds a second time, too.
    private static func isRepeatable(_ spec: CommandSpec, _ request: [[UInt8]]) -> Bool {
        let packed = PackedRequest(request)
        let words = packed.request
        return switch spec.name.description {
        case "flushall", "flushdb", "script|load", "script|flush", "function|flush": true
        case "function|load": words.matches(2, "replace")
        case "function|restore": words.count == 4 && !words.matches(3, "append")
        default: false
        }
    }

    mutating func ask(
        _ index: Int, _ groups: [GroupID], _ request: [[UInt8]], _ flags: LoggedCommand.Flags = [],
        isWrite: Bool, _ gather: Gather, now: ClockReading
    ) {
        var gather = gather
        gather.question = Gather.Question(
            request: request, flags: flags, isWrite: isWrite, map: node.map)
        sessions[index].begin(gather)
        if flags.contains(.scripted),
            request.reduce(0, { $0 + $1.count + 8 }) > EngineLimits.inlineCommandBytesMax
        {
            let command = LargeCommand.encode(request)
            for group in groups {
                sendInFragments(
                    index, command, .command, flags, tableID: CommandStatistics.none, group: group,
                    now: now)
            }
            return
        }
        for group in groups {
            enqueue(
                index, group, request, command: CommandStatistics.none, flags: flags,
                isWrite: isWrite, now: now)
        }
    }

    /// Asks every group for the next names of a listing. Returns false if it is complete.
    mutating func askForNames(
        _ index: Int, _ listing: NameListing, tableID: UInt16, now: ClockReading
    ) -> Bool {
        let groups = Array(node.routes.ids.data)
        let request = listing.request(groups: groups.count, atMost: node.limits.namesAtOnce)
        guard let request else { return false }
        ask(
            index, groups, request, isWrite: false,
            Gather(merge: .names, tableID: tableID, groups: groups, listing: listing), now: now)
        return true
    }

    /// Asks a slot's group for more keys. Returns false if the listing is complete.
    mutating func askForKeys(
        _ index: Int, _ listing: SlotListing, of group: GroupID, tableID: UInt16, now: ClockReading
    ) -> Bool {
        guard let request = listing.request else { return false }
        ask(
            index, [group], request, isWrite: false,
            Gather(merge: .slot, tableID: tableID, groups: [group], slotListing: listing), now: now)
        return true
    }

    /// Queues a command that the engine itself composed, for one group.
    mutating func enqueue(
        _ index: Int, _ group: GroupID, _ arguments: [[UInt8]], _ kind: CommandKind = .command,
        command: UInt16, flags: LoggedCommand.Flags = [], isWrite: Bool, now: ClockReading
    ) {
        let packed = PackedRequest(arguments)
        let request = packed.request
        let (database, session) = (sessions[index].database, sessions[index].id)
        // It is the session's only command in flight, or a part of it.
        let ticket = sessions[index].order.next
        let number = node.routes[group].append(
            request, to: isWrite ? .writes : .reads, kind,
            flags: sessions[index].flags.union(flags), database: database,
            slotsEnd: node.slotsEnd(for: kind, in: group), session: session, ticket: ticket,
            command: command,
            now: now.boot)
        if sessions[index].gather == nil { sessions[index].underWay.queued(number, for: group) }
    }

    /// Queues a read that the engine itself routes to one group: SCAN.
    mutating func beginSingle(
        _ index: Int, _ command: UInt16, group: GroupID, request: [[UInt8]], now: ClockReading
    ) {
        sessions[index].begin(.reads, group)
        enqueue(index, group, request, command: command, isWrite: false, now: now)
    }

    /// Answers a command whose parts have all arrived, or starts its second step.
    mutating func finishGather(_ index: Int, now: ClockReading) {
        guard mayFinishGather(index, now: now), var gather = sessions[index].takeGathered() else {
            return
        }
        if gather.isStale { return askAgain(index, gather, now: now) }
        if gather.list() {
            if let listing = gather.listing,
                askForNames(index, listing, tableID: gather.tableID, now: now)
            {
                return
            }
            if let listing = gather.slotListing,
                askForKeys(index, listing, of: gather.groups[0], tableID: gather.tableID, now: now)
            {
                return
            }
        }
        if gather.count(), let wait = gather.replicaWait, pause(index, wait, now: now) { return }
        let merged = gather.merged()
        if gather.merge == .pick, merged.first != UInt8(ascii: "-") {
            pickKey(index, gather, now: now)
            return
        }
        if gather.merge == .firstFound, gather.isNothing, askForKey(index, gather, now: now) {
            return
        }
        let isWatched = gather.merge == .watch && keepWatched(index, gather)
        if isWatched, continueWatch(index, tableID: gather.tableID, now: now) { return }
        let kind = node.writeReply(to: &sessions[index]) { reply in
            if isWatched { reply.ok() } else { reply.raw(merged.span) }
        }
        countGathered(index, gather, kind, now: now)
        sessions.markFlushing(index)
    }

    private mutating func countGathered(
        _ index: Int, _ gather: Gather, _ kind: ReplyKind, now: ClockReading
    ) {
        node.diagnostics.commands.answered(
            gather.tableID, kind, since: sessions[index].startedAt.take() ?? now.boot,
            now: now.boot)
    }

    /// RANDOMKEY, second step: asks one group, chosen with a probability proportional to its number
    /// of keys. If all of its keys have expired, asks the other groups that have keys, one by one,
    /// each once.
    private mutating func pickKey(_ index: Int, _ gather: Gather, now: ClockReading) {
        let total = gather.total
        guard total > 0, let group = gather.group(holding: node.random.below(total)) else {
            let kind = node.writeReply(to: &sessions[index]) { $0.null() }
            countGathered(index, gather, kind, now: now)
            sessions.markFlushing(index)
            return
        }
        let isAsked = askForKey(index, Gather(findingIn: gather, first: group), now: now)
        invariant(isAsked, "keys in no group")
    }

    /// Asks the next group for a key. False when all were asked.
    private mutating func askForKey(_ index: Int, _ gather: Gather, now: ClockReading) -> Bool {
        var gather = gather
        guard let group = gather.nextCandidate() else { return false }
        sessions[index].begin(gather)
        enqueue(
            index, group, [Array("RANDOMKEY".utf8)], command: CommandStatistics.none,
            isWrite: false, now: now)
        return true
    }
}
