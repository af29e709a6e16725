internal import Bytes
internal import Cluster
internal import ClusterMode
public import Commands
public import NodeCore
internal import PubSub
internal import RESP
internal import Raft
internal import Settings

/// SUBSCRIBE and its relatives, and the delivery of pushes. Messages that arrive while a subscription waits for its
/// confirmation follow that confirmation.
extension Clients {
    /// Executes SUBSCRIBE, UNSUBSCRIBE or a relative. It confirms at once, or when the other nodes have acknowledged the change.
    public mutating func changeSubscriptions(
        _ index: Int, _ kind: TopicKind, subscribes: Bool, _ request: NodeRequest,
        _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if subscribes, let reason = context.cluster.muteReason {
            return reply(index, "CLUSTERDOWN \(reason)", &context)
        }
        let session = sessions[index].id
        // The client expects no message after the confirmation.
        if !subscribes {
            dispatcher.bus.pushes.deliver(to: session) { sessions[index].take(push: $0) }
        }
        let subscriptions = sessions[index].subscriptions ?? ClientSubscriptions(of: session)
        sessions[index].subscriptions = subscriptions
        var confirmation = ReplyWriter(version: sessions[index].resp)
        if dispatcher.bus.changeSubscriptions(
            subscriptions, request, spec, kind, subscribes: subscribes, confirmation: &confirmation,
            context)
        {
            sessions[index].awaitConfirmation(confirmation.bytes.take())
            return .started
        }
        sessions[index].confirm(confirmation.bytes)
        return .done(.success)
    }

    /// Ends all subscriptions of a client without telling it.
    mutating func unsubscribeAll(_ index: Int) {
        if let subscriptions = sessions[index].subscriptions.take() {
            dispatcher.bus.unsubscribeAll(subscriptions)
        }
    }

    /// Confirms the subscription changes that the other nodes have acknowledged, or that have timed out.
    public mutating func confirmSubscriptions(_ context: inout NodeContext) {
        while let change = dispatcher.bus.takeConfirmed(context) {
            guard let index = sessions.index(of: change.client), !sessions[index].isClosing else {
                continue
            }
            sessions[index].confirmed()
            context.diagnostics.commands.replied(
                change.command, .success, since: change.since, now: context.now.boot)
            sessions.markFlushing(index)
            sessions.markReady(index)
        }
    }

    /// Publishes `+switch-master` to local subscribers if the master has changed, as a Sentinel does after a failover.
    public mutating func announceMaster(
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        // Without a leader each node names itself, which is not worth a reconnection.
        guard context.whyNoMember == nil, let group = context.map?.groups.first,
            let leader = replicas.leader(of: GroupID(group.id), context), context.reaches(leader)
        else { return }
        // All subscribers get the same message.
        let secure =
            context.configuration.tls.port != 0
            && sessions.openIndices.contains {
                sessions[$0].subscriptions != nil && sessions[$0].info.isSecure
            }
        guard let view = SentinelView(secure: secure, replicas, context), view.hasMaster else {
            return
        }
        guard let text = exchange(&announcedView, with: view).flatMap(view.switchOfMaster) else {
            return
        }
        let channel = Array("+switch-master".utf8)
        dispatcher.bus.deliverLocally(text.span, to: channel.span)
    }

    /// Short pushes are counted against the limits in batches of this size per subscriber.
    private static let uncountedPushBytes = 2048

    mutating func deliverPushes(_ context: inout NodeContext) {
        guard !dispatcher.bus.pushes.isEmpty else { return }
        var pushes = Pushes()
        swap(&pushes, &dispatcher.bus.pushes)
        pushes.deliverAll { session, push in
            guard let index = sessions.index(of: session), !sessions[index].isClosing else {
                return
            }
            // A client trusts its cache for as long as it is connected.
            if sessions[index].lists.isDraining, sessions[index].tracking == nil { return }
            sessions[index].take(push: push)
            if !sessions[index].lists.isPushed {
                sessions[index].lists.isPushed = true
                pushed.append(index)
            }
            // A single message to many subscribers can exceed `maxmemory-clients`.
            if push.count > Self.uncountedPushBytes
                || sessions[index].unsentBytes - sessions[index].flow.countedBytes
                    > Self.uncountedPushBytes
            {
                boundPushed(index, &context)
                boundClientMemory(&context)
            }
        }
        swap(&pushes, &dispatcher.bus.pushes)
        for at in pushed.indices {
            sessions[pushed[at]].lists.isPushed = false
            boundPushed(pushed[at], &context)
        }
        pushed.removeAll(keepingCapacity: true)
    }

    private mutating func boundPushed(_ index: Int, _ context: inout NodeContext) {
        guard !sessions[index].isClosing else { return }
        sessions.markFlushing(index)
        context.clientMemory.account(&sessions[index])
        boundOutput(index, &context)
    }

    /// PUBLISH within a transaction, where it cannot wait.
    public mutating func publishQueued(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let (channel, text) = (request.arguments[1], request.arguments[2])
        let count = dispatcher.bus.announce(text.span, to: channel.span, kind, &context)
        return reply(index, &context) { $0.integer(Int64(count)) }
    }
}

extension Session {
    /// Writes a confirmation. CLIENT REPLY does not suppress it, as in Redis.
    mutating func confirm(_ confirmation: borrowing ByteBuffer) {
        output.append(confirmation.readable)
        if subscriptions?.isEmpty ?? false { subscriptions = nil }
        commandFinished()
    }

    /// Writes the confirmation that `awaitConfirmation` deferred.
    mutating func confirmed() {
        guard let subscriptions else { invariantFailed("a confirmation that nobody waits for") }
        endAwaitedConfirmation()
        confirm(subscriptions.confirmation.take())
    }

    /// Appends a push that is encoded in RESP2. For RESP3, only a message's first byte changes.
    mutating func take(push: Span<UInt8>) {
        invariant(leaseMark == nil, "a push behind replies that may be taken back")
        if pipeline.wait == .subscription, let subscriptions {
            subscriptions.confirmation.append(push: push, resp)
        } else {
            output.append(push: push, resp)
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func append(push: Span<UInt8>, _ version: RESPVersion) {
        let start = count
        append(push)
        guard version == .three, push[0] == UInt8(ascii: "*") else { return }
        var written = mutableReadable
        written[start] = UInt8(ascii: ">")
    }
}
