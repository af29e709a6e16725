import Bytes
import Cluster
import Commands
import PeerProtocol
import RESP
import Raft
import Slots
import Store
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Replication
@testable import Routing

/// One replica of a group and one origin, without nodes around them. The test decides which runs of
/// commands are logged, in which order, and which answers arrive.
final class LoneGroup {
    static let origin = Origin(node: 2, boot: 9)

    var queue = CommandQueue()
    var state: ReplicatedState
    var delivery = Delivery()
    var now = Instant(nanoseconds: 1000)
    /// The last unanswered write of each session.
    var lastWrites: [SessionID: UInt64] = [:]

    init(slots: SlotRange = .all) {
        let seed = SipHash(key0: 1, key1: 2)
        let keyspace = Keyspace(ranges: [slots], hash: seed, limits: EncodingLimits())
        state = ReplicatedState(
            group: GroupID(1), slots: slots, sessionKey: seed,
            context: CommandContext(keyspace: keyspace))
    }

    static func session(_ number: Int) -> SessionID {
        SessionID(index: UInt32(number), generation: 0)
    }

    @discardableResult
    func send(_ words: [String], from session: Int) -> UInt64 {
        let packed = PackedRequest(words.map { Array($0.utf8) })
        let id = Self.session(session)
        let sequence = queue.append(
            packed.request, flags: [], database: 0, session: id, ticket: 0,
            after: lastWrites[id] ?? 0, now: now)
        lastWrites[id] = sequence
        return sequence
    }

    /// The next run of at most `limit` bytes; nil if everything was sent.
    func takeRun(limit: Int = .max) -> [UInt8]? {
        var run = ByteBuffer()
        return queue.takeRun(origin: Self.origin, limit: limit, into: &run)
            ? run.copyBytes() : nil
    }

    /// Logs and applies a run. Returns the replies that the leader sends.
    func apply(_ run: [UInt8]) -> [(sequence: UInt64, status: ReplyStatus, reply: String)] {
        var payload = ByteBuffer()
        CommandPayload.appendHeader(time: LogTime(time: 1), seed: 1, to: &payload)
        payload.append(run)
        state.apply(
            kind: EntryKind.commands.rawValue, version: EntryRecord.formatVersion,
            index: state.applied + 1, payload: payload.readable, &delivery)
        let failure = state.failure
        #expect(failure == nil)
        let bytes = state.context.reply.bytes.copyBytes()
        let replies = delivery.replies.map {
            (
                $0.sequence, $0.status,
                String(decoding: bytes[$0.start..<$0.start + $0.count], as: UTF8.self)
            )
        }
        delivery.replies.removeAll()
        state.context.reply.bytes.removeAll()
        return replies
    }

    /// Takes the leader's replies to the origin.
    func respond(_ replies: [(sequence: UInt64, status: ReplyStatus, reply: String)]) {
        for response in replies {
            if response.status == .skipped {
                if queue.isInFlight(response.sequence) { queue.restart(now: now) }
            } else if let item = queue.respond(response.sequence, now: now),
                lastWrites[item.session] == response.sequence
            {
                lastWrites[item.session] = nil
            }
        }
    }
}
