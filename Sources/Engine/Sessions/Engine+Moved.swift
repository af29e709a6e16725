internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import RESP
internal import Raft
internal import Replication

/// What the split of a group, and locks, mean for clients. They notice nothing but a delay.
extension Engine {
    /// Sends commands to the groups that have their keys now, as far as this node knows these.
    mutating func followSplits(now: ClockReading) {
        let split = node.splits.takeNews()
        if !split.isEmpty {
            for index in sessions.openIndices { regroup(index, split) }
            continueGathers()
        }
        guard !node.moved.clients.isEmpty else { return }
        for session in node.moved.clients { resend(session, now: now) }
    }

    /// What the client watches may belong to other groups now.
    private mutating func regroup(_ index: Int, _ split: [GroupID]) {
        if !sessions[index].watched.groups.isDisjoint(with: split) {
            // EXEC will say that they have changed, and the client tries again.
            var watched = WatchedKeys()
            watched.isBroken = true
            sessions[index].watched = watched
        }
    }

    /// Sends a client's commands again if nothing else of it is under way, as far as they may be under way together.
    private mutating func resend(_ session: SessionID, now: ClockReading) {
        guard let index = sessions.index(of: session) else {
            return node.moved.removeAll(of: session)
        }
        guard sessions[index].moved == sessions[index].underWay.count else { return }
        var isFirst = true
        while let moved = node.moved.first(of: session), moved.isReturned || isRoutable(moved) {
            let owner = nextGroup(of: moved)
            if owner == nil, node.hasUncertainWrites(session) { return }
            let goesAlone = owner == nil || moved.large != nil
            if !isFirst,
                goesAlone || !sessions[index].underWay.accepts(moved.queue, owner ?? .undetermined)
            {
                return
            }
            isFirst = false
            node.moved.removeFirst(of: session)
            sessions[index].moved -= 1
            if let owner {
                moved.withCommand { resend(moved, $0, to: owner, index, now: now) }
            } else {
                coordinate(moved, index, now: now)
            }
            if goesAlone { return node.moved.renew(session, now: now.boot) }
        }
    }

    /// Nil if the command needs the coordinator.
    private func nextGroup(of moved: MovedCommands.Command) -> GroupID? {
        if moved.isReturned, moved.withCommand({ $0.flags.contains(.scripted) }) { return nil }
        switch node.owner(of: moved) {
        case .one(let group): return group
        case .any: return moved.group
        case .several: return nil
        }
    }

    private mutating func coordinate(
        _ moved: MovedCommands.Command, _ index: Int, now: ClockReading
    ) {
        let (item, maySpan) = (moved.item, node.maySpanGroups(sessions[index]))
        // SCAN and the like name no keys that could be in different slots.
        let hasNoKeys = moved.withCommand { $0.kind == .command && $0.slotsEnd > 0 }
        guard maySpan || moved.isReturned || hasNoKeys else {
            return refuse(
                item.session, item.ticket, of: .undetermined, "\(NodeState.crossSlot)",
                command: item.command, since: item.queuedAt, now: now)
        }
        var slots = SlotRange.all
        if sessions[index].isInClusterMode, !maySpan,
            let own = node.map?.group(moved.group.raw)
        {
            slots = own.slots
        }
        let (kind, flags, database) = moved.withCommand { ($0.kind, $0.flags, Int($0.database)) }
        let packed = PackedRequest(moved.withRequest { $0.copied })
        node.coordinate(
            packed.request, kind, item, of: &sessions[index], flags: flags, database: database,
            waitsUntil: moved.client?.deadline, scriptSlots: slots, now: now)
        if let end = moved.client?.end { _ = endCoordinatedWait(index, end, now: now) }
    }

    /// Whether this node's map is as new as the split that the command met.
    private func isRoutable(_ moved: MovedCommands.Command) -> Bool {
        switch node.owner(of: moved) {
        case .several: return true
        case .one(let owner) where owner != moved.group: return true
        case .one, .any:
            let slotsEnd = moved.withCommand { $0.slotsEnd }
            return slotsEnd > 0 && slotsEnd != node.roster.slotsEnd(of: moved.group)
        }
    }

