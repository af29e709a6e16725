import Bytes
import Cluster
import Commands
import RESP
import Raft
import Slots
import Store
import Tenants
import Tiering

@testable import Replication

/// A group's state, driven by commands and entries.
final class TenantGroup {
    static let seed = SipHash(key0: 1, key1: 2)
    var state: ReplicatedState

    init(_ state: consuming ReplicatedState) { self.state = state }

    init(tier: ColdTier? = nil, clusterVersion: UInt32 = 0) {
        var limits = EncodingLimits()
        limits.clusterVersion = clusterVersion
        let keyspace = Keyspace(ranges: [.all], hash: Self.seed, limits: limits)
        keyspace.tier = tier
        state = ReplicatedState(
            group: GroupID(1), slots: .all, sessionKey: Self.seed,
            context: CommandContext(keyspace: keyspace))
        state.context.keyspace.logTime = 1_000_000
    }

    var table: TenantTable { state.context.keyspace[TenantTable.self] }
    /// The tenant `t`.
    var tenant: Tenant { table[Array("t".utf8)]! }
    var memoryBytes: Int { state.context.keyspace.memoryBytes }

    var hash: UInt64 {
        state.checkInvariants(walksKeys: true)
        return state.hash()
    }

    /// Runs a subcommand of SKEIN.ETCD, in which `_` is an empty argument.
    @discardableResult
    func reply(_ line: String) -> ParsedReply {
        let packed = PackedRequest(
            "SKEIN.ETCD \(line)".split(separator: " ").map { $0 == "_" ? [] : Array($0.utf8) })
        guard case .found(let spec) = CommandTable.resolve(packed.request) else {
            return .error("ERR unknown")
        }
        state.context.reply.bytes.removeAll()
        state.context.mode = spec.isWrite ? .apply : .read
        _ = spec.run(&state.context, packed.request)
        var parser = ReplyParser()
        parser.append(state.context.reply.bytes.copyBytes())
        return try! parser.next()!
    }

    /// The reply behind revision and term, or the error.
    @discardableResult
    func callAsFunction(_ line: String) -> String {
        let reply = reply(line)
        return reply.errorText ?? reply.elements.dropFirst(2).map(\.shown).joined(separator: " ")
    }

    func error(_ line: String) -> TenantError? { TenantError(rawValue: self(line)) }

    func put(_ key: String, _ value: String = "v", lease: Int = 0) {
        reply("WRITE t 0 1 0 PUT \(key) \(value) \(lease) _")
    }

    /// Returns the group that the entry splits off, if any.
    @discardableResult
    func apply(_ kind: EntryKind, _ encode: (inout ByteBuffer) -> Void = { _ in }) -> SplitChild? {
        var payload = ByteBuffer()
        encode(&payload)
        var delivery = Delivery()
        state.apply(
            kind: kind.rawValue, version: EntryRecord.formatVersion, index: state.applied + 1,
            payload: payload.readable, &delivery)
        return delivery.splitChild
    }

    /// Lets time pass with a leader that logs each entry on time. Returns their number.
    @discardableResult
    func run(for milliseconds: Int64) -> Int {
        let end = state.context.keyspace.logTime + milliseconds
        var entries = wait()
        while state.context.keyspace.logTime < end {
            entries += wait(min(state.nextExpiry ?? end, end) - state.context.keyspace.logTime)
        }
        return entries
    }

    /// Lets time pass without any entry, and then applies those that a leader would propose. Returns their number.
    @discardableResult
    func wait(_ milliseconds: Int64 = 0) -> Int {
        state.context.keyspace.logTime += milliseconds
        let now = LogTime(time: state.context.keyspace.logTime)
        var entries = 0
        while state.nextExpiry ?? .max <= now.time {
            apply(.expire) { ExpirePayload(time: now, atMost: 1).encode(into: &$0) }
            entries += 1
        }
        return entries
    }

    func spill() throws {
        guard let tier = state.context.keyspace.tier else { return }
        var sweep = Sweep(bytes: .max, visits: .max, isUrgent: true, storeBytes: .max)
        while !state.context.keyspace.sweep(&sweep) { try tier.executeCommands() }
        try tier.executeCommands()
    }

    /// - Parameter meanwhile: is called once the image has begun.
    func image(meanwhile: () -> Void = {}) throws -> [UInt8] {
        var image = StateImage(of: &state)
        var bytes = ByteBuffer()
        meanwhile()
        while !image.proceed(&state.context.keyspace, into: &bytes, budget: 300) {
            if state.context.keyspace.isImageAwaitingValue {
                try state.context.keyspace.tier?.executeCommands()
            }
        }
        return bytes.copyBytes()
    }

    func load(_ image: [UInt8], afterPiece: () throws -> Void = {}) throws {
        state.reset()
        var loader = StateImageLoader()
        for start in stride(from: 0, to: image.count, by: 61) {
            let piece = Array(image[start...].prefix(61))
            try loader.load(piece.span, into: &state)
            try afterPiece()
        }
        guard loader.isComplete else { throw SnapshotContentError("incomplete") }
    }
}

extension ParsedReply {
    var shown: String {
        switch self {
        case .array(let elements): "[\(elements.map(\.shown).joined(separator: " "))]"
        case .bulk(let bytes): bytes.isEmpty ? "_" : bytes.span.text
        case .integer(let number): "\(number)"
        case .simple(let text), .error(let text): text
        case .null: "nil"
        }
    }
}
