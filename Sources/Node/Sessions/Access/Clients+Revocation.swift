internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import Cluster
internal import Commands
public import NodeCore
internal import PubSub
internal import Raft
internal import Replication
public import Routing

/// Ends the streams that a user may no longer have.
///
/// There are two kinds of stream. SKEIN.CHANGES, SKEIN.ETCD WAIT and SKEIN.SNAPSHOT stay in their client's input while they wait, and pass the
/// permission check again whenever they are woken. All others outlive their command, and `streamCommands` must list them.
///
/// A node that learns of changed users after a partition cancels all unsent commands, because the queues do not record their
/// users. Rejected: checking permissions at the leader, which would add the user to every forwarded command.
extension Clients {
    /// Applies the current users to all connections.
    ///
    /// - Parameter isDefaultAdopted: the default user comes from a standby's primary, so its password may be older than the
    ///   connections that have none.
    public mutating func usersChanged(
        isDefaultAdopted: Bool, _ router: inout Router, _ context: inout NodeContext
    ) {
        dispatcher.gate.userChanges += 1
        let version = context.map?.settings.version ?? 0
        let previous = exchange(&dispatcher.gate.settingsVersion, with: version) ?? version
        let targets = dispatcher.consumers.tracker.redirectTargets
        for index in sessions.openIndices
        where !sessions[index].isClosing && !sessions[index].login.isBuiltIn {
            let former = sessions[index].login.user
            let isBusy = sessions[index].pipeline.isBlocked || sessions[index].awaitsWrites
            guard
                dispatcher.gate.renew(
                    &sessions[index].login, isBusy: isBusy, isRetroactive: isDefaultAdopted,
                    hasMissedChanges: version > previous + 1, context)
            else {
                revokeWait(index, .closing, &router, &context)
                revoke(index, mayDrain: !hasStream(index, targets), &context)
                continue
            }
            if former != nil, sessions[index].isUnauthenticated { sessions[index].endTransaction() }
            guard sessions[index].login.needsCheck else { continue }
            let user = sessions[index].login.user.flatMap { $0.rules.isEnabled ? $0 : nil }
            guard let user else {
                if hasStream(index, targets) {
                    revoke(index, &context)
                } else {
                    denyBlockedCommand(index, &router, &context)
                }
                continue
            }
            // The tracker knows only digests, so it cannot tell which cached keys are affected.
            let isTracking = sessions[index].tracking != nil || targets.contains(sessions[index].id)
            if isTracking && !user.mayReadAllKeys(of: former ?? user)
                || streamCommands(index).contains(where: { user.denial(of: $0) != nil })
            {
                revoke(index, &context)
            } else if sessions[index].pipeline.isBlocked,
                user.denial(of: sessions[index].pipeline.blockedIn) != nil
            {
                denyBlockedCommand(index, &router, &context)
            }
        }
        context.hasMoreWork = true
    }

    /// Enforces `acl-max-staleness`. Call this in every turn.
    mutating func expireUsers(_ context: inout NodeContext) {
        guard dispatcher.gate.expireUsers(&context) else { return }
        // A blocked command is not merely failed, because only its group's leader could confirm its end.
        let targets = dispatcher.consumers.tracker.redirectTargets
        for index in sessions.openIndices
        where hasStream(index, targets) || sessions[index].pipeline.isBlocked {
            revoke(index, &context)
        }
        wakeBlocked()
        context.hasMoreWork = true
    }

    private func hasStream(_ index: Int, _ redirectTargets: Set<SessionID>) -> Bool {
        redirectTargets.contains(sessions[index].id) || !streamCommands(index).isEmpty
    }

    /// The commands that would open the connection's streams again.
    private func streamCommands(_ index: Int) -> [[Word]] {
        func command(_ words: String...) -> [Word] { words.map { Array($0.utf8) } }
        let session = sessions[index].id
        var commands = dispatcher.consumers.exports.filter { $0.session == session }.map(\.command)
        if dispatcher.monitors.clients.contains(session) { commands.append(command("monitor")) }
        if sessions[index].tracking != nil { commands.append(command("client", "tracking", "on")) }
        guard let subscriptions = sessions[index].subscriptions else { return commands }
        for (kind, name) in [
            (TopicKind.channel, "subscribe"), (.pattern, "psubscribe"),
            (.shardChannel, "ssubscribe"),
        ] {
            commands += dispatcher.bus.pubsub.topics(of: subscriptions, kind).map {
                command(name) + [$0]
            }
        }
        return commands
    }

    private mutating func denyBlockedCommand(
        _ index: Int, _ router: inout Router, _ context: inout NodeContext
    ) {
        // A wait cannot be ended while it moves to another group, but a draining connection keeps trying.
        if sessions[index].pipeline.isBlocked, sessions[index].pipeline.moved > 0 {
            return revoke(index, mayDrain: true, &context)
        }
        revokeWait(index, .denied, &router, &context)
        _ = unblockReplicaWait(index, .denied, &router, context)
    }

    /// Ends the client's wait for elements, if any. The revocation may be old if this node was frozen or partitioned, so the
    /// client must not get what has arrived since. Only an element that has been popped for it already is delivered.
    mutating func revokeWait(
        _ index: Int, _ end: BlockedClients.End, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        endBlockingCommand(of: index, end, &router, &context)
        guard let (group, number) = sessions[index].pipeline.waiter,
            let client = router.routes[group].blocked[number]
        else { return }
        if Self.isRead(client.command) {
            router.routes[group].blocked.abandon(number)
            let item = client.item(queuedAt: context.now.boot)
            refuse(item, of: group, BlockedClients.End.deniedError, &context)
        } else {
            router.routes[group].blocked.revoke(number)
        }
    }

    /// Closes a connection after the replies that it has. A client that is changing the users gets that reply first.
    ///
    /// - Parameter mayDrain: whether it also gets the replies to its writes in flight. A stream would continue meanwhile.
    private mutating func revoke(_ index: Int, mayDrain: Bool = false, _ context: inout NodeContext)
    {
        guard !sessions[index].isClosing else { return }
        dispatcher.gate.revoke(sessions[index].audited, &sessions[index].login, context)
        sessions[index].pipeline.closesAfterCommand = sessions[index].pipeline.changesSettings
        guard !sessions[index].pipeline.changesSettings else { return }
        if mayDrain { drain(index, &context) } else { sessions.closeAfterFlush(index) }
    }
}
