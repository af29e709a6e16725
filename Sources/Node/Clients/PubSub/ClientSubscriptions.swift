internal import Bytes
internal import Commands

/// What a client is subscribed to.
final class ClientSubscriptions {
    /// The indices of its topics in the `TopicTable` of each kind.
    private var places: [Set<Int>] = [[], [], []]
    private var topicBytes = 0
    /// The confirmation that waits until the other nodes know of a change, and messages that have
    /// arrived behind it.
    var confirmation = ByteBuffer()

    var heldBytes: Int { topicBytes + confirmation.count }

    /// The bytes charged per topic in addition to its name.
    private static let overhead = 128

    func count(_ kind: TopicKind) -> Int { places[Int(kind.rawValue)].count }

    /// The count shown in confirmations. Shard channels are counted separately.
    func shownCount(_ kind: TopicKind) -> Int {
        kind == .shardChannel ? count(kind) : count(.channel) + count(.pattern)
    }

    var isEmpty: Bool { places.allSatisfy(\.isEmpty) }

    func contains(_ place: Int, _ kind: TopicKind) -> Bool {
        places[Int(kind.rawValue)].contains(place)
    }

    /// The topics' indices, in deterministic order.
    func sorted(_ kind: TopicKind) -> [Int] { places[Int(kind.rawValue)].sorted() }

    func insert(_ place: Int, _ kind: TopicKind, nameBytes: Int) {
        let isNew = places[Int(kind.rawValue)].insert(place).inserted
        invariant(isNew, "a client subscribes twice to one topic")
        topicBytes += nameBytes + Self.overhead
    }

    func remove(_ place: Int, _ kind: TopicKind, nameBytes: Int) {
        let old = places[Int(kind.rawValue)].remove(place)
        invariant(old != nil, "a client leaves a topic to which it is not subscribed")
        topicBytes -= nameBytes + Self.overhead
    }
}
