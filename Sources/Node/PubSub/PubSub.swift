public import Bytes
public import Commands
internal import DequeModule
public import NodeCore
internal import Raft

/// Who is subscribed to what, on this node and on the others.
///
/// Messages are not logged. Each node tells the others how many of its clients are subscribed to each topic, so a
/// publisher's node knows where to send a message and how many clients receive it. Each node has one ordered stream to
/// every other node (`PubSubStream`):
///
/// 1. Messages of one publisher arrive in order at each subscriber, and none twice: what a link
///    loses is not sent again.
/// 2. SUBSCRIBE is confirmed once every other live node has acknowledged the subscription, or after `publishedTimeout`.
///    A message published after the acknowledgements, through any node, reaches the client.
/// 3. A stream begins with all subscriptions.
public struct PubSub {
    private var tables: [TopicTable]
    /// This node's subscriptions that keyspace events may match.
    private(set) var eventListeners = 0
    /// For each other node that has any, the number of its subscriptions that keyspace events may match.
    private var eventListenersElsewhere: [NodeID: Int] = [:]
    /// Clients whose change the other nodes have not confirmed yet, oldest first.
    private(set) var unconfirmed = Deque<Unconfirmed>()
    /// The last mark that was sent. Changes since then belong to the next one.
    private(set) var lastMark: UInt64 = 0
    /// Whether a client or a peer is waiting for the next mark.
    private var owesMark = false
    /// Scratch result of `address`: the other nodes that receive a message, with their subscriber counts.
    private(set) var addressees: [(node: NodeID, count: Int)] = []

    /// A client's change of its subscriptions, with its command's id in the command table.
    public struct Unconfirmed {
        public let client: SessionID
        let mark: UInt64
        public let since: Instant
        public let command: UInt16
    }

    init(order: SipHash) {
        tables = TopicKind.allCases.map { TopicTable(order: order, arePatterns: $0 == .pattern) }
    }

    public subscript(_ kind: TopicKind) -> TopicTable { tables[Int(kind.rawValue)] }

    /// The names of a client's topics, in deterministic order.
    public func topics(of subscriptions: ClientSubscriptions, _ kind: TopicKind) -> [[UInt8]] {
        subscriptions.sorted(kind).map { self[kind].topics[$0].name }
    }

    // MARK: Subscriptions

    /// Returns false if the client was subscribed already.
    mutating func subscribe(
        _ subscriptions: ClientSubscriptions, to name: Span<UInt8>, _ kind: TopicKind
    ) -> Bool {
        let table = Int(kind.rawValue)
        if let place = tables[table].find(name), subscriptions.contains(place, kind) {
            return false
        }
        let place = tables[table].subscribe(subscriptions.client, to: name)
        if tables[table].topics[place].mayMatchEvents { eventListeners += 1 }
        subscriptions.insert(place, kind, name: name)
        return true
    }

    /// Returns false if the client was not subscribed.
    mutating func unsubscribe(
        _ subscriptions: ClientSubscriptions, from name: Span<UInt8>, _ kind: TopicKind
    ) -> Bool {
        let table = Int(kind.rawValue)
        guard let place = tables[table].find(name), subscriptions.contains(place, kind) else {
            return false
        }
        if tables[table].topics[place].mayMatchEvents { eventListeners -= 1 }
        subscriptions.remove(place, kind, name: name)
        tables[table].unsubscribe(subscriptions.client, from: place)
        return true
    }

    /// Records how many of another node's clients are subscribed to a topic.
    mutating func set(
        _ count: Int, of node: NodeID, for name: Span<UInt8>, _ kind: TopicKind
    ) {
        let table = Int(kind.rawValue)
        var change = count
        var mayMatch = false
        if let place = tables[table].find(name) {
            mayMatch = tables[table].topics[place].mayMatchEvents
            change -= tables[table].topics[place].elsewhere.first { $0.node == node }?.count ?? 0
        }
        tables[table].set(count, of: node, for: name)
        if let place = tables[table].find(name) {
            mayMatch = tables[table].topics[place].mayMatchEvents
        }
        guard mayMatch, change != 0 else { return }
        let sum = (eventListenersElsewhere[node] ?? 0) + change
        eventListenersElsewhere[node] = sum == 0 ? nil : sum
    }

    /// The nodes that are not among `holders`, and whose clients listen to keyspace events.
    func eventListeners(outside holders: [NodeID]) -> [NodeID] {
        eventListenersElsewhere.keys.filter { !holders.contains($0) }
    }
    var hasEventListenersElsewhere: Bool { !eventListenersElsewhere.isEmpty }
    /// Whether a client of any node listens to keyspace events.
    public var hasEventListeners: Bool { eventListeners > 0 || hasEventListenersElsewhere }

    /// Discards everything known about another node's subscriptions.
    mutating func forget(_ node: NodeID) {
        eventListenersElsewhere[node] = nil
        for table in tables.indices { tables[table].forget(node) }
    }

    // MARK: Messages

