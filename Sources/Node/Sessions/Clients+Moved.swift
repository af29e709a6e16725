internal import Bytes
internal import Cluster
internal import ClusterMode
public import NodeCore
internal import RESP
internal import Raft
internal import Replication
public import Routing
internal import Settings
internal import Slots

/// Retries commands that ran into a split, a merge or a lock. Clients notice only a delay.
extension Clients {
    /// Keeps a command that its group did not execute, for a retry. Returns false if it is not retried individually:
    /// the parts of a gathered command are retried together.
    mutating func keepMoved(
        _ group: GroupID, _ queue: OriginQueue, _ sequence: UInt64, isReturned: Bool,
        _ reply: Span<UInt8>, _ router: inout Router, _ context: inout NodeContext
    ) -> Bool {
        let session: SessionID
        let bytes: [UInt8]
        if queue == .placedReads {
            guard
                let read = router.routes[group].placedReads.first(where: { $0.number == sequence })
            else { return false }
            (session, bytes) = (read.item.session, reply.copied)
        } else {
            guard let copy = router.routes[group].copy(queue, sequence) else { return false }
            (session, bytes) = copy
        }
        guard let index = sessions.index(of: session), sessions[index].pipeline.gather == nil else {
            return false
        }
        let client = queue == .waiters ? router.routes[group].blocked[sequence] : nil
        let large = queue == .writes ? router.routes[group].largeCommands.take(sequence) : nil
        let item = router.routes[group].respond(
            queue, sequence, waitLimit: context.queueWaitLimit, now: context.now.boot)
        guard let item else { return false }
        let moved = MovedCommands.Command(
            group: group, item: item,
            // A read between writes keeps its position by going through the log.
            queue: queue == .placedReads || isReturned
                ? .writes : queue == .followerReads || queue == .nearReads ? .reads : queue,
            isReturned: isReturned, wasLogged: queue == .writes,
            bytes: bytes, client: client, large: large)
        if queue == .reads, isReturned, moved.withCommand({ $0.flags.contains(.scripted) }) {
            dispatcher.habits.noteMiss(moved.withRequest(ScriptWriteStatistics.slot))
        }
        router.moved.add(moved)
        sessions[index].pipeline.inProgress.end(group)
        sessions[index].pipeline.inProgress.begin(.writes, .undetermined)
        sessions[index].pipeline.moved += 1
        context.diagnostics.count(.movedCommands)
        return true
    }

    /// Resends moved commands to the groups that now own their keys, according to this node's map.
    public mutating func resendMoved(_ router: inout Router, _ context: inout NodeContext) {
        if !router.changedGroups.isEmpty {
            let changed = router.takeChangedGroups()
            for index in sessions.openIndices { regroup(index, changed) }
            continueGathers(&router)
        }
        guard !router.moved.clients.isEmpty else { return }
        for session in router.moved.clients { resend(session, &router, &context) }
    }

    /// Invalidates the client's WATCH if a group that owns a watched key was split or merged.
    private mutating func regroup(_ index: Int, _ changed: [GroupID]) {
        if !sessions[index].watched.groups.isDisjoint(with: changed) {
            // EXEC reports the keys as changed, and the client retries.
            var watched = WatchedKeys()
            watched.isBroken = true
            sessions[index].watched = watched
        }
    }

