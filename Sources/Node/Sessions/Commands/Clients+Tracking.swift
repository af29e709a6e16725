internal import Access
internal import AccessControl
internal import Bytes
internal import ChangeConsumers
internal import Commands
internal import NodeCore
internal import PubSub
internal import RESP
internal import Raft
internal import Routing

/// CLIENT TRACKING, and the tracker's view of transactions.
extension Clients {
    /// CLIENT TRACKING.
    mutating func setTracking(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let options: TrackingOptions
        do { options = try TrackingOptions(request, over: sessions[index].tracking?.options) } catch
        { return reply(index, error.text, &context) }
        let target =
            options.redirect == 0
            ? nil : sessions.openIndices.first { sessions[$0].info.id == options.redirect }
        // Invalidations could fill the output buffer of another user's connection.
        guard
            options.redirect == 0
                || target.map({ sessions[$0].login.user?.name }) == sessions[index].login.name
        else {
            return reply(index, TrackingOptions.noTarget.text, &context)
        }
        switch request.word(2) {
        case "off": dispatcher.consumers.tracker.end(&sessions[index].tracking)
        case "on":
            // The beginning of the changes counts as a gap. It is worth a short wait to spare the client that.
            if !dispatcher.consumers.prepare(now: context.now.boot),
                mayWait(index, upTo: context.liveness.scaled(.milliseconds(200)), context)
            {
                return retryLater(index, context)
            }
            let (session, clientID) = (sessions[index].id, sessions[index].info.id)
            let current = sessions[index].tracking
            let receiver = target.map { sessions[$0].id }
            sessions[index].tracking = dispatcher.consumers.tracker.begin(
                session, clientID: clientID, over: current, options, target: receiver, context)
        default: return reply(index, "ERR syntax error", &context)
        }
        return reply(index, nil, &context)
    }

    /// Shows the tracker a flush or the commands of a transaction that has begun, and ends the effect of CLIENT CACHING.
    mutating func track(_ index: Int, _ command: Command, _ step: NodeCommandStep) {
        if case .started = step, sessions[index].transaction == nil,
            let transaction = command.transaction
        {
            let client = sessions[index].tracking
            let ticket = sessions[index].pipeline.nextTicket
            transaction.forEachRequest { request, spec in
                // CLIENT commands run only after the commands on keys, but this one applies to the reads behind it.
                if case .node(.client(.caching)) = spec.scope {
                    _ = TrackingClient.except(client, request[2].text.asciiLowercased())
                }
                dispatcher.consumers.tracker.note(request, spec, of: client, nextTicket: ticket)
            }
        }
        if case .started = step, case .everyGroup(.flush) = command.spec.scope {
            dispatcher.consumers.tracker.noteFlush()
        }
        if case .node(.client) = command.spec.scope { return }
        if sessions[index].transaction == nil { sessions[index].tracking?.isExcepted = false }
    }

    /// Call when a transaction's node-local commands have run, and its reply is written.
    ///
    /// If it has turned tracking on, the reads behind that were executed before, and their keys may have changed unnoticed.
    mutating func finishTracking(_ index: Int, _ transaction: TransactionQueue) {
        guard let client = sessions[index].tracking else { return }
        client.isExcepted = false
        let ticket = sessions[index].pipeline.nextTicket
        var isBehind = false
        transaction.forEachRequest { request, spec in
            if case .node(.client(.tracking)) = spec.scope { isBehind = true }
            guard isBehind else { return }
            dispatcher.consumers.tracker.invalidateKeys(
                of: request, spec, for: client, nextTicket: ticket)
        }
    }

    /// For INFO.
    public var trackingCounts: (clients: Int, keys: Int, readers: Int, prefixes: Int) {
        dispatcher.consumers.tracker.counts
    }
}

extension Dispatcher {
    /// Passes the turn's changes to their consumers, and wakes the watchers concerned.
    mutating func passChanges(
        _ sessions: inout SessionTable, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) {
        let woken = consumers.endTurn(&bus.pushes, &router, replicas, context) { session in
            sessions.index(of: session).map { sessions[$0].tracked }
        }
        for index in woken.compactMap({ sessions.index(of: $0) }).sorted() {
            sessions.markReady(index)
        }
    }
}

extension Session {
    var tracked: TrackedConnection {
        TrackedConnection(
            user: login.user, version: resp, isSubscriber: subscriptions != nil,
            inFlight: (pipeline.order.next, pipeline.inFlight))
    }
}