    /// Queues a message for this node's subscribers. Returns the number of deliveries.
    func deliver(
        _ text: Span<UInt8>, to channel: Span<UInt8>, _ kind: TopicKind, by pushes: inout Pushes
    ) -> Int {
        var count = 0
        let table = Int(kind.rawValue)
        if let place = tables[table].find(channel), !tables[table].topics[place].subscribers.isEmpty
        {
            count += tables[table].topics[place].subscribers.count
            pushes.push(to: tables[table].topics[place].subscribers) { message in
                message.append(
                    kind == .channel ? "*3\r\n$7\r\nmessage\r\n" : "*3\r\n$8\r\nsmessage\r\n")
                message.append(bulk: channel)
                message.append(bulk: text)
            }
        }
        guard kind == .channel else { return count }
        let patterns = Int(TopicKind.pattern.rawValue)
        for place in tables[patterns].topics.indices
        where !tables[patterns].topics[place].subscribers.isEmpty
            && tables[patterns].topics[place].matches(channel)
        {
            count += tables[patterns].topics[place].subscribers.count
            let pattern = tables[patterns].topics[place].name
            pushes.push(to: tables[patterns].topics[place].subscribers) { message in
                message.append("*4\r\n$8\r\npmessage\r\n")
                message.append(bulk: pattern.span)
                message.append(bulk: channel)
                message.append(bulk: text)
            }
        }
        return count
    }

    /// How many clients across the cluster would receive a message, and how many patterns were compared to find out.
    public func countReceivers(of channel: Span<UInt8>, _ kind: TopicKind) -> (
        clients: Int, compared: Int
    ) {
        let table = self[kind]
        var count = table.find(channel).map { table.topics[$0].count } ?? 0
        guard kind == .channel else { return (count, 0) }
        let patterns = self[.pattern].topics
        for topic in patterns where topic.matches(channel) { count += topic.count }
        return (count, patterns.count)
    }

    /// Lists as `addressees` the other nodes that have subscribers to a channel.
    mutating func address(_ channel: Span<UInt8>, _ kind: TopicKind) {
        addressees.removeAll(keepingCapacity: true)
        let table = Int(kind.rawValue)
        if let place = tables[table].find(channel) { addSubscribers(of: place, in: table) }
        guard kind == .channel else { return }
        let patterns = Int(TopicKind.pattern.rawValue)
        for place in tables[patterns].topics.indices
        where !tables[patterns].topics[place].elsewhere.isEmpty
            && tables[patterns].topics[place].matches(channel)
        {
            addSubscribers(of: place, in: patterns)
        }
    }

    private mutating func addSubscribers(of place: Int, in table: Int) {
        for at in tables[table].topics[place].elsewhere.indices {
            let other = tables[table].topics[place].elsewhere[at]
            if let known = addressees.firstIndex(where: { $0.node == other.node }) {
                addressees[known].count += other.count
            } else {
                addressees.append(other)
            }
        }
    }

    // MARK: Confirmations

    /// A client waits until the other nodes know of its change.
    mutating func wait(_ client: SessionID, for command: UInt16, now: Instant) {
        owesMark = true
        unconfirmed.append(
            Unconfirmed(client: client, mark: lastMark + 1, since: now, command: command))
    }

    /// Requests a mark, for a peer whose stream has just begun.
    mutating func oweMark() { owesMark = true }

    /// The mark to send behind this turn's changes; nil if nobody waits for one.
    mutating func takeMark() -> UInt64? {
        guard owesMark else { return nil }
        owesMark = false
        lastMark += 1
        return lastMark
    }

    /// The next change to confirm: the other nodes have acknowledged it, or it has waited since `limit`.
    mutating func takeConfirmed(upTo seen: UInt64, since limit: Instant) -> Unconfirmed? {
        guard let first = unconfirmed.first, first.mark <= seen || first.since <= limit else {
            return nil
        }
        return unconfirmed.removeFirst()
    }

    // MARK: Invariants

    /// - Parameter clients: the subscriptions of all open sessions.
    public func checkInvariants(_ clients: [SessionID: ClientSubscriptions]) {
        for kind in TopicKind.allCases {
            self[kind].checkInvariants()
            var listed = 0
            for (place, topic) in self[kind].topics.enumerated() {
                listed += topic.subscribers.count
                for client in topic.subscribers {
                    invariant(
                        clients[client]?.contains(place, kind) ?? false,
                        "a client is gone, or gets messages to which it is not subscribed")
                }
            }
            let subscribed = clients.values.reduce(0) { $0 + $1.count(kind) }
            invariant(listed == subscribed, "a client is subscribed to a topic that is gone")
        }
        var listeners = 0
        for kind in TopicKind.allCases {
            for topic in self[kind].topics where topic.mayMatchEvents {
                listeners += topic.subscribers.count
            }
        }
        invariant(listeners == eventListeners, "listeners to keyspace events are miscounted")
        var elsewhere: [NodeID: Int] = [:]
        for kind in TopicKind.allCases {
            for topic in self[kind].topics where topic.mayMatchEvents {
                for other in topic.elsewhere { elsewhere[other.node, default: 0] += other.count }
            }
        }
        invariant(
            elsewhere == eventListenersElsewhere,
            "other nodes' listeners to keyspace events are miscounted")
        for wait in unconfirmed {
            invariant(wait.mark <= lastMark || owesMark, "a client waits for a mark of nobody")
        }
    }
}

extension TopicTable.Topic {
    /// Whether this may be, or match, the channel of a keyspace event.
    fileprivate var mayMatchEvents: Bool {
        let start = Array("__key".utf8)
        guard let glob else { return name.starts(with: start) }
        return zip(glob.prefix, start).allSatisfy { $0 == $1 }
    }

    /// Whether a pattern matches the channel.
    fileprivate func matches(_ channel: Span<UInt8>) -> Bool {
        glob?.matchesAlone(channel) ?? false
    }
}

extension ByteBuffer {
    fileprivate mutating func append(bulk text: Span<UInt8>) {
        append(UInt8(ascii: "$"))
        append(decimal: Int64(text.count))
        append("\r\n")
        append(text)
        append("\r\n")
    }
}
