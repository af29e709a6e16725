public import Bytes
internal import RESP

/// SET, GET and DEL of unique values. Some are large enough
/// to be sent in fragments; some may have a time to live. The same for fields of hashes.
public final class RegisterWorkload: PrefixedWorkload {
    public let name: String
    private let prefix: String
    private let expiring: Bool
    private let inHashes: Bool
    private let largeChance: Double
    private let largeBytesMax: Int
    private var journal = Journal<RegisterModel>()
    private var objects: RotatingObjects
    private var lastValue: UInt64 = 0
    private var broken: [Violation] = []
    private var lives = Lifetimes()

    /// - Parameters:
    ///   - expiring: set some values with PX.
    ///   - inHashes: each object is a field of one of two hashes, and no string.
    ///   - largeChance: chance that a value is padded by up to `largeBytesMax` bytes.
    public init(
        keys: Int, expiring: Bool = false, inHashes: Bool = false, largeChance: Double = 0,
        largeBytesMax: Int = 0, prefix: String = ""
    ) {
        self.prefix = prefix
        name = inHashes ? "fields" : expiring ? "expiry" : "register"
        self.expiring = expiring
        self.inHashes = inHashes
        self.largeChance = largeChance
        self.largeBytesMax = largeBytesMax
        objects = RotatingObjects(active: keys, usesMax: 150)
    }

    private func key(_ object: Int) -> String { "\(prefix)\(name):\(object)" }

    public var keys: [String] { (0..<(inHashes ? 2 : objects.count)).map(key) }

    /// A command on a string, or its counterpart for a field.
    private func command(
        _ name: String, _ object: Int, _ value: String? = nil, life: Int? = nil
    ) -> ClientCommand {
        let value = value.map { [$0] } ?? []
        let life = life.map { ["PX", "\($0)"] } ?? []
        guard inHashes else { return ClientCommand([name, key(object)] + value + life) }
        let hash = key(object % 2)
        guard !life.isEmpty else { return ClientCommand(["H" + name, hash, "\(object)"] + value) }
        return ClientCommand(["HSETEX", hash] + life + ["FIELDS", "1", "\(object)"] + value)
    }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let object = objects.pick(&random)
        switch random.below(20) {
        case 0:
            let token = journal.began(.delete, on: object, session: session, now: now)
            return Call(command("DEL", object), token: token)
        case 1..<9:
            lastValue += 1
            let value = lastValue
            var text = "\(value):"
            if random.happens(largeChance) {
                text += padding(value, random.integer(1...max(1, largeBytesMax)))
            }
            if expiring, random.happens(0.7) {
                var life = random.integer(1...400)
                // Some live long enough for `Lifetimes` to check them.
                if value % 3 == 0 { life *= 25 }
                lives.set(value, to: .milliseconds(Int64(life)))
                let token = journal.began(
                    .setExpiring(value), on: object, session: session, now: now)
                return Call(command("SET", object, text, life: life), token: token)
            }
            let token = journal.began(.set(value), on: object, session: session, now: now)
            return Call(command("SET", object, text), token: token)
        default:
            let token = journal.began(.get, on: object, session: session, now: now)
            return Call(command("GET", object), token: token)
        }
    }

    /// Bytes that depend on the value, so that mixed-up fragments are noticed.
    private func padding(_ value: UInt64, _ count: Int) -> String {
        let letter = UInt8(ascii: "a") + UInt8(value % 26)
        return String(decoding: [UInt8](repeating: letter, count: count), as: UTF8.self)
    }

    /// The value in a reply; nil if the reply's bytes were never written.
    private func value(in bytes: [UInt8]) -> UInt64? {
        guard let colon = bytes.firstIndex(of: UInt8(ascii: ":")),
            let value = UInt64(String(decoding: bytes[..<colon], as: UTF8.self))
        else { return nil }
        let letter = UInt8(ascii: "a") + UInt8(value % 26)
        return bytes[(colon + 1)...].allSatisfy { $0 == letter } ? value : nil
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch (journal.items[token].entry.call, outcome) {
        case (_, .rejected): journal.rejected(token)
        case (_, .unknown): break
        case (.set, .reply(.simple("OK"))), (.setExpiring, .reply(.simple("OK"))):
            journal.replied(token, .ok, now: now)
        case (.set, .reply(.integer(0...1))) where inHashes,
            (.setExpiring, .reply(.integer(1))) where inHashes:
            journal.replied(token, .ok, now: now)
        case (.delete, .reply(.integer(let count))):
            journal.replied(token, .deleted(Int(count)), now: now)
        case (.get, .reply(.null)):
            journal.replied(token, .value(nil), now: now)
        case (.get, .reply(.bulk(let bytes))):
            if let value = value(in: bytes) {
                journal.replied(token, .value(value), now: now)
            } else {
                unexpected(token, "\(bytes.count) bytes that nobody set")
            }
        case (_, .reply(let reply)):
            unexpected(token, reply.summary)
        }
    }

    private func unexpected(_ token: Int, _ what: String) {
        let item = journal.items[token]
        broken.append(
            Violation(name, "\(item.entry.call) on \(key(item.object)) got the reply \(what)"))
    }

    public func beginAnew() { objects.beginAnew() }

    public func clocksStarted(at now: Moment) { lives.clocksStarted(at: now) }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        let object = objects.firstCounted + number
        guard object < objects.count else { return nil }
        let token = journal.began(.get, on: object, session: session, now: now)
        return Call(command("GET", object), token: token)
    }

    public func check() -> WorkloadVerdict {
        var verdict = journal.verdict()
        verdict.violations = broken
        for (object, history) in journal.histories() where object >= objects.firstCounted {
            for wrong in lives.judge(history) {
                verdict.violations.append(Violation(name, "\(key(object)): \(wrong)"))
            }
            let prepared = Preparation.register(history)
            journal.judge(prepared, of: key(object), in: name, &verdict)
        }
        return verdict
    }
}
