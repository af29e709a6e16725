internal import Access
internal import Bytes
internal import Commands
internal import RESP

/// Estimates which keys this node's clients use most, among all commands and among cross-group ones: SKEIN.HOTKEYS.
///
/// It samples about `samplesPerSecond` commands of each kind, and only for a minute after somebody has asked.
struct HotKeys {
    private static let samplesPerSecond = 500
    private static let keysMax = 1024
    private static let keyBytesMax = 512
    /// The part of each count that is left after a second.
    private static let retention = 0.8

    /// How many commands a sampled one stands for; 0 if it was not drawn for that table.
    struct Weight { fileprivate let all, crossGroup: Int }

    private struct Table {
        var counts: [[UInt8]: (uses: Double, samples: Double)] = [:]
        var stride = 1
        var countdown = 1
        /// Commands in the current second.
        var seen = 0

        /// Gaps are random, or a client that cycles through its keys would show only some of them.
        mutating func draw(_ random: inout SeededGenerator) -> Int {
            seen += 1
            countdown -= 1
            guard countdown <= 0 else { return 0 }
            let weight = stride
            if seen > 2 * stride * samplesPerSecond { stride *= 2 }
            countdown = 1 + Int(random.below(UInt64(2 * stride - 1)))
            return weight
        }

        mutating func add(_ key: [UInt8], _ weight: Int) {
            guard weight > 0, counts.count < keysMax || counts[key] != nil else { return }
            let old = counts[key] ?? (0, 0)
            counts[key] = (old.uses + Double(weight), old.samples + 1)
        }

        /// A key that was sampled only once in the last second gives up its place.
        mutating func decay() {
            let least = counts.count > keysMax / 2 ? 1.5 : 0.1
            counts = counts.filter { $0.value.samples >= least }.mapValues {
                ($0.uses * retention, $0.samples * retention)
            }
            stride = max(1, seen / samplesPerSecond)
            seen = 0
            countdown = min(countdown, 2 * stride)
        }
    }

    private(set) var isActive = false
    private var wantedUntil = Instant(nanoseconds: .min)
    private var all = Table(), crossGroup = Table()
    private var random = SeededGenerator(seed: 0)
    /// The seconds that the counts cover, decayed like them.
    private var seconds = 0.0
    private var decayedAt = Instant(nanoseconds: 0)

    /// Counts a command. Returns nil unless it is sampled.
    mutating func weight(isCrossGroup: Bool) -> Weight? {
        let weight = Weight(
            all: all.draw(&random), crossGroup: isCrossGroup ? crossGroup.draw(&random) : 0)
        return weight.all + weight.crossGroup > 0 ? weight : nil
    }

    /// Calls `body` with each key of a command, or of the command that SKEIN.ONCE carries.
    static func forEachKey(of request: Request, _ body: (Span<UInt8>) -> Void) {
        let isOnce =
            request.matches(0, "skein.once") && request.count > CommandTable.onceCommandStart
        let command = request.dropFirst(isOnce ? CommandTable.onceCommandStart : 0)
        guard case .found(let spec) = CommandTable.resolve(command), case .keyed = spec.scope,
            !spec.hasOwnNamespace
        else {
            return
        }
        spec.keys.forEachKey(of: command) { body(command[$0]) }
    }

    mutating func note(_ request: Request, _ weight: Weight) {
        var left = 16
        Self.forEachKey(of: request) { name in
            guard left > 0, name.count <= Self.keyBytesMax else { return }
            left -= 1
            let key = name.copied
            all.add(key, weight.all)
            crossGroup.add(key, weight.crossGroup)
        }
    }

    /// Call about once a second.
    mutating func decay(now: Instant) {
        guard isActive else { return }
        guard now < wantedUntil else { return self = HotKeys() }
        seconds = covered(now) * Self.retention
        decayedAt = now
        all.decay()
        crossGroup.decay()
    }

    private func covered(_ now: Instant) -> Double {
        seconds + Double((now - decayedAt).milliseconds) / 1000
    }

    /// Two lists of `[key, uses per second]`, without the keys that the user may not read.
    mutating func write(for user: User?, now: Instant, to reply: inout ReplyWriter) {
        if !isActive { decayedAt = now }
        isActive = true
        wantedUntil = now + .seconds(60)
        reply.map(2)
        for (name, table) in [("all", all), ("cross-group", crossGroup)] {
            // A key that was drawn once or twice among millions is no hotter than the others.
            let keys = table.counts.filter { key, count in
                (table.stride == 1 || count.samples >= 4) && user?.mayRead(key.span) == true
            }
            let hottest = keys.sorted {
                $0.value.uses == $1.value.uses
                    ? $0.key.lexicographicallyPrecedes($1.key) : $0.value.uses > $1.value.uses
            }.prefix(20)
            reply.bulk(name)
            reply.array(hottest.count)
            for (key, count) in hottest {
                reply.array(2)
                reply.bulk(key.span)
                reply.integer(Int64((count.uses / max(1, covered(now))).rounded(.up)))
            }
        }
    }
}
