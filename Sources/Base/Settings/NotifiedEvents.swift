/// `notify-keyspace-events`: which keyspace events are published, by the letters of Redis 7.0.
public struct NotifiedEvents: Sendable, Equatable {
    /// The letters for classes of events, in the order in which Redis prints them.
    private static let classes = Array("g$lshzxetdn".utf8)
    /// The event classes that `A` stands for.
    private static let common = Array("g$lshzxetd".utf8)

    private var letters: Set<UInt8> = []

    public init() {}

    public init(_ text: String) throws(ValueError) {
        for letter in text.utf8 {
            switch letter {
            case UInt8(ascii: "A"): letters.formUnion(Self.common)
            case UInt8(ascii: "K"), UInt8(ascii: "E"), UInt8(ascii: "m"): letters.insert(letter)
            default:
                guard Self.classes.contains(letter) else {
                    throw ValueError("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
                }
                letters.insert(letter)
            }
        }
    }

    /// As CONFIG GET returns it. Redis 7.0 omits `n` next to `A`, but this text is also what other nodes are told.
    public var text: String {
        let isAll = letters.isSuperset(of: Self.common)
        let classes =
            isAll
            ? Array(letters.contains(UInt8(ascii: "n")) ? "An".utf8 : "A".utf8)
            : Self.classes.filter(letters.contains)
        let rest = Array("KEm".utf8).filter(letters.contains)
        return String(decoding: classes + rest, as: UTF8.self)
    }

    /// `__keyspace@0__:key`, with the event as the message.
    public var byKey: Bool { letters.contains(UInt8(ascii: "K")) }
    /// `__keyevent@0__:event`, with the key as the message.
    public var byEvent: Bool { letters.contains(UInt8(ascii: "E")) }
    /// Whether reads of missing keys are events.
    public var notesMisses: Bool { letters.contains(UInt8(ascii: "m")) }
    /// Whether there is anything to publish.
    public var isEmpty: Bool {
        !(byKey || byEvent) || !notesMisses && Self.classes.allSatisfy { !letters.contains($0) }
    }

    /// All letters, with `A` written out.
    public var allLetters: [UInt8] { letters.sorted() }

    /// Whether events of a class are published.
    public func include(_ letter: UInt8) -> Bool { letters.contains(letter) }
}
