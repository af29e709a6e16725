internal import AccessControl
internal import Bytes
internal import Cluster
internal import ClusterMode
public import Commands
public import NodeCore
internal import RESP
internal import Raft
internal import Replication
public import Routing
internal import Scripting
internal import Settings
public import Slots
internal import Store

/// Commands that go to every group, in parallel or one group at a time.
///
/// Cluster clients send such commands to every master. So for them SCAN covers only the master's groups, or each key would appear
/// several times. FLUSHALL still covers all groups, because a client that does not know all masters must not flush only a part.
/// FLUSHALL and SWAPDB lock all groups, or a key that is being renamed could survive.
extension Clients {
    /// Returns nil if the command must be retried later.
    public mutating func executeOnAllGroups(
        _ index: Int, _ command: EveryGroupCommand, _ request: NodeRequest, _ spec: CommandSpec,
        _ router: inout Router, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if case .feed = command {
            return reply(index, "ERR Only nodes send \(request.word(0).uppercased())", &context)
        }
        if case .swapDatabases = command, sessions[index].isInClusterMode {
            return reply(index, Redirects.noSwap, &context)
        }
        if let reason = context.cluster.muteReason {
            return refuse(command, index, "CLUSTERDOWN \(reason)", &context)
        }
        if let reason = takeRefusal(index) { return refuse(command, index, reason, &context) }
        guard router.hasDataGroups else { return retryLater(index, context) }
        if let script = router.busyScript(refusing: spec, replicas, context) {
            return refuse(command, index, "\(script.busyError)", &context)
        }
        // WATCH is sent in parts, and has its own limits.
        if case .watch = command { return watch(index, request, spec, &router, replicas, &context) }
        let bytes = request.arguments.reduce(0) { $0 + $1.count }
        let most =
            spec.script == nil
            ? EngineLimits.inlineCommandBytesMax : EngineLimits.loadedCodeBytesMax
        guard bytes + 8 * request.count <= most else {
            return refuse(
                command, index, "ERR the command is too large to be asked of every group", &context)
        }
        return start(index, command, request, spec, &router, replicas, &context)
    }

    private mutating func start(
        _ index: Int, _ command: EveryGroupCommand, _ request: NodeRequest, _ spec: CommandSpec,
        _ router: inout Router, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        func gather(
            _ merge: Gather.Merge, _ arguments: [[UInt8]]? = nil, flags: LoggedCommand.Flags = [],
            isWrite: Bool = false
        ) {
            beginGather(
                index, spec, merge: merge, request: arguments ?? request.arguments, flags: flags,
                isWrite: isWrite, &router, replicas, context)
        }
        var showsNoKeys: Bool {
            sessions[index].isInClusterMode
                && ClusterTopology(replicas, context).master.groups.isEmpty
        }
        switch command {
        case .size where showsNoKeys: return reply(index, &context) { $0.integer(0) }
        case .keys where showsNoKeys: return reply(index, &context) { $0.emptyArray() }
        case .randomKey where showsNoKeys: return reply(index, &context) { $0.null() }
        case .flush
        where request.count > 2
            || request.count == 2 && !["sync", "async"].contains(request.word(1)):
            return reply(index, "ERR syntax error", &context)
        case .size:
            let borders = sessions[index].listedSlots(replicas, context)?.flatMap {
                [$0.first.raw, $0.last.raw]
            }
            gather(.sum, borders.map { Feed.request(.count, keys: $0.map { Array("\($0)".utf8) }) })
        case .keys: gather(.concatenate)
        case .flush, .swapDatabases:
            // If only one parent of a merge executed it, the child could not make up for the other.
            let isMerging = context.map?.groups.contains { $0.partner != nil } == true
            // Group by group, a key that is being renamed could survive, and readers would see half of the change.
            let isAtomic =
                router.onlyDataGroup == nil && sessions[index].pipelineOrder(context) == .strict
            if isMerging || isAtomic {
                return coordinateOnAllGroups(index, request, spec, &router, &context)
            }
            gather(.first, isWrite: true)
        case .randomKey: gather(.pick, [Array("DBSIZE".utf8)])
        case .scripts(.change):
            gather(.first, flags: spec.script != nil ? .scripted : [], isWrite: true)
        case .scripts(.exists): gather(.maximum)
        case .scripts(.kill), .scripts(.show): gather(.firstSuccess)
        case .scripts(.list):
            let group =
                router.busyGroup(replicas, context)
                ?? sessions[index].groupsAsked(router, replicas, context)[0]
            beginSingle(
                index, UInt16(spec.id), group: group, request: request.arguments, &router, context)
        case .range:
            let packed = PackedRequest(request.arguments)
            let range: NameRange
            do throws(NameRange.Refusal) { range = try NameRange(packed.request) } catch {
                return reply(index, &context) { $0.error(error.text) }
            }
            sessions[index].pipeline.startedAt = context.now.boot
            _ = askForNames(index, NameListing(range), tableID: UInt16(spec.id), &router, context)
        case .scan where sessions[index].isInClusterMode && request.word(0) == "scan":
            return scanOwnSlots(index, request, spec, &router, replicas, &context)
        case .scan:
            beginSingle(
                index, UInt16(spec.id), group: groupOfCursor(request, spec, router, context),
                request: request.arguments, &router, context)
        case .watch, .feed: invariantFailed("\(spec.name) is started elsewhere")
        case .replicas: return waitForReplicas(index, request, spec, &router, &context)
        }
        return .started
    }

