internal import Bytes
public import Commands
public import NodeCore
internal import RESP

/// SUBSCRIBE and its relatives.
///
/// A change takes effect on this node at once, and is confirmed when the other live nodes know of
/// it. Messages that arrive in between follow the confirmation.
extension Clients {
    public mutating func subscribe(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest, _ spec: CommandSpec,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        if let reason = context.cluster.muteReason {
            return reply(index, &context) { $0.error(text: "CLUSTERDOWN \(reason)") }
        }
        let subscriptions = sessions[index].subscriptions ?? ClientSubscriptions()
        sessions[index].subscriptions = subscriptions
        var confirmation = ReplyWriter(version: sessions[index].resp)
        var isNews = false
        for position in 1..<request.count {
            let name = request.arguments[position]
            if dispatcher.bus.pubsub.subscribe(
                sessions[index].id, subscriptions, to: name.span, kind)
            {
                dispatcher.bus.tell(name.span, kind)
                isNews = true
            }
            confirmation.push(3)
            confirmation.bulk(spec.name)
            confirmation.bulk(name.span)
            confirmation.integer(Int64(subscriptions.shownCount(kind)))
        }
        return confirm(index, confirmation.bytes.take(), isNews: isNews, spec, context)
    }

    /// Unsubscribes from the named topics or, without arguments, from all topics of the kind.
    public mutating func unsubscribe(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest, _ spec: CommandSpec,
        _ context: borrowing NodeContext
    ) -> NodeCommandStep? {
        // The client expects no message after the confirmation.
        dispatcher.bus.pushes.deliver(to: &sessions[index])
        let subscriptions = sessions[index].subscriptions
        var names = Array(request.arguments[1...])
        if names.isEmpty, let subscriptions {
            names = subscriptions.sorted(kind).map { dispatcher.bus.pubsub[kind].topics[$0].name }
        }
        var confirmation = ReplyWriter(version: sessions[index].resp)
        var isNews = false
        for name in names {
            if let subscriptions,
                dispatcher.bus.pubsub.unsubscribe(
                    sessions[index].id, subscriptions, from: name.span, kind)
            {
                dispatcher.bus.tell(name.span, kind)
                isNews = true
            }
            confirmation.push(3)
            confirmation.bulk(spec.name)
            confirmation.bulk(name.span)
            confirmation.integer(Int64(subscriptions?.shownCount(kind) ?? 0))
        }
        if names.isEmpty {
            confirmation.push(3)
            confirmation.bulk(spec.name)
            confirmation.null()
            confirmation.integer(Int64(subscriptions?.shownCount(kind) ?? 0))
        }
        return confirm(index, confirmation.bytes.take(), isNews: isNews, spec, context)
    }

    /// Ends all subscriptions of a client without telling it.
    mutating func unsubscribeAll(_ index: Int) {
        guard let subscriptions = sessions[index].subscriptions else { return }
        for kind in TopicKind.allCases {
            for place in subscriptions.sorted(kind) {
                let name = dispatcher.bus.pubsub[kind].topics[place].name
                _ = dispatcher.bus.pubsub.unsubscribe(
                    sessions[index].id, subscriptions, from: name.span, kind)
                dispatcher.bus.tell(name.span, kind)
            }
        }
        sessions[index].subscriptions = nil
    }

    // MARK: Confirmations

    /// Confirms immediately, or once the other nodes have acknowledged the change.
    private mutating func confirm(
        _ index: Int, _ confirmation: consuming ByteBuffer, isNews: Bool, _ spec: CommandSpec,
        _ context: borrowing NodeContext
    ) -> NodeCommandStep? {
        guard isNews, dispatcher.bus.hasLivePeers(context) else {
            sessions[index].confirm(confirmation)
            return .done(.success)
        }
        sessions[index].awaitConfirmation(confirmation)
        dispatcher.bus.pubsub.wait(sessions[index].id, for: UInt16(spec.id), now: context.now.boot)
        return .started
    }

