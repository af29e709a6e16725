internal import Access
internal import Bytes
internal import Commands
internal import Configuration
public import NodeCore
public import Routing

/// Ends the streams that a user may no longer have.
///
/// There are two kinds of stream. SKEIN.CHANGES and SKEIN.SNAPSHOT stay in their client's input while they wait, and pass the
/// permission check again whenever they are woken. All others outlive their command, and `streamCommands` must list them.
extension Clients {
    /// Applies the current users to all connections.
    public mutating func usersChanged(_ router: inout Router, _ context: inout NodeContext) {
        dispatcher.gate.userChanges += 1
        let targets = dispatcher.feeds.tracker.redirectTargets
        for index in sessions.openIndices
        where !sessions[index].isClosing && sessions[index].login.user !== Self.joinUser {
            let former = sessions[index].login.user
            guard renewLogin(index, context) else {
                revoke(index, context)
                continue
            }
            guard sessions[index].login.needsCheck else { continue }
            let user = sessions[index].login.user.flatMap { $0.rules.isEnabled ? $0 : nil }
            guard let user else {
                if hasStream(index, targets) {
                    revoke(index, context)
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
                revoke(index, context)
            } else if sessions[index].pipeline.isBlocked,
                user.denial(of: sessions[index].login.blockedIn) != nil
            {
                denyBlockedCommand(index, &router, &context)
            }
        }
        context.hasMoreWork = true
    }

    /// Enforces `acl-max-staleness`. Call this in every turn.
    mutating func expireUsers(_ context: inout NodeContext) {
        let seconds = context.configuration.access.stalenessSeconds
        let isStale = seconds > 0 && !context.hasConfirmedUsers(within: .seconds(Int64(seconds)))
        guard exchange(&dispatcher.gate.isStale, with: isStale) != isStale, isStale else { return }
        context.log(
            .warning,
            "users-stale reason=\"no majority within acl-max-staleness\" effect=\"clients are refused\""
        )
        // A blocked command is not merely failed, because only its group's leader could confirm its end.
        let targets = dispatcher.feeds.tracker.redirectTargets
        for index in sessions.openIndices
        where hasStream(index, targets) || sessions[index].pipeline.isBlocked {
            revoke(index, context)
        }
        wakeBlocked()
        context.hasMoreWork = true
    }

    /// When `expireUsers` is due, unless a majority confirms the users first.
    func usersDeadline(_ context: borrowing NodeContext) -> Instant {
        let seconds = context.configuration.access.stalenessSeconds
        let deadline = context.access.confirmedAt + .seconds(Int64(seconds))
        return seconds > 0 && deadline > context.now.boot ? deadline : .distantFuture
    }

    /// Gives the connection the current version of its user. Returns false if it must be closed.
    private mutating func renewLogin(_ index: Int, _ context: borrowing NodeContext) -> Bool {
        let (login, anonymous) = (sessions[index].login, context.access.users.anonymous)
        guard let name = login.user?.name else {
            dispatcher.setUser(anonymous, .openDoor, of: &sessions[index], now: context.now.boot)
            return true
        }
        guard let user = context.access.users[name],
            !login.isStrict || Self.stillAccepts(user, login.proof)
        else { return false }
        switch login.proof {
        case .openDoor where anonymous == nil, .nothing(isProvisional: true) where anonymous == nil:
            if sessions[index].pipeline.isBlocked { return false }
            sessions[index].endTransaction()
            dispatcher.setUser(nil, .openDoor, of: &sessions[index], now: context.now.boot)
        default: sessions[index].login.set(user)
        }
        return true
    }

    private static func stillAccepts(_ user: User, _ proof: Login.Proof) -> Bool {
        switch proof {
        case .nothing, .openDoor: user.accepts(digest: [])
        case .password(let digest): user.accepts(digest: digest)
        case .host: user.rules.isEnabled
        }
    }

    private func hasStream(_ index: Int, _ redirectTargets: Set<SessionID>) -> Bool {
        redirectTargets.contains(sessions[index].id) || !streamCommands(index).isEmpty
    }

    /// The commands that would open the connection's streams again.
    private func streamCommands(_ index: Int) -> [[Word]] {
        func command(_ words: String...) -> [Word] { words.map { Array($0.utf8) } }
        let session = sessions[index].id
        var commands = dispatcher.feeds.exports.filter { $0.session == session }.map(\.command)
        if dispatcher.monitors.clients.contains(session) { commands.append(command("monitor")) }
        if sessions[index].tracking != nil { commands.append(command("client", "tracking", "on")) }
        for (kind, name) in [
            (TopicKind.channel, "subscribe"), (.pattern, "psubscribe"),
            (.shardChannel, "ssubscribe"),
        ] {
            for place in sessions[index].subscriptions?.sorted(kind) ?? [] {
                commands.append(command(name) + [dispatcher.bus.pubsub[kind].topics[place].name])
            }
        }
        return commands
    }

    private mutating func denyBlockedCommand(
        _ index: Int, _ router: inout Router, _ context: inout NodeContext
    ) {
        endBlockingCommand(of: index, .denied, &router, &context)
        _ = unblockReplicaWait(index, .denied, &router, context)
    }

    /// Closes a connection after the replies that it has. A client that is changing the users gets that reply first.
    private mutating func revoke(_ index: Int, _ context: borrowing NodeContext) {
        guard !sessions[index].isClosing else { return }
        dispatcher.gate.audit.record(
            "revoked", result: "closed", user: sessions[index].login.name,
            of: sessions[index].audited, context)
        let powerless = sessions[index].login.user?.withoutPermissions
        sessions[index].login.set(powerless)
        sessions[index].pipeline.closesAfterCommand = sessions[index].pipeline.changesSettings
        guard !sessions[index].pipeline.changesSettings else { return }
        sessions[index].isClosing = true
        sessions.markFlushing(index)
    }
}