    private mutating func resend(
        _ moved: MovedCommands.Command, _ command: borrowing LoggedCommand, to owner: GroupID,
        _ index: Int, now: ClockReading
    ) {
        sessions[index].underWay.end(.undetermined)
        sessions[index].underWay.begin(moved.queue, owner)
        if let client = moved.client {
            let number = node.routes[owner].block(client, now: now.boot)
            sessions[index].waitMoved(to: owner, number)
            return
        }
        if let large = moved.large {
            sessions[index].largeCommandMoved(to: owner)
            node.routes[owner].addLargeCommand(
                large.command, large.kind, session: large.session, ticket: large.ticket,
                flags: large.flags, database: large.database, tableID: large.tableID,
                limits: node.limits, now: now.boot)
            return
        }
        let number = node.routes[owner].resend(
            moved.item, command.kind, to: moved.queue,
            after: sessions[index].underWay.last(in: moved.queue, of: owner),
            flags: command.flags, database: Int(command.database),
            slotsEnd: command.slotsEnd > 0 ? node.slotsEnd(for: command.kind, in: owner) : 0,
            arguments: command.arguments.copied)
        sessions[index].underWay.queued(number, for: owner)
    }

    /// Answers commands that no newer map has come for.
    mutating func expireMoved(since limit: Instant, now: ClockReading) {
        for command in node.moved.takeOld(since: limit) {
            if let index = sessions.index(of: command.item.session) { sessions[index].moved -= 1 }
            timeOut(
                command.item.session, command.item.ticket, of: .undetermined, Self.downError,
                command: command.item.command, since: command.item.queuedAt, now: now)
        }
        continueGathers()
    }

    private mutating func continueGathers() {
        for session in node.moved.takeGathers() {
            if let index = sessions.index(of: session) { sessions.markReady(index) }
        }
    }

    // MARK: Commands that go to every group

    private func isLate(_ index: Int, now: ClockReading) -> Bool {
        guard let since = sessions[index].startedAt else { return true }
        return since + node.configuration.requestTimeout < now.boot
    }

    /// Whether a gathered command may end, or be repeated. It waits for a newer map if a group had other slots than this node
    /// knows.
    mutating func mayFinishGather(_ index: Int, now: ClockReading) -> Bool {
        guard let gather = sessions[index].gather, gather.isStale, gather.remaining == 0,
            let question = gather.question, let revision = node.map?.revision,
            revision <= question.revision, !isLate(index, now: now)
        else { return true }
        node.moved.hold(sessions[index].id)
        return false
    }

    /// Repeats a gathered command, because a group was split meanwhile.
    mutating func askAgain(_ index: Int, _ gather: Gather, now: ClockReading) {
        if let wait = gather.replicaWait { return countReplicas(index, wait, now: now) }
        guard let question = gather.question, !isLate(index, now: now) else {
            if gather.merge == .watch { sessions[index].watched.isBroken = true }
            return refuseAgain(
                index,
                gather.question?.isWrite == true
                    ? Gather.partialError
                    : "CLUSTERDOWN A group was split, and its new parts did not answer")
        }
        if let listing = gather.listing {
            _ = askForNames(index, listing, tableID: gather.tableID, now: now)
            return
        }
        if let listing = gather.slotListing {
            let group = node.roster.group(of: listing.slot)
            _ = askForKeys(index, listing, of: group, tableID: gather.tableID, now: now)
            return
        }
        if gather.merge == .watch {
            if askForConditions(index, question.request, tableID: gather.tableID, now: now) {
                return
            }
            return refuseAgain(index, NodeState.crossSlot.description)
        }
        if question.isWrite, let map = node.map {
            let (rest, groups) = gather.remainder(by: map)
            return ask(
                index, groups, question.request, question.flags, isWrite: true, rest, now: now)
        }
        let groups = node.groupsAsked(by: sessions[index])
        ask(
            index, groups, question.request, question.flags, isWrite: false,
            Gather(
                merge: gather.merge == .firstFound ? .pick : gather.merge, tableID: gather.tableID,
                groups: groups), now: now)
    }

    private mutating func refuseAgain(_ index: Int, _ error: String) {
        node.writeReply(to: &sessions[index]) { $0.error(text: error) }
        sessions.markFlushing(index)
    }
}
