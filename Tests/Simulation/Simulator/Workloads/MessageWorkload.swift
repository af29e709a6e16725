public import Bytes
internal import RESP

/// PUBLISH of numbered messages, some of them in scripts, and what subscribers get of them.
///
/// Whatever happens, a subscriber gets no message twice, and those of one publisher in order. While
/// the cluster is calm it also gets every message that was published after its SUBSCRIBE was
/// answered, and PUBLISH returns how many subscribers there are.
public final class MessageWorkload: Workload {
    public let name = "messages"

    private struct Publication {
        let channel: Int
        let session: Int
        let sent: Moment
        let isScripted: Bool
        var returned: Moment?
        var receivers: Int64 = 0
    }

    private struct Subscription {
        let listener: Int
        let channel: Int
        let asked: Moment
        var confirmed: Moment?
        /// When it asked to end it, or lost its connection.
        var leaves: Moment?
        var ended: Moment?
        var messages: [Int] = []
    }

    private let channels: Int
    private var publications: [Publication] = []
    private var subscriptions: [Subscription] = []
    private var broken: [Violation] = []
    /// All nodes are up and linked, and nothing is cut or slow.
    private var calm: (since: Moment, until: Moment)?
    /// How many messages had to arrive.
    private(set) var demanded = 0

    /// A message may take this long.
    private static let travelTime = Interval.milliseconds(400)

    init(channels: Int) { self.channels = channels }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let channel = Int(random.below(UInt64(channels)))
        let isScripted = random.below(4) == 0
        publications.append(
            Publication(channel: channel, session: session, sent: now, isScripted: isScripted))
        let token = publications.count - 1
        guard isScripted else {
            return Call(ClientCommand("PUBLISH", "news:\(channel)", "\(token)"), token: token)
        }
        let script = "return redis.call('PUBLISH', ARGV[1], ARGV[2])"
        return Call(
            ClientCommand("EVAL", script, "0", "news:\(channel)", "\(token)"), token: token)
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .reply(.integer(let receivers)):
            publications[token].returned = now
            publications[token].receivers = receivers
        case .reply(let reply):
            broken.append(Violation(name, "PUBLISH was answered by \(reply.summary)"))
        case .rejected, .unknown: break
        }
    }

    // MARK: Subscribers

    /// Returns the number of the subscription.
    func subscribes(_ listener: Int, now: Moment, random: inout SeededGenerator) -> (Int, String) {
        let channel = Int(random.below(UInt64(channels)))
        subscriptions.append(Subscription(listener: listener, channel: channel, asked: now))
        return (subscriptions.count - 1, "news:\(channel)")
    }

    func leaves(_ subscription: Int, now: Moment) {
        if subscriptions[subscription].leaves == nil { subscriptions[subscription].leaves = now }
    }

    func ended(_ subscription: Int, now: Moment) {
        leaves(subscription, now: now)
        subscriptions[subscription].ended = now
    }

    /// Takes what the connection of a subscriber brings.
    func heard(_ reply: ParsedReply, _ subscription: Int, now: Moment) {
        guard case .array(let items) = reply, items.count == 3, case .bulk(let kind) = items[0]
        else {
            broken.append(Violation(name, "a subscriber got \(reply.summary)"))
            return
        }
        switch String(decoding: kind, as: UTF8.self) {
        case "subscribe": subscriptions[subscription].confirmed = now
        case "unsubscribe": ended(subscription, now: now)
        case "message":
            let channel = "news:\(subscriptions[subscription].channel)"
            guard subscriptions[subscription].confirmed != nil,
                subscriptions[subscription].ended == nil, items[1] == .bulk(Array(channel.utf8)),
                let token = items[2].number, publications.indices.contains(Int(token))
            else {
                broken.append(Violation(name, "a subscriber of \(channel) got \(reply.summary)"))
                return
            }
            subscriptions[subscription].messages.append(Int(token))
        default: broken.append(Violation(name, "a subscriber got \(reply.summary)"))
        }
    }

    // MARK: Judging

    public func beginAnew() {}

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    func isCalm(from start: Moment, to end: Moment) { calm = (start, end) }

    public func check() -> WorkloadVerdict {
        var verdict = WorkloadVerdict()
        verdict.violations = broken
        for publication in publications {
            if publication.returned == nil { verdict.unknown += 1 } else { verdict.replied += 1 }
        }
        for subscription in subscriptions { checkOrder(of: subscription, &verdict) }
        if let calm { checkCalm(calm.since, calm.until, &verdict) }
        return verdict
    }

    private func checkOrder(of subscription: Subscription, _ verdict: inout WorkloadVerdict) {
        var last: [Int: Int] = [:]
        var heard: Set<Int> = []
        for token in subscription.messages {
            if !heard.insert(token).inserted {
                verdict.violations.append(
                    Violation(name, "client \(subscription.listener) got message \(token) twice"))
            }
            // A script whose client has given up may run later.
            if publications[token].isScripted, publications[token].returned == nil { continue }
            let publisher = publications[token].session
            if let before = last[publisher], before >= token {
                verdict.violations.append(
                    Violation(
                        name,
                        "client \(subscription.listener) got message \(token) behind \(before) of the same publisher"
                    ))
            }
            last[publisher] = token
        }
    }

    private func checkCalm(_ start: Moment, _ end: Moment, _ verdict: inout WorkloadVerdict) {
        // Their subscriptions may have been confirmed while some nodes seemed dead.
        let possible = subscriptions.filter { $0.ended.map { $0 > start } ?? true }
        let heard = possible.map { Set($0.messages) }
        for (token, publication) in publications.enumerated() where publication.sent > start {
            guard let returned = publication.returned, returned + Self.travelTime < end else {
                continue
            }
            var (least, most) = (0, 0)
            for (at, subscription) in possible.enumerated()
            where subscription.channel == publication.channel
                && subscription.asked < returned
                && subscription.ended ?? end > publication.sent
            {
                most += 1
                guard let confirmed = subscription.confirmed, confirmed > start,
                    confirmed < publication.sent
                else { continue }
                let leaves = subscription.leaves ?? end
                if leaves > returned { least += 1 }
                guard leaves > returned + Self.travelTime else { continue }
                demanded += 1
                if !heard[at].contains(token) {
                    verdict.violations.append(
                        Violation(
                            name,
                            "client \(subscription.listener), subscribed since \(confirmed), did not get message \(token) of \(publication.sent)"
                        ))
                }
            }
            if !(least...max(least, most)).contains(Int(publication.receivers)) {
                verdict.violations.append(
                    Violation(
                        name,
                        "message \(token) had \(least) to \(most) receivers, not \(publication.receivers)"
                    ))
            }
        }
    }
}