    /// Starts a write to all keys as a cross-group transaction. Returns nil if it must be retried later.
    private mutating func coordinateOnAllGroups(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if router.hasUncertainWrites(sessions[index].id) { return retryLater(index, context) }
        let item = sessions[index].nextItem(UInt16(spec.id), now: context.now)
        let flags = sessions[index].flags
        let database = sessions[index].database
        let packed = PackedRequest(request.arguments)
        sessions[index].pipeline.begin(.writes, .undetermined)
        dispatcher.coordinate(
            packed.request, .command, item, of: &sessions[index], flags: flags, database: database,
            &router, &context)
        return .started
    }

    private mutating func refuse(
        _ command: EveryGroupCommand, _ index: Int, _ error: String, _ context: inout NodeContext
    )
        -> NodeCommandStep?
    {
        if case .watch = command { sessions[index].watched.isBroken = true }
        return reply(index, error, &context)
    }

    /// The group that handles a SCAN cursor. SCAN visits the slots, and so the groups, in order. Any group can reject
    /// an invalid cursor.
    func groupOfCursor(
        _ request: NodeRequest, _ spec: CommandSpec, _ router: borrowing Router,
        _ context: borrowing NodeContext
    ) -> GroupID {
        let cursor = request.arguments[1]
        return router.onlyDataGroup ?? context.cluster.group(of: spec.slot(ofCursor: cursor.span))
    }

    /// SCAN for a cluster client, which scans every master: visits this master's slots and those
    /// it had when the scan began. A cursor inside a part continues there, even if its master has changed.
    mutating func scanOwnSlots(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        var arguments = request.arguments
        var group = groupOfCursor(request, spec, router, context)
        let cursor = arguments[1]
        let topology = ClusterTopology(replicas, context)
        var part = topology.parts.first { $0.slots.contains(spec.slot(ofCursor: cursor.span)) }
        if let raw = CommandTable.scanCursor(cursor.span),
            let at = topology.parts.firstIndex(where: {
                ScanCursor(slot: Int($0.slots.first.raw)).raw == raw
            })
        {
            // The cursor is at the beginning of a part, which may be another master's.
            guard let next = clusterScans.nextPart(from: at, in: topology, context) else {
                return reply(index, &context) {
                    $0.array(2)
                    $0.bulk("0")
                    $0.emptyArray()
                }
            }
            (part, group) = (next, next.group)
            arguments[1] = Array("\(ScanCursor(slot: Int(next.slots.first.raw)).raw)".utf8)
        }
        beginSingle(
            index, UInt16(spec.id), group: group, request: arguments,
            listing: Redirects.usesReplicas(context) ? part?.slots : nil, &router, context)
        return .started
    }

    // MARK: Gathering

    /// Starts a scatter-gather command on the groups that the client addresses.
    mutating func beginGather(
        _ index: Int, _ spec: CommandSpec, merge: Gather.Merge, request: [[UInt8]],
        flags: LoggedCommand.Flags = [], isWrite: Bool, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        // A cluster client may not know all masters yet, so each master applies idempotent writes to all groups.
        // Masters that share a group repeat each other's changes of libraries, so those are made idempotent.
        let isShared = isWrite && sessions[index].isInClusterMode && Redirects.usesReplicas(context)
        let groups =
            isShared || sessions[index].isInClusterMode && Self.isRepeatable(spec, request)
            ? router.dataGroups
            : sessions[index].groupsAsked(router, replicas, context)
        sessions[index].pipeline.startedAt = context.now.boot
        var gather = Gather(merge: merge, tableID: UInt16(spec.id), groups: groups)
        if isShared, spec.name.description == "function|delete" {
            gather.sharedDeletion = request[2]
        }
        ask(
            index, groups, isShared ? Self.shared(spec, request) : request, flags, isWrite: isWrite,
            gather, &router, context)
    }

