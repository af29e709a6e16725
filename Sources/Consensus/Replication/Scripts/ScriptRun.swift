internal import Bytes
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Scripting
internal import Store

/// What a leader logs in place of a command that runs scripts, as its arguments:
///
///     u8 parts | [large command: its `LargeReference`] | [SKEIN.ONCE: session | sequence | u64 digest] |
///     u32 digest of the effects' replies | count | effect ... | [`CallReport`] |
///     [messages: length | `Announcement` ...] | reply
///
/// The effects are the write commands that the scripts called (`ScriptEffects`). Replicas execute them
/// instead of the scripts. They meet exactly the state that the scripts saw, because the leader runs
/// scripts only when everything that it has proposed is applied.
///
/// A long record goes ahead in fragments, with the leader as their origin. The command then has the flag
/// `large`, and as arguments that origin and the reference.
enum ScriptRun {
    /// Long records have numbers from here on, and clients' large commands lower ones.
    static let recordNumbers: UInt64 = 1 << 63

    /// Database, flags and seed, in front of an effect's arguments.
    static let effectHeadBytes = 10

    private struct Parts: OptionSet {
        let rawValue: UInt8
        static let large = Parts(rawValue: 1)
        static let once = Parts(rawValue: 2)
        static let messages = Parts(rawValue: 4)
        static let calls = Parts(rawValue: 8)
    }

    static func encode(
        _ effects: borrowing ScriptEffects, reply: Span<UInt8>, large: LargeReference?,
        once: OnceRequest?, into bytes: inout ByteBuffer
    ) {
        var parts: Parts = []
        if large != nil { parts.insert(.large) }
        if once != nil { parts.insert(.once) }
        if !effects.published.isEmpty { parts.insert(.messages) }
        if !effects.calls.isEmpty { parts.insert(.calls) }
        bytes.append(parts.rawValue)
        if let large { large.encode(into: &bytes) }
        once?.encode(into: &bytes)
        bytes.append(littleEndian: effects.digest)
        bytes.append(varint: UInt64(effects.count))
        bytes.append(effects.bytes.readable)
        if !effects.calls.isEmpty { effects.calls.encode(into: &bytes) }
        if !effects.published.isEmpty { bytes.append(lengthPrefixed: effects.published.readable) }
        bytes.append(reply)
    }

    /// The head of a record; the reader is then at the first effect.
    struct Head {
        var large: LargeReference?
        var once: OnceRequest?
        var digest: UInt32
        var count: Int
        var hasCalls: Bool
        var hasMessages: Bool

        init(from reader: inout ByteReader) throws(DecodeError) {
            let parts = Parts(rawValue: try reader.read())
            if parts.contains(.large) {
                large = LargeReference(
                    command: try reader.readVarint(), length: try reader.readVarint())
            }
            if parts.contains(.once) {
                once = try OnceRequest(from: &reader)
            }
            digest = try reader.read()
            count = try reader.readCount()
            hasCalls = parts.contains(.calls)
            hasMessages = parts.contains(.messages)
        }
    }
}

extension ReplicatedState {
    /// Executes what a script wrote, and repeats its reply.
    mutating func applyRun(
        _ command: borrowing LoggedCommand, origin: Origin
    ) throws(DecodeError) -> ReplyStatus {
        guard command.flags.contains(.large) else {
            try applyRun(command.arguments, origin: origin)
            return .complete
        }
        var reader = ByteReader(command.arguments)
        let node: UInt16 = try reader.readNumber("leader")
        let leader = Origin(node: node, boot: try reader.readVarint())
        let reference = LargeReference(
            command: try reader.readVarint(), length: try reader.readVarint())
        guard let owner = reassembly.take(origin: leader, reference: reference) else {
            context.reply.error(text: Self.givenUpError)
            return .complete
        }
        context.argumentOwner = owner
        defer { context.argumentOwner = nil }
        try applyRun(owner.span, origin: origin)
        return .complete
    }

    private mutating func applyRun(_ record: Span<UInt8>, origin: Origin) throws(DecodeError) {
        var reader = ByteReader(record)
        let head = try ScriptRun.Head(from: &reader)
        if let large = head.large { _ = reassembly.take(origin: origin, reference: large) }
        // Nobody gets the replies to the effects.
        swap(&effectReplies, &context.reply)
        defer { swap(&effectReplies, &context.reply) }
        // The leader has charged them.
        context.allocation.enforcement = .none
        defer { context.allocation.enforcement = .both }
        var digest: UInt32 = 0
        for _ in 0..<head.count { try applyEffect(&reader, &digest) }
        if digest != head.digest { differingRuns += 1 }
        let calls = try head.hasCalls ? CallReport.read(from: &reader) : reader.readBytes(0)
        let messages = try head.hasMessages ? reader.readLengthPrefixed() : reader.readBytes(0)
        Announcement.begin(&effectReplies.bytes, calls: calls, messages: messages)
        let rest = reader.remaining
        let text = try reader.readBytes(rest)
        effectReplies.raw(text)
        guard let once = head.once, let session = OnceSession(once.session.span, sessionKey) else {
            return
        }
        // The leader has seen that the request is new. Only its session may be gone since then.
        let admission = sessions.admit(
            session, once.sequence, digest: once.digest, at: context.keyspace.logTime)
        guard admission == .fresh else { return }
        let isKept = text.count <= ReplicationLimits.keptReplyBytesMax
        sessions.record(
            session, once.sequence, digest: once.digest, reply: isKept ? text.copied : nil)
    }

    private mutating func applyEffect(
        _ reader: inout ByteReader, _ digest: inout UInt32
    ) throws(DecodeError) {
        let database = Int(try reader.read(UInt8.self))
        let flags = ScriptEffects.Flags(rawValue: try reader.read())
        guard database < Keyspace.databaseCount else { throw .invalid("database") }
        context.database = database
        context.reply.version = flags.contains(.resp3) ? .three : .two
        context.isInScript = flags.contains(.inScript)
        defer { context.isInScript = false }
        context.random = SeededGenerator(seed: try reader.read())
        // The leader has already checked the total effort.
        context.lookedAt = 0
        context.reply.bytes.removeAll(keepingCapacityUpTo: ScriptEffects.digestedBytesMax)
        // With this margin nothing is cut that belongs to the digest.
        context.reply.limitReply(to: ScriptEffects.digestedBytesMax + 128)
        var decoder = ArgumentDecoder()
        swap(&decoder, &arguments)
        defer { swap(&decoder, &arguments) }
        let left = reader.remaining
        var ahead = reader
        let length = try decoder.decode(try ahead.readBytes(left))
        let request = decoder.request(over: try reader.readBytes(length))
        guard case .found(let spec) = CommandTable.resolve(request), case .some = spec.handler
        else { throw .invalid("effect") }
        if spec.script != nil {
            try context.scripts.adopt(request)
            // A script is known by its digest, so one more changes no result.
            if request.matches(0, "function") { context.history?.noteWriteOfAll() }
        } else {
            _ = spec.run(&context, request)
        }
        let bytes = context.reply.bytes.readable
        let count = min(bytes.count, ScriptEffects.digestedBytesMax)
        digest = CRC32C.checksum(bytes.extracting(0..<count), continuing: digest)
    }
}
