public import Bytes
public import Commands
public import NodeCore

/// What a client is subscribed to.
public final class ClientSubscriptions {
    let client: SessionID
    /// The indices of its topics in the `TopicTable` of each kind.
    private var places: [Set<Int>] = [[], [], []]
    private var topicBytes = 0
    /// The confirmation that waits until the other nodes know of a change, and messages that have
    /// arrived behind it.
    public var confirmation = ByteBuffer()

    public init(of client: SessionID) { self.client = client }

    public var heldBytes: Int { topicBytes + confirmation.count }

    /// The memory of a topic. A pattern is also kept as a `Glob`, with four bytes for each of its own and a table for each class.
    private static func bytes(of name: Span<UInt8>, _ kind: TopicKind) -> Int {
        var bytes = 320 + name.count
        guard kind == .pattern else { return bytes }
        for at in name.indices { bytes += name[at] == UInt8(ascii: "[") ? 36 : 4 }
        return bytes
    }

    public func count(_ kind: TopicKind) -> Int { places[Int(kind.rawValue)].count }

    /// The count shown in confirmations. Shard channels are counted separately.
    func shownCount(_ kind: TopicKind) -> Int {
        kind == .shardChannel ? count(kind) : count(.channel) + count(.pattern)
    }

    public var isEmpty: Bool { places.allSatisfy(\.isEmpty) }

    func contains(_ place: Int, _ kind: TopicKind) -> Bool {
        places[Int(kind.rawValue)].contains(place)
    }

    /// The topics' indices, in deterministic order.
    func sorted(_ kind: TopicKind) -> [Int] { places[Int(kind.rawValue)].sorted() }

    func insert(_ place: Int, _ kind: TopicKind, name: Span<UInt8>) {
        let isNew = places[Int(kind.rawValue)].insert(place).inserted
        invariant(isNew, "a client subscribes twice to one topic")
        topicBytes += Self.bytes(of: name, kind)
    }

    func remove(_ place: Int, _ kind: TopicKind, name: Span<UInt8>) {
        let old = places[Int(kind.rawValue)].remove(place)
        invariant(old != nil, "a client leaves a topic to which it is not subscribed")
        topicBytes -= Self.bytes(of: name, kind)
    }
}