    /// The form of FUNCTION LOAD or RESTORE that succeeds although another master has executed it.
    private static func shared(_ spec: CommandSpec, _ request: [[UInt8]]) -> [[UInt8]] {
        guard !isRepeatable(spec, request) else { return request }
        let option = Array(Functions.sharedOption.description.utf8)
        return switch (spec.name.description, request.count) {
        case ("function|load", 3): request[..<2] + [option, request[2]]
        case ("function|restore", 3...4): request[..<3] + [option]
        default: request
        }
    }

    /// Whether a write to all groups is idempotent.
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

    /// Sends `request` to each of `groups`, and makes the session collect their replies in `gather`.
    mutating func ask(
        _ index: Int, _ groups: [GroupID], _ request: [[UInt8]], _ flags: LoggedCommand.Flags = [],
        isWrite: Bool, _ gather: Gather, _ router: inout Router, _ context: borrowing NodeContext
    ) {
        var gather = gather
        gather.question = Gather.Question(
            request: request, flags: flags, isWrite: isWrite, map: context.map)
        sessions[index].pipeline.begin(gather)
        if flags.contains(.scripted),
            request.reduce(0, { $0 + $1.count + 8 }) > EngineLimits.inlineCommandBytesMax
        {
            let command = LargeCommand.encode(request)
            for group in groups {
                sendInFragments(
                    index, command, .command, flags, tableID: CommandStatistics.none, group: group,
                    &router, context)
            }
            return
        }
        for group in groups {
            enqueue(
                index, group, request, command: CommandStatistics.none, flags: flags,
                isWrite: isWrite, &router, context)
        }
    }

    /// Asks every group for the next names of a listing. Returns false if it is complete.
    mutating func askForNames(
        _ index: Int, _ listing: NameListing, tableID: UInt16, _ router: inout Router,
        _ context: borrowing NodeContext
    ) -> Bool {
        let groups = router.dataGroups
        let request = listing.request(groups: groups.count, atMost: context.limits.namesAtOnce)
        guard let request else { return false }
        ask(
            index, groups, request, isWrite: false,
            Gather(merge: .names, tableID: tableID, groups: groups, listing: listing), &router,
            context)
        return true
    }

    /// Asks a slot's group for more keys. Returns false if the listing is complete.
    mutating func askForKeys(
        _ index: Int, _ listing: SlotListing, of group: GroupID, tableID: UInt16,
        _ router: inout Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard let request = listing.request else { return false }
        ask(
            index, [group], request, isWrite: false,
            Gather(merge: .slot, tableID: tableID, groups: [group], slotListing: listing), &router,
            context)
        return true
    }

    /// Queues a command that the engine itself composed, for one group.
    mutating func enqueue(
        _ index: Int, _ group: GroupID, _ arguments: [[UInt8]], _ kind: CommandKind = .command,
        command: UInt16, flags: LoggedCommand.Flags = [], isWrite: Bool, _ router: inout Router,
        _ context: borrowing NodeContext
    ) {
        let packed = PackedRequest(arguments)
        // It is the session's only command in flight, or a part of it.
        let ticket = sessions[index].pipeline.order.next
        let number = router.routes[group].append(
            packed.request, to: isWrite ? .writes : .reads, kind,
            flags: sessions[index].flags.union(flags), database: sessions[index].database,
            slotsEnd: router.slotsEnd(for: kind, in: group, context), session: sessions[index].id,
            ticket: ticket, command: command, now: context.now.boot)
        if sessions[index].pipeline.gather == nil {
            sessions[index].pipeline.inProgress.queued(number, for: group)
        }
    }

    /// Queues a read that the engine itself routes to one group, such as SCAN.
    ///
    /// - Parameter slots: the only ones whose keys it may list; nil for all.
    mutating func beginSingle(
        _ index: Int, _ command: UInt16, group: GroupID, request: [[UInt8]],
        listing slots: SlotRange? = nil, _ router: inout Router,
        _ context: borrowing NodeContext
    ) {
        sessions[index].pipeline.begin(.reads, group)
        sessions[index].pipeline.listingFilter = ListingFilter(
            for: sessions[index].login.scriptUser, slots: slots.map { [$0] }, commands: [command],
            isTransaction: false)
        enqueue(index, group, request, command: command, isWrite: false, &router, context)
    }

