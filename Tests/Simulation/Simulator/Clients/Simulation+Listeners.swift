internal import Bytes
internal import RESP

/// Clients that subscribe to the channels of `MessageWorkload`, one at a time.
extension Simulation {
    static let listenersMax = 4
    private static let listeningTime: ClosedRange<Interval> =
        .milliseconds(20) ... .milliseconds(900)

    var messages: MessageWorkload? { workloads.lazy.compactMap { $0 as? MessageWorkload }.first }

    /// Subscribes, or ends the subscription.
    func listen(client number: Int) {
        guard let messages else { invariantFailed("a listener without messages") }
        let command: ClientCommand
        if let subscription = clients[number].subscription {
            messages.leaves(subscription, now: now)
            command = ClientCommand("UNSUBSCRIBE")
        } else {
            let (subscription, channel) = messages.subscribes(
                number, now: now, random: &clients[number].random)
            clients[number].subscription = subscription
            command = ClientCommand("SUBSCRIBE", channel)
        }
        trace.record(.client, at: now, who: number, text: command.summary)
        network.send(command.encoded, over: clients[number].connection, towards: 1, now: now)
    }

    func heard(_ bytes: [UInt8], client number: Int) {
        trace.mix(bytes: bytes.span)
        clients[number].parser.append(bytes)
        do {
            while let reply = try clients[number].parser.next() {
                trace.record(.reply, at: now, who: number, text: reply.summary)
                guard let subscription = clients[number].subscription else {
                    fail("protocol", "client \(number) got \(reply.summary) without a subscription")
                    return
                }
                // A node that is no member any more: the client looks for another one.
                if case .error(let text) = reply, text.hasPrefix("CLUSTERDOWN") {
                    return hangUp(client: number)
                }
                messages?.heard(reply, subscription, now: now)
                guard case .array(let items) = reply, let kind = items.first else { continue }
                let isEnd = kind == .bulk(Array("unsubscribe".utf8))
                if isEnd { clients[number].subscription = nil }
                if isEnd || kind == .bulk(Array("subscribe".utf8)) {
                    wake(client: number, after: clients[number].random.interval(Self.listeningTime))
                }
            }
        } catch {
            fail("protocol", "client \(number): \(error)")
        }
    }

    func stopListening(client number: Int) {
        guard let subscription = clients[number].subscription.take() else { return }
        messages?.ended(subscription, now: now)
    }
}