    /// Resends a client's moved commands once it has no others in flight, as many as may be pipelined together.
    private mutating func resend(
        _ session: SessionID, _ router: inout Router, _ context: inout NodeContext
    ) {
        guard let index = sessions.index(of: session) else {
            return router.moved.removeAll(of: session)
        }
        guard sessions[index].pipeline.moved == sessions[index].pipeline.inProgress.count else {
            return
        }
        var isFirst = true
        var previous: GroupID?
        let isStrict = sessions[index].pipelineOrder(context) == .strict
        while let moved = router.moved.first(of: session),
            moved.isReturned || isRoutable(moved, router, context)
        {
            let owner = nextGroup(of: moved, router, context)
            if owner == nil, router.hasUncertainWrites(session) { return }
            let goesAlone = owner == nil || moved.large != nil
            if !isFirst,
                goesAlone || isStrict && owner != previous
                    || !sessions[index].pipeline.inProgress.accepts(
                        moved.queue, owner ?? .undetermined)
            {
                return
            }
            router.moved.removeFirst(of: session)
            sessions[index].pipeline.moved -= 1
            // Otherwise each command for an unavailable group would delay the rest by another timeout.
            let isLate =
                owner.map { router.routes[$0].isStalled } == true
                && moved.item.queuedAt + context.configuration.requestTimeout <= context.now.boot
            if moved.client == nil, isLate || moved.item.queuedAt <= router.moved.cancelledAt {
                timeOut(moved.item, of: .undetermined, Self.downError, &router, &context)
                continue
            }
            isFirst = false
            previous = owner
            if let owner {
                moved.withCommand { resend(moved, $0, to: owner, index, &router, context) }
            } else {
                coordinate(moved, index, &router, &context)
            }
            if goesAlone { return router.moved.renew(session, now: context.now.boot) }
        }
    }

    /// The group to resend the command to; nil if it needs the coordinator.
    private func nextGroup(
        of moved: MovedCommands.Command, _ router: borrowing Router,
        _ context: borrowing NodeContext
    ) -> GroupID? {
        if moved.isReturned, moved.wasLogged, moved.withCommand({ $0.flags.contains(.scripted) }) {
            return nil
        }
        switch router.owner(of: moved, context) {
        case .one(let group): return group
        case .any: return context.cluster.ownsSlots(moved.group) ? moved.group : router.anyDataGroup
        case .several: return nil
        }
    }

    private mutating func coordinate(
        _ moved: MovedCommands.Command, _ index: Int, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        let item = moved.item
        let maySpan = sessions[index].maySpanGroups(context)
        // SCAN and the like name no keys that could be in different slots.
        let hasNoKeys = moved.withCommand { $0.kind == .command && $0.slotsEnd > 0 }
        guard maySpan || moved.isReturned || hasNoKeys else {
            return refuse(item, of: .undetermined, "\(Redirects.crossSlot)", &context)
        }
        var slots = SlotRange.all
        if sessions[index].isInClusterMode, !maySpan,
            let own = context.map?.group(moved.group.raw)
        {
            slots = own.slots
        }
        let (kind, flags, database) = moved.withCommand { ($0.kind, $0.flags, Int($0.database)) }
        let packed = PackedRequest(moved.withRequest { $0.copied })
        dispatcher.coordinate(
            packed.request, kind, item, of: &sessions[index], flags: flags, database: database,
            waitsUntil: moved.client?.deadline, scriptSlots: slots, &router, &context)
        if let end = moved.client?.end { _ = endCoordinatedWait(index, end, &router, &context) }
    }

    /// Whether this node's map already reflects the split or merge that the command ran into.
    private func isRoutable(
        _ moved: MovedCommands.Command, _ router: borrowing Router, _ context: borrowing NodeContext
    ) -> Bool {
        switch router.owner(of: moved, context) {
        case .several: return true
        case .one(let owner) where owner != moved.group: return true
        case .one, .any:
            guard context.cluster.ownsSlots(moved.group) else { return true }
            let slotsEnd = moved.withCommand { $0.slotsEnd }
            return slotsEnd > 0 && slotsEnd != context.cluster.slotsEnd(of: moved.group)
        }
    }

    private mutating func resend(
        _ moved: MovedCommands.Command, _ command: borrowing LoggedCommand, to owner: GroupID,
        _ index: Int, _ router: inout Router, _ context: borrowing NodeContext
    ) {
        sessions[index].pipeline.inProgress.end(.undetermined)
        sessions[index].pipeline.inProgress.begin(moved.queue, owner)
        if let client = moved.client {
            let number = router.routes[owner].blocked.add(client, now: context.now.boot)
            sessions[index].pipeline.waitMoved(to: owner, number)
            return
        }
        if let large = moved.large {
            sessions[index].pipeline.largeCommandMoved(to: owner)
            router.routes[owner].largeCommands.add(
                large.command, large.kind, session: large.session, ticket: large.ticket,
                flags: large.flags, database: large.database, tableID: large.tableID,
                limits: context.limits, now: context.now.boot)
            return
        }
        let number = router.routes[owner].resend(
            moved.item, command.kind, to: moved.queue,
            after: sessions[index].pipeline.inProgress.last(in: moved.queue, of: owner),
            flags: command.flags, database: Int(command.database),
            slotsEnd: command.slotsEnd > 0
                ? router.slotsEnd(for: command.kind, in: owner, context) : 0,
            arguments: command.arguments.copied)
        sessions[index].pipeline.inProgress.queued(number, for: owner)
    }

