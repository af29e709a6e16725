internal import Bytes
public import Commands

/// What a client is subscribed to.
public final class ClientSubscriptions {
    /// The places of its topics in the tables, by kind.
    private var places: [Set<Int>] = [[], [], []]
    private var topicBytes = 0
    /// The confirmation that waits until the other nodes know of a change, and messages that have
    /// arrived behind it.
    var confirmation = ByteBuffer()

    public var heldBytes: Int { topicBytes + confirmation.count }

    /// A topic's bytes besides its name.
    private static let overhead = 128

    public func count(_ kind: TopicKind) -> Int { places[Int(kind.rawValue)].count }

    /// The number in confirmations: shard channels are counted apart.
    func shownCount(_ kind: TopicKind) -> Int {
        kind == .shardChannel ? count(kind) : count(.channel) + count(.pattern)
    }

    public var isEmpty: Bool { places.allSatisfy(\.isEmpty) }

    public func contains(_ place: Int, _ kind: TopicKind) -> Bool {
        places[Int(kind.rawValue)].contains(place)
    }

    /// In an order that does not depend on the process.
    public func sorted(_ kind: TopicKind) -> [Int] { places[Int(kind.rawValue)].sorted() }

    public func insert(_ place: Int, _ kind: TopicKind, nameBytes: Int) {
        let isNew = places[Int(kind.rawValue)].insert(place).inserted
        invariant(isNew, "a client subscribes twice to one topic")
        topicBytes += nameBytes + Self.overhead
    }

    public func remove(_ place: Int, _ kind: TopicKind, nameBytes: Int) {
        let old = places[Int(kind.rawValue)].remove(place)
        invariant(old != nil, "a client leaves a topic to which it is not subscribed")
        topicBytes -= nameBytes + Self.overhead
    }
}