    /// Confirms the subscription changes that the other nodes have acknowledged, or that have timed out.
    public mutating func confirmSubscriptions(_ context: inout NodeContext) {
        guard !dispatcher.bus.pubsub.unconfirmed.isEmpty else { return }
        let seen = dispatcher.bus.markSeenByAll(context)
        let limit = context.now.boot - EngineLimits.publishedTimeout
        while let change = dispatcher.bus.pubsub.takeConfirmed(upTo: seen, since: limit) {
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

    mutating func deliverPushes(_ context: inout NodeContext) {
        guard !dispatcher.bus.pushes.isEmpty else { return }
        var pushes = Pushes()
        swap(&pushes, &dispatcher.bus.pushes)
        for at in 0..<pushes.count {
            guard let index = pushes.deliver(at, &sessions) else { continue }
            if !sessions[index].lists.isPushed {
                sessions[index].lists.isPushed = true
                pushed.append(index)
            }
            // A single message to many subscribers can exceed `maxmemory-clients`.
            if sessions[index].output.count > EngineLimits.heldOutputBytesMax {
                boundPushed(index, &context)
                boundClientMemory(&context)
            }
        }
        pushes.removeAll()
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
}

/// PUBSUB: the subscriptions of the whole cluster.
extension Clients {
    public mutating func pubsub(
        _ index: Int, _ command: NodeCommand.PubSubCommand, _ request: NodeRequest,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        switch command {
        case .channels(let kind): return listChannels(index, kind, request, &context)
        case .subscriberCounts(let kind):
            let names = request.arguments[2...]
            let counts = names.map { name in
                dispatcher.bus.pubsub[kind].find(name.span).map {
                    dispatcher.bus.pubsub[kind].topics[$0].count
                } ?? 0
            }
            return reply(index, &context) { reply in
                reply.array(2 * names.count)
                for (name, count) in zip(names, counts) {
                    reply.bulk(name.span)
                    reply.integer(Int64(count))
                }
            }
        case .patternCount:
            let count = dispatcher.bus.pubsub[.pattern].count
            return reply(index, &context) { $0.integer(Int64(count)) }
        case .help: return reply(index, &context) { NodeReplies.help(Self.pubsubHelp, to: &$0) }
        }
    }

    private mutating func listChannels(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard request.count <= 3 else {
            let name = request.shown(1)
            return reply(index, &context) {
                $0.error(
                    text:
                        "ERR unknown subcommand or wrong number of arguments for '\(name)'. Try PUBSUB HELP."
                )
            }
        }
        let wanted = request.count == 3 ? request.arguments[2] : Array("*".utf8)
        let (pattern, isAll) = (Glob(wanted.span), Glob.matchesAll(wanted.span))
        var names: [[UInt8]] = []
        for topic in dispatcher.bus.pubsub[kind].topics where !topic.isIdle {
            let name = topic.name
            if isAll || pattern.matchesAlone(name.span) { names.append(name) }
        }
        return reply(index, &context) { reply in
            reply.array(names.count)
            for name in names { reply.bulk(name.span) }
        }
    }

    private static let pubsubHelp = [
        "PUBSUB <subcommand>:",
        "CHANNELS [<pattern>]",
        "    List the channels that have a subscriber on any node, optionally filtered by",
        "    a glob pattern.",
        "NUMPAT",
        "    Count the distinct PSUBSCRIBE patterns across the cluster.",
        "NUMSUB [<channel> ...]",
        "    Count each channel's SUBSCRIBE clients across the cluster.",
        "SHARDCHANNELS [<pattern>]",
        "    Like CHANNELS, for SSUBSCRIBE.",
        "SHARDNUMSUB [<channel> ...]",
        "    Like NUMSUB, for SSUBSCRIBE.",
        "HELP",
        "    Show this text.",
    ]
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
}
