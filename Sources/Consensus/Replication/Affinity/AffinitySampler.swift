internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Slots

/// The outermost keys of a command.
struct KeyPair: Equatable {
    let lowBlock: Int
    let highBlock: Int
    /// Printable, shortened, and separated by a blank.
    let names: String

    /// The boundaries between them, each as the number of the block above it.
    var boundaries: Range<Int> { lowBlock + 1..<highBlock + 1 }
}

/// Collects the keys of one sampled command, transaction or script.
public final class KeySample {
    private static let nameBytesMax = 64

    /// How many commands it stands for.
    fileprivate let weight: Int
    private var low = (block: Int.max, name: [UInt8]())
    private var high = (block: Int.min, name: [UInt8]())

    fileprivate init(weight: Int) { self.weight = weight }

    func add(_ request: Request, _ spec: CommandSpec) {
        var first = 1
        if case .everyGroup(.watch) = spec.scope { first = WatchMark.firstKey }
        spec.keys.forEachKey(of: request) { position in
            if position >= first { add(key: request[position]) }
        }
    }

    public func add(key: Span<UInt8>) {
        let block = Int(HashSlot.of(key: key).raw) / HashSlot.perBlock
        guard block < low.block || block > high.block else { return }
        let name = key.extracting(first: Self.nameBytesMax + 1).copied
        if block < low.block { low = (block, name) }
        if block > high.block { high = (block, name) }
    }

    /// Nil if no split could separate the keys.
    fileprivate var blocks: (low: Int, high: Int)? {
        low.block < high.block ? (low.block, high.block) : nil
    }

    fileprivate var pair: KeyPair {
        KeyPair(
            lowBlock: low.block, highBlock: high.block,
            names: Self.printable(low.name) + " " + Self.printable(high.name))
    }

    /// The name goes into log lines, so nothing in it may end a word, a quotation or a line.
    private static func printable(_ name: [UInt8]) -> String {
        let shown = name.prefix(nameBytesMax).map {
            (0x21..<0x7F).contains($0) && $0 != UInt8(ascii: "\"") ? $0 : UInt8(ascii: "?")
        }
        return String(decoding: shown, as: UTF8.self) + (name.count > nameBytesMax ? "..." : "")
    }
}

/// What an `AffinitySampler` has found since it was last asked.
public struct AffinityWindow {
    private static let pairsMax = 16

    /// All commands, counted exactly.
    public fileprivate(set) var commands = 0
    /// The estimated number of those that ran scripts.
    public fileprivate(set) var scripts = 0
    /// By boundary, the estimated number of commands with keys on both sides; empty if there were none.
    public private(set) var crossings: [Int] = []
    /// The samples that have added to them.
    private var spans: [(boundaries: Range<Int>, weight: Int)] = []
    /// The most frequent pairs of blocks, by the Space-Saving algorithm (Metwally, Agrawal and El Abbadi, 2005).
    private(set) var pairs: [(keys: KeyPair, count: Int)] = []

    /// A window without commands.
    public init() {}

    /// The estimated number of commands with keys on both sides of at least one of these boundaries.
    public func commands(crossingAnyOf boundaries: [Int]) -> Int {
        spans.reduce(0) {
            $0 + (boundaries.contains(where: $1.boundaries.contains) ? $1.weight : 0)
        }
    }

    /// The printable names of the most frequent pair of keys across one of these boundaries, or else across any; empty if none.
    public func example(crossingAnyOf boundaries: [Int]) -> String {
        let crossing = pairs.filter { boundaries.contains(where: $0.keys.boundaries.contains) }
        return (crossing.isEmpty ? pairs : crossing).max { $0.count < $1.count }?.keys.names ?? ""
    }

