internal import Bytes
internal import NodeCore
internal import Raft

/// The topics of one kind that have subscribers anywhere in the cluster.
///
/// A topic keeps its index (`place`) while it has subscribers. The index may then be reused.
public struct TopicTable {
    struct Topic {
        var name: [UInt8] = []
        /// For patterns.
        var glob: Glob?
        /// This node's clients.
        var subscribers: [SessionID] = []
        /// The other nodes that have subscribers, and how many.
        var elsewhere: [(node: NodeID, count: Int)] = []
        /// The next topic whose name has the same hash; -1 if there is none.
        fileprivate var next = -1

        var isIdle: Bool { subscribers.isEmpty && elsewhere.isEmpty }

        /// The number of subscribers across the cluster.
        var count: Int {
            var count = subscribers.count
            for at in elsewhere.indices { count += elsewhere[at].count }
            return count
        }
    }

    private(set) var topics: [Topic] = []
    private var free: [Int] = []
    /// The first topic of each hash chain. Clients choose the names, so the hash has a secret key.
    private var places: [UInt64: Int] = [:]
    private let order: SipHash
    private let arePatterns: Bool

    init(order: SipHash, arePatterns: Bool) {
        self.order = order
        self.arePatterns = arePatterns
    }

    public var count: Int { topics.count - free.count }

    func find(_ name: Span<UInt8>) -> Int? {
        guard !places.isEmpty, var place = places[order.hash(name)] else { return nil }
        while place >= 0 {
            let known = topics[place].name
            if known.span.hasSameBytes(as: name) { return place }
            place = topics[place].next
        }
        return nil
    }

    /// Returns a topic's index, adding the topic if needed. The caller then adds a subscriber.
    private mutating func findOrAdd(_ name: Span<UInt8>) -> Int {
        if let place = find(name) { return place }
        let place = free.popLast() ?? topics.count
        if place == topics.count { topics.append(Topic()) }
        topics[place].name = name.copied
        if arePatterns { topics[place].glob = Glob(name) }
        let hash = order.hash(name)
        topics[place].next = places[hash] ?? -1
        places[hash] = place
        return place
    }

    private mutating func removeIfIdle(_ place: Int) {
        guard topics[place].isIdle else { return }
        let name = topics[place].name
        let hash = order.hash(name.span)
        let next = topics[place].next
        if places[hash] == place {
            places[hash] = next >= 0 ? next : nil
        } else {
            var previous = places[hash] ?? -1
            while previous >= 0, topics[previous].next != place { previous = topics[previous].next }
            invariant(previous >= 0, "a topic that cannot be found")
            topics[previous].next = next
        }
        topics[place] = Topic()
        free.append(place)
        // Pattern matching scans free entries too, so release them once the table is empty.
        if count == 0 { (topics, free) = ([], []) }
    }

    /// Adds a client of this node, which is not subscribed yet.
    mutating func subscribe(_ client: SessionID, to name: Span<UInt8>) -> Int {
        let place = findOrAdd(name)
        topics[place].subscribers.append(client)
        return place
    }

    mutating func unsubscribe(_ client: SessionID, from place: Int) {
        guard let at = topics[place].subscribers.firstIndex(of: client) else {
            invariantFailed("a client that is not subscribed leaves")
        }
        topics[place].subscribers.remove(at: at)
        removeIfIdle(place)
    }

    /// Records another node's subscriber count for a topic.
    mutating func set(_ count: Int, of node: NodeID, for name: Span<UInt8>) {
        guard count > 0 || find(name) != nil else { return }
        let place = findOrAdd(name)
        let at = topics[place].elsewhere.firstIndex { $0.node == node }
        switch (at, count) {
        case (let at?, 0): topics[place].elsewhere.remove(at: at)
        case (let at?, _): topics[place].elsewhere[at].count = count
        case (nil, 0): break
        case (nil, _): topics[place].elsewhere.append((node, count))
        }
        removeIfIdle(place)
    }

    /// Discards another node's subscriptions.
    mutating func forget(_ node: NodeID) {
        var place = 0
        while place < topics.count {
            if let at = topics[place].elsewhere.firstIndex(where: { $0.node == node }) {
                topics[place].elsewhere.remove(at: at)
                removeIfIdle(place)
            }
            place += 1
        }
    }

    func checkInvariants() {
        var inUse = 0
        for (place, topic) in topics.enumerated() where !topic.isIdle {
            inUse += 1
            let name = topic.name
            invariant(find(name.span) == place, "a topic is not found by its name")
            invariant(
                topic.elsewhere.allSatisfy { $0.count > 0 }, "a node is listed without subscribers")
            invariant((topic.glob != nil) == arePatterns, "a channel is matched like a pattern")
        }
        invariant(inUse == count, "\(inUse) topics have subscribers, not \(count)")
    }
}
