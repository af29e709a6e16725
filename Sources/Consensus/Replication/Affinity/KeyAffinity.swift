public import Bytes
public import Slots
public import Store

/// Where a split would separate keys that are used together.
///
/// Groups are split between two blocks of slots. Each such boundary, named by the block above it, has a leaky bucket: a
/// command with keys on both sides adds 31 credits, and any other command of the group takes one. So the bucket fills while
/// a split there would turn more than 1/32 of the commands into cross-group transactions. The boundary is *protected* from
/// when the bucket reaches a threshold until it is empty.
///
/// 1. A bucket outlives its last filling by 30 times as long as it was filled, at least a minute and at most four days. So a
///    working day protects a queue over the weekend, while a bulk load is forgotten soon after, even in an idle group.
/// 2. A bucket is never less than empty, so earlier traffic, such as a bulk load, does not hide a new queue.
/// 3. It drains at a limited rate, so a nightly import does not erase a working day.
///
/// The leader keeps the exact metrics, and logs them when they have changed notably. The logged copy is replicated state:
/// it survives leader changes, moves, splits, merges and restarts.
///
/// Unlike sizes and loads, affinity cannot be measured again at any time: after a restart of all nodes, a group would split
/// before its queue's clients had reconnected. Rejected: a moving average over time, which forgets a queue overnight; and one
/// over commands, which is slow to notice a queue after a bulk load.
public struct KeyAffinity: Equatable {
    private static let boundaries = HashSlot.count / HashSlot.perBlock
    /// One cross-group command is as bad as so many others are good.
    private static let weight = 32
    /// A few commands, such as an operator's, protect nothing.
    private static let threshold = 64 * weight
    /// Commands of one sampling window, a second, that count.
    private static let commandsPerWindowMax = 1000
    /// A day of other traffic empties any bucket.
    private static let creditMax = commandsPerWindowMax * 86_400
    /// Seconds of life that a window adds to a bucket which it fills.
    private static let lifePerWindow = 30
    private static let lifeMin = 60
    private static let lifeMax = 4 * 86_400
    private static let examplesMax = 8

    /// By boundary; empty if all are 0.
    private var credits: [Int] = []
    /// Like `credits`: the seconds until the bucket is emptied, unless it is filled again.
    private var lives: [Int] = []
    /// The protected boundaries, each as the number of the block above it.
    public private(set) var protected: Set<Int> = []
    /// Keys that explain them.
    private var examples: [KeyPair] = []

    public init() {}

    private mutating func makeBuckets() {
        guard credits.isEmpty else { return }
        credits = Array(repeating: 0, count: Self.boundaries)
        lives = credits
    }

    /// Takes in the commands of one sampling window, a second. It may have none.
    public mutating func add(_ window: AffinityWindow) {
        guard !credits.isEmpty || !window.crossings.isEmpty else { return }
        makeBuckets()
        for boundary in credits.indices {
            let crossing = window.crossings.isEmpty ? 0 : window.crossings[boundary]
            let change = min(
                max(Self.weight * crossing - window.commands, -Self.commandsPerWindowMax),
                Self.weight * Self.commandsPerWindowMax)
            credits[boundary] = min(max(credits[boundary] + change, 0), Self.creditMax)
            lives[boundary] =
                change > 0
                ? min(max(lives[boundary] + Self.lifePerWindow, Self.lifeMin), Self.lifeMax)
                : lives[boundary] - 1
            if lives[boundary] <= 0 || credits[boundary] == 0 {
                (credits[boundary], lives[boundary]) = (0, 0)
            }
            if credits[boundary] >= Self.threshold { protected.insert(boundary) }
            if credits[boundary] == 0 { protected.remove(boundary) }
        }
        if credits.allSatisfy({ $0 == 0 }) { (credits, lives) = ([], []) }
        let recent = window.pairs.sorted { $0.count > $1.count }
        let frequent = recent.prefix { Self.weight * $0.count > window.commands }
        chooseExamples(from: frequent.map(\.keys) + examples + recent.map(\.keys))
    }

    /// Keeps the first candidates that explain a protected boundary which no earlier one explains.
    private mutating func chooseExamples(from candidates: [KeyPair]) {
        var unexplained = protected
        examples = []
        for pair in candidates where examples.count < Self.examplesMax {
            guard !unexplained.isDisjoint(with: pair.boundaries) else { continue }
            unexplained.subtract(pair.boundaries)
            examples.append(pair)
        }
    }

    /// The printable names of two keys that are used together, on both sides of a protected boundary if such are known.
    public func example(at boundary: Int) -> String {
        (examples.first { $0.boundaries.contains(boundary) } ?? examples.first)?.names ?? ""
    }

    /// Whether `logged` is too far off to stand in for this after a leader change.
    func differs(from logged: KeyAffinity) -> Bool {
        protected != logged.protected
            || protected.contains {
                max(credits[$0], logged.credits[$0]) >= 4 * min(credits[$0], logged.credits[$0])
                    || max(lives[$0], logged.lives[$0])
                        >= max(2 * min(lives[$0], logged.lives[$0]), 2 * Self.lifeMin)
            }
    }
}

// In an entry of kind `affinity`, behind the version, and in an image:
//
//     count | (u8 protected boundary | credits | life) ... | count | (u8 low block | u8 high block | length | names) ...
extension KeyAffinity: StatePart {
    public var isUnused: Bool { protected.isEmpty }
    public func split(at slot: HashSlot) -> Self { self }
    public static func merging(_ sources: [Source], into slots: SlotRange) -> Self { Self() }
    public func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}

    public static func joining(_ lower: Source, _ upper: Source) -> Self {
        var joined = lower.part
        for boundary in upper.part.protected {
            joined.makeBuckets()
            joined.credits[boundary] = max(joined.credits[boundary], upper.part.credits[boundary])
            joined.lives[boundary] = max(joined.lives[boundary], upper.part.lives[boundary])
            joined.protected.insert(boundary)
        }
        joined.chooseExamples(from: lower.part.examples + upper.part.examples)
        return joined
    }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(protected.count))
        for boundary in protected.sorted() {
            bytes.append(UInt8(boundary))
            bytes.append(varint: UInt64(credits[boundary]))
            bytes.append(varint: UInt64(lives[boundary]))
        }
        bytes.append(varint: UInt64(examples.count))
        for pair in examples {
            bytes.append(UInt8(pair.lowBlock))
            bytes.append(UInt8(pair.highBlock))
            let names = Array(pair.names.utf8)
            bytes.append(lengthPrefixed: names.span)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for _ in 0..<(try reader.readCount()) {
            let boundary = Int(try reader.read(UInt8.self))
            let (credit, life) = (try reader.readVarint(), try reader.readVarint())
            guard boundary < Self.boundaries, credit > 0, credit <= UInt64(Self.creditMax),
                life <= UInt64(Self.lifeMax)
            else {
                throw .invalid("affinity")
            }
            makeBuckets()
            (credits[boundary], lives[boundary]) = (Int(credit), Int(life))
            protected.insert(boundary)
        }
        for _ in 0..<(try reader.readCount()) {
            let low = Int(try reader.read(UInt8.self))
            let high = Int(try reader.read(UInt8.self))
            let names = try reader.readLengthPrefixed().copied
            guard low < high, high < Self.boundaries else { throw .invalid("affinity") }
            examples.append(
                KeyPair(
                    lowBlock: low, highBlock: high, names: String(decoding: names, as: UTF8.self)))
        }
    }
}

extension ReplicatedState {
    mutating func applyAffinity(_ payload: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        affinity = try KeyAffinity(decoding: &reader)
    }
}