    /// Replies to a gathered command once all parts have arrived, or starts its next step.
    mutating func finishGather(
        _ index: Int, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: inout NodeContext
    ) {
        guard mayFinishGather(index, &router, context),
            var gather = sessions[index].pipeline.takeGathered()
        else {
            return
        }
        if gather.isStale { return askAgain(index, gather, &router, replicas, &context) }
        if gather.list() {
            if let listing = gather.listing,
                askForNames(index, listing, tableID: gather.tableID, &router, context)
            {
                return
            }
            if let listing = gather.slotListing,
                askForKeys(
                    index, listing, of: context.cluster.group(of: listing.slot),
                    tableID: gather.tableID, &router, context)
            {
                return
            }
        }
        if gather.count(), let wait = gather.replicaWait, pause(index, wait, &router, &context) {
            return
        }
        if let name = gather.sharedDeletion {
            var hasExisted = false
            for group in replicas.ids.data where replicas.hasKeys(of: group) {
                if replicas[group].state.context.scripts.hasDeleted(library: name) {
                    hasExisted = true
                }
            }
            gather.acceptMissingLibrary(hasExisted: hasExisted)
        }
        let merged = gather.merged()
        if gather.merge == .pick, merged.first != UInt8(ascii: "-") {
            pickKey(index, gather, &router, &context)
            return
        }
        if gather.merge == .firstFound, gather.isNothing, askForKey(index, gather, &router, context)
        {
            return
        }
        let isWatched = gather.merge == .watch && keepWatched(index, gather)
        if isWatched, continueWatch(index, tableID: gather.tableID, &router, context) { return }
        let filter =
            gather.merge == .concatenate
            ? ListingFilter(
                for: sessions[index].login.scriptUser,
                slots: sessions[index].listedSlots(replicas, context), commands: [gather.tableID],
                isTransaction: false) : nil
        let kind = dispatcher.writeReply(to: &sessions[index], &context) { reply in
            if isWatched {
                reply.ok()
            } else if let filtered = filter?.apply(to: merged.span) {
                reply.raw(filtered.readable)
            } else {
                reply.raw(merged.span)
            }
        }
        countGathered(index, gather, kind, &context)
        sessions.markFlushing(index)
    }

    private mutating func countGathered(
        _ index: Int, _ gather: Gather, _ kind: ReplyKind, _ context: inout NodeContext
    ) {
        let since = sessions[index].pipeline.startedAt.take() ?? context.now.boot
        context.diagnostics.commands.replied(
            gather.tableID, kind, since: since, now: context.now.boot)
        guard let question = gather.question, gather.tableID != CommandStatistics.none else {
            return
        }
        let bytes = gather.parts.reduce(0) { $0 + $1.count }
        offerToCommandLog(
            index, question.request, Int(gather.tableID), since: since, replyBytes: bytes,
            isLogged: question.isWrite, &context)
    }

    /// RANDOMKEY, second step: asks one group, chosen with a probability proportional to its number
    /// of keys. If all of its keys have expired, asks the other groups that have keys, one by one,
    /// each once.
    private mutating func pickKey(
        _ index: Int, _ gather: Gather, _ router: inout Router, _ context: inout NodeContext
    ) {
        let total = gather.total
        guard total > 0, let group = gather.group(holding: context.random.below(total)) else {
            let kind = dispatcher.writeReply(to: &sessions[index], &context) { $0.null() }
            countGathered(index, gather, kind, &context)
            sessions.markFlushing(index)
            return
        }
        let isAsked = askForKey(index, Gather(findingIn: gather, first: group), &router, context)
        invariant(isAsked, "keys in no group")
    }

    /// Asks the next group for a key. False when all were asked.
    private mutating func askForKey(
        _ index: Int, _ gather: Gather, _ router: inout Router, _ context: borrowing NodeContext
    ) -> Bool {
        var gather = gather
        guard let candidate = gather.nextCandidate() else { return false }
        let group = router.routes.contains(candidate) ? candidate : router.anyDataGroup
        sessions[index].pipeline.begin(gather)
        enqueue(
            index, group, [Array("RANDOMKEY".utf8)], command: CommandStatistics.none,
            isWrite: false, &router, context)
        return true
    }

    /// Lists the keys of a slot, or counts them if `most` is nil.
    public mutating func listKeys(
        _ index: Int, in place: HashSlot, atMost most: Int?, _ router: inout Router,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let listing = SlotListing(place, most: most, for: sessions[index].login.scriptUser)
        sessions[index].pipeline.startedAt = context.now.boot
        let isAsked = askForKeys(
            index, listing, of: context.cluster.group(of: place),
            tableID: sessions[index].info.lastCommand.map { UInt16($0) } ?? CommandStatistics.none,
            &router, context)
        return isAsked ? .started : reply(index, &context) { $0.raw(listing.reply.span) }
    }
}