    fileprivate mutating func add(_ sample: KeySample) {
        guard let (low, high) = sample.blocks else { return }
        if crossings.isEmpty {
            crossings = Array(repeating: 0, count: HashSlot.count / HashSlot.perBlock)
        }
        for boundary in low + 1...high { crossings[boundary] += sample.weight }
        spans.append((low + 1..<high + 1, sample.weight))
        if let at = pairs.firstIndex(where: { $0.keys.lowBlock == low && $0.keys.highBlock == high }
        ) {
            pairs[at].count += sample.weight
        } else if pairs.count < Self.pairsMax {
            pairs.append((sample.pair, sample.weight))
        } else if let rarest = pairs.indices.min(by: { pairs[$0].count < pairs[$1].count }) {
            pairs[rarest] = (sample.pair, pairs[rarest].count + sample.weight)
        }
    }
}

/// Samples which keys are used together: in a replica's commands for `KeyAffinity`, and in a node's for its traffic report.
/// Replicas differ in this, and no reply depends on it.
///
/// A command that is not sampled costs an increment and a comparison. The stride follows the rate of the last window, and
/// doubles whenever that gives too many samples. So a follower, which nobody asks, soon samples next to nothing.
public struct AffinitySampler {
    private static let samplesPerWindow = 512
    private static let strideMax = 1 << 20

    private var window = AffinityWindow()
    /// The number in the window of the next command to sample.
    private var next = 1
    /// The mean distance between samples. The actual one is random, because clients repeat sequences of commands.
    private var stride = 1
    private var samples = 0
    private var random = SeededGenerator(seed: 1)

    public init() {}

    /// Whether `takeWindow` would change nothing.
    var isIdle: Bool { window.commands == 0 && stride == 1 }

    /// Counts a command. Returns whether it is to be sampled.
    @inline(__always)
    public mutating func countCommand() -> Bool {
        window.commands &+= 1
        return window.commands >= next
    }

    /// Plans the next sample, and returns the weight of this one.
    private mutating func advance() -> Int {
        let weight = stride
        samples += 1
        if samples % (2 * Self.samplesPerWindow) == 0 { stride = min(2 * stride, Self.strideMax) }
        planNext()
        return weight
    }

    private mutating func planNext() {
        next = window.commands + 1 + Int(random.below(UInt64(2 * stride - 1)))
    }

    /// Samples a command that names all its keys.
    @inline(never)
    mutating func sample(_ request: Request, _ kind: CommandKind) {
        let weight = advance()
        var keys = 0
        if kind == .command, case .found(let spec) = CommandTable.resolve(request) {
            spec.keys.forEachKey(of: request) { _ in keys += 1 }
        }
        // These must not allocate.
        guard keys > 1 || kind.isTransaction || kind.isOnce else { return }
        let sample = KeySample(weight: weight)
        kind.forEachCommand(of: request, database: 0, withConditions: true) { command, spec, _ in
            sample.add(command, spec)
        }
        window.add(sample)
    }

    /// Begins the sample of a command whose keys show only while it runs.
    public mutating func beginSample() -> KeySample { KeySample(weight: advance()) }

    public mutating func finish(_ sample: KeySample) {
        window.add(sample)
        window.scripts += sample.weight
    }

    public mutating func takeWindow() -> AffinityWindow {
        let taken = window
        window = AffinityWindow()
        stride = min(max(1, taken.commands / Self.samplesPerWindow), Self.strideMax)
        samples = 0
        planNext()
        return taken
    }
}

extension Replica {
    /// Whether `takeAffinityWindow` has anything to do.
    public var hasAffinityWindow: Bool { !state.sampler.isIdle }

    /// Ends a sampling window. The leader does that once a second.
    public mutating func takeAffinityWindow() -> AffinityWindow { state.sampler.takeWindow() }

    /// Whether the leader's metrics have moved far enough from the logged ones to log them again.
    public func needsEntry(for affinity: KeyAffinity) -> Bool {
        affinity.differs(from: state.affinity)
    }

    /// Logs the leader's metrics, unless no entry can be proposed now.
    public mutating func propose(_ affinity: KeyAffinity, _ moment: Moment) {
        guard !isRunningScript else { return }
        var payload = ByteBuffer()
        payload.append(CommandPayload.version)
        affinity.encode(into: &payload)
        propose(.affinity, payload.readable, moment)
    }
}