    /// Times out moved commands that are still waiting for a newer map.
    mutating func expireMoved(
        since limit: Instant, _ router: inout Router, _ context: inout NodeContext
    ) {
        for session in router.moved.clients { resend(session, &router, &context) }
        // The others wait for their own earlier commands, which have timeouts of their own.
        let stuck = router.moved.clients.filter { session in
            sessions.index(of: session).map {
                sessions[$0].pipeline.moved == sessions[$0].pipeline.inProgress.count
            } ?? true
        }
        for command in router.moved.takeOld(since: limit, of: stuck) {
            if let index = sessions.index(of: command.item.session) {
                sessions[index].pipeline.moved -= 1
            }
            timeOut(command.item, of: .undetermined, Self.downError, &router, &context)
        }
        continueGathers(&router)
    }

    private mutating func continueGathers(_ router: inout Router) {
        for session in router.moved.takeGathers() {
            if let index = sessions.index(of: session) { sessions.markReady(index) }
        }
    }

    // MARK: Commands that go to every group

    private func isLate(_ index: Int, _ context: borrowing NodeContext) -> Bool {
        guard let since = sessions[index].pipeline.startedAt else { return true }
        return since + context.configuration.requestTimeout < context.now.boot
    }

    /// Whether a gathered command may finish or be retried now. If a group's slots differed from this node's map, the
    /// command waits for a newer map.
    func mayFinishGather(_ index: Int, _ router: inout Router, _ context: borrowing NodeContext)
        -> Bool
    {
        guard let gather = sessions[index].pipeline.gather, gather.isStale, gather.remaining == 0,
            let question = gather.question, let revision = context.map?.revision,
            revision <= question.revision, !isLate(index, context)
        else { return true }
        router.moved.hold(sessions[index].id)
        return false
    }

    /// Retries a gathered command, because a group was split or merged while it was in flight.
    mutating func askAgain(
        _ index: Int, _ gather: Gather, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) {
        if let wait = gather.replicaWait { return countReplicas(index, wait, &router, context) }
        guard let question = gather.question, !isLate(index, context) else {
            if gather.merge == .watch { sessions[index].watched.isBroken = true }
            return refuseAgain(
                index,
                gather.question?.isWrite == true
                    ? Gather.partialError
                    : "CLUSTERDOWN Groups were split or merged, and the new ones did not answer",
                &context)
        }
        if let listing = gather.listing {
            _ = askForNames(index, listing, tableID: gather.tableID, &router, context)
            return
        }
        if let listing = gather.slotListing {
            let group = context.cluster.group(of: listing.slot)
            _ = askForKeys(index, listing, of: group, tableID: gather.tableID, &router, context)
            return
        }
        if gather.merge == .watch {
            if askForConditions(index, question.request, tableID: gather.tableID, &router, context)
            {
                return
            }
            return refuseAgain(index, Redirects.crossSlot.description, &context)
        }
        if question.isWrite, let map = context.map {
            guard let (rest, groups) = gather.remainder(by: map) else {
                return refuseAgain(index, Gather.partialError, &context)
            }
            return ask(
                index, groups, question.request, question.flags, isWrite: true, rest, &router,
                context)
        }
        let groups = sessions[index].groupsAsked(router, replicas, context)
        ask(
            index, groups, question.request, question.flags, isWrite: false,
            Gather(
                merge: gather.merge == .firstFound ? .pick : gather.merge, tableID: gather.tableID,
                groups: groups), &router, context)
    }

    private mutating func refuseAgain(_ index: Int, _ error: String, _ context: inout NodeContext) {
        dispatcher.writeReply(to: &sessions[index], &context) { $0.error(text: error) }
        sessions.markFlushing(index)
    }
}
