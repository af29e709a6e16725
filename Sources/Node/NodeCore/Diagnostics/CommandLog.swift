public import Bytes
internal import Commands
public import DequeModule
public import RESP
public import Settings

/// The slow commands of this node's clients, and those with large requests or replies: SLOWLOG and COMMANDLOG.
///
/// A command's time is how long its client waited for this node, from parsing to the end of the turn with the reply. The
/// engine reads no clock within a turn, so a command that may turn out slow is kept as a candidate until then. That costs
/// a copy of its first arguments, and no allocation. A slow turn delays all its commands, so that others may be logged
/// beside the one that caused it.
public struct CommandLog: ~Copyable {
    public enum Kind: Int, CaseIterable, Sendable { case slow, largeRequest, largeReply }

    /// Where a command's time went, as this node saw it.
    public struct Phases {
        /// Until the write of this node's WAL began.
        public var queue = Interval.seconds(0)
        /// The write to this node's WAL, including its fsync.
        public var sync = Interval.seconds(0)
        /// Waiting for other nodes beyond that: the majority, or the leader's reply.
        public var replication = Interval.seconds(0)
        /// The turn that executed it and sent its reply.
        public var apply = Interval.seconds(0)
    }

    public struct Entry {
        public let id: Int64
        /// In seconds since 1970.
        public let time: Int64
        /// Microseconds or bytes.
        public let value: Int64
        public let arguments: [[UInt8]]
        public let client: (address: String, name: String)
        public let phases: Phases
    }

    /// What SKEIN.TAG has said about a command.
    public struct Tag {
        /// The request id.
        public let id: String
        /// If set, the client is sent the command's phases under this number.
        public let trace: Int64?

        public init(id: String, trace: Int64?) {
            self.id = id
            self.trace = trace
        }
    }

    /// A command with its reply.
    public struct Call {
        let session: SessionID
        let since: Instant
        let repliedAt: Instant
        let replyBytes: Int
        let isLogged: Bool
        let tag: Tag?
        fileprivate var requestBytes: Int?
        fileprivate var arguments = 0..<0

        /// - Parameter isLogged: whether it went through the Raft log.
        public init(
            of session: SessionID, since: Instant, repliedAt: Instant, replyBytes: Int,
            isLogged: Bool = false, tag: Tag? = nil
        ) {
            self.tag = tag
            self.session = session
            self.since = since
            self.repliedAt = repliedAt
            self.replyBytes = replyBytes
            self.isLogged = isLogged
        }
    }

    private struct WALWrite {
        let batch: UInt64
        let start: Instant
        var end = Instant.distantFuture
    }

    /// As in Redis.
    private static let argumentsMax = 32
    private static let argumentBytesMax = 128
    private static let candidatesMax = 1024
    /// Under overload every command is slow, and to log them all would make it worse.
    private static let slowPerSecondMax = 128
    private static let writesMax = 4096

    /// `CommandSpec.mayBeSlow`, by the command's id.
    private let isCostly = CommandTable.all.map(\.mayBeSlow)
    private var directives = CommandLogDirectives()
    /// The least wait, reply and request that is of interest.
    private var waitMin = Interval(nanoseconds: .max)
    private var replyBytesMin = Int.max
    public private(set) var requestBytesMin = Int.max
    private var candidates: [Call] = []
    private var arguments = ByteBuffer()
    private var writes = Deque<WALWrite>()
    /// The current second, and the slow commands logged in it.
    private var budget = (since: Instant(nanoseconds: 0), used: 0)
    private var nextIDs = [Int64](repeating: 0, count: Kind.allCases.count)
    private var logs = [Deque<Entry>](repeating: [], count: Kind.allCases.count)
    public var latency = LatencyMonitor()
    /// The sessions that may have traced commands in flight, and when each has sent the latest.
    private var tracing: [SessionID: Instant] = [:]
    private var traced: [Call] = []

    /// Newest first.
    public func entries(_ kind: Kind) -> Deque<Entry> { logs[kind.rawValue] }

    public mutating func reset(_ kind: Kind) { logs[kind.rawValue] = [] }

    public mutating func configure(_ directives: CommandLogDirectives) {
        self.directives = directives
        latency.threshold =
            directives.latencyMilliseconds > 0
            ? .milliseconds(Int64(directives.latencyMilliseconds)) : nil
        let slow =
            directives.slowMicroseconds < 0
            ? nil : Interval.microseconds(Int64(directives.slowMicroseconds))
        waitMin = [slow, latency.threshold].compactMap { $0 }.min() ?? Interval(nanoseconds: .max)
        replyBytesMin = directives.replyBytes < 0 ? .max : directives.replyBytes
        requestBytesMin = directives.requestBytes < 0 ? .max : directives.requestBytes
    }

    // MARK: Candidates

    /// With a threshold below a millisecond, operators want to see every command.
    private var isExhaustive: Bool { waitMin < .milliseconds(1) }

    /// Whether a command that has its reply now should be added.
    @inline(__always)
    public func wants(_ command: Int, waited: Interval, replyBytes: Int, of session: SessionID)
        -> Bool
    {
        guard replyBytes < replyBytesMin, !isExhaustive else { return true }
        if !tracing.isEmpty, tracing[session] != nil { return true }
        guard isCostly[command] || waited >= waitMin && candidates.last?.session != session else {
            return false
        }
        return budget.used < Self.slowPerSecondMax && candidates.count < Self.slowPerSecondMax
    }

    public mutating func add(_ call: Call, _ request: Request) {
        add(call) { Self.abbreviate(request, into: &$0) }
    }

    /// - Parameter abbreviate: appends the arguments as `abbreviate` does.
    public mutating func add(_ call: Call, _ abbreviate: (inout ByteBuffer) -> Void) {
        if call.tag?.trace != nil { traced.append(call) }
        guard candidates.count < Self.candidatesMax else { return }
        var call = call
        let start = arguments.count
        abbreviate(&arguments)
        call.arguments = start..<arguments.count
        candidates.append(call)
    }

    /// Adds a request of at least `requestBytesMin`.
    public mutating func add(
        large request: Request, bytes: Int, of session: SessionID, now: Instant
    ) {
        var call = Call(of: session, since: now, repliedAt: now, replyBytes: 0)
        call.requestBytes = bytes
        add(call, request)
    }

    /// `count | (length | first bytes with their length) ...`, for the first arguments.
    public static func abbreviate(_ request: Request, into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(request.count))
        for at in 0..<min(request.count, argumentsMax) { abbreviate(request[at], into: &bytes) }
    }

    /// Abbreviates arguments that are encoded as in a log entry.
    public static func abbreviate(encoded: Span<UInt8>, into bytes: inout ByteBuffer) {
        var reader = ByteReader(encoded)
        do throws(DecodeError) {
            let count = try reader.readCount()
            bytes.append(varint: UInt64(count))
            for _ in 0..<min(count, argumentsMax) {
                abbreviate(try reader.readLengthPrefixed(), into: &bytes)
            }
        } catch { invariantFailed("a queued command cannot be read") }
    }

    /// Abbreviates a command whose arguments are unknown, as its name followed by the names of a transaction's
    /// commands.
    public static func abbreviate(
        _ command: UInt16, executing: [UInt16], into bytes: inout ByteBuffer
    ) {
        bytes.append(varint: UInt64(1 + executing.count))
        for at in -1..<min(executing.count, argumentsMax - 1) {
            let id = at < 0 ? command : executing[at]
            let name: StaticString =
                id == CommandStatistics.none ? "(node command)" : CommandTable.all[Int(id)].name
            for _ in 0..<2 { bytes.append(varint: UInt64(name.utf8CodeUnitCount)) }
            bytes.append(name)
        }
    }

    private static func abbreviate(_ argument: Span<UInt8>, into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(argument.count))
        bytes.append(lengthPrefixed: argument.extracting(first: argumentBytesMax))
    }

    /// The arguments as Redis shows them, without passwords.
    private func words(of call: Call) -> [[UInt8]] {
        var reader = ByteReader(arguments.readable.extracting(call.arguments))
        var words: [[UInt8]] = []
        do throws(DecodeError) {
            let count = try reader.readCount()
            while reader.remaining > 0 {
                let length = try reader.readCount()
                var word = try reader.readLengthPrefixed().copied
                if length > word.count { word += "... (\(length - word.count) more bytes)".utf8 }
                words.append(word)
            }
            words = Redaction.redacted(words)
            if count > words.count {
                words[words.count - 1] = Array(
                    "... (\(count - words.count + 1) more arguments)".utf8)
            }
        } catch { invariantFailed("a candidate's arguments cannot be read") }
        return words
    }

    // MARK: The WAL

    public mutating func walWriteBegan(_ batch: UInt64, now: Instant) {
        if writes.count == Self.writesMax { writes.removeFirst() }
        writes.append(WALWrite(batch: batch, start: now))
    }

    public mutating func walWritesEnded(upTo batch: UInt64, now: ClockReading) {
        var at = writes.count - 1
        while at >= 0, writes[at].end == .distantFuture {
            if writes[at].batch <= batch {
                writes[at].end = now.boot
                latency.add("aof-fsync-always", now.boot - writes[at].start, now: now)
            }
            at -= 1
        }
    }

    private func phases(of call: Call, end: Instant) -> Phases {
        var phases = Phases(replication: call.repliedAt - call.since, apply: end - call.repliedAt)
        guard call.isLogged else { return phases }
        // The command is in the first write that began after it was queued, unless that is forgotten.
        let at = writes.lastIndex { $0.start < call.since }.map { $0 + 1 } ?? 0
        guard at < writes.count, at > 0 || writes.count < Self.writesMax,
            writes[at].start <= call.repliedAt
        else { return phases }
        let synced = min(writes[at].end, call.repliedAt)
        phases.queue = writes[at].start - call.since
        phases.sync = synced - writes[at].start
        phases.replication = call.repliedAt - synced
        return phases
    }

    // MARK: The end of a turn

    /// The session has sent a command whose phases it wants.
    public mutating func trace(_ session: SessionID, now: Instant) { tracing[session] = now }

    /// Calls `body` with the session, the token and the phases of each traced command that has its reply.
    public mutating func takeTraces(at end: Instant, _ body: (SessionID, Int64, Phases) -> Void) {
        guard !traced.isEmpty else { return }
        for call in traced { body(call.session, call.tag?.trace ?? 0, phases(of: call, end: end)) }
        traced.removeAll(keepingCapacity: true)
    }

    /// Call now and then.
    public mutating func forgetIdleTracers(now: Instant) {
        if !tracing.isEmpty { tracing = tracing.filter { now - $0.value < .seconds(30) } }
    }

    /// Logs the candidates that have reached a threshold by `end`.
    ///
    /// - Parameter client: the address and the name of a session.
    public mutating func settle(
        at end: Instant, now: ClockReading, client: (SessionID) -> (address: String, name: String)
    ) {
        if budget.used > 0, end - budget.since >= .seconds(1) { budget.used = 0 }
        guard !candidates.isEmpty else { return }
        func log(_ call: Call, _ kind: Kind, _ value: Int, keeping count: Int) {
            var client = client(call.session)
            // Names have no spaces, and every library shows this field.
            if let tag = call.tag {
                client.name += (client.name.isEmpty ? "" : " ") + "request=\(tag.id)"
            }
            let entry = Entry(
                id: nextIDs[kind.rawValue], time: now.wall / 1000, value: Int64(value),
                arguments: words(of: call),
                client: client, phases: phases(of: call, end: end))
            nextIDs[kind.rawValue] += 1
            logs[kind.rawValue].prepend(entry)
            logs[kind.rawValue].removeLast(max(0, logs[kind.rawValue].count - count))
        }
        for at in candidates.indices {
            let call = candidates[at]
            if let bytes = call.requestBytes {
                log(call, .largeRequest, bytes, keeping: directives.requestCount)
                continue
            }
            if call.replyBytes >= replyBytesMin {
                log(call, .largeReply, call.replyBytes, keeping: directives.replyCount)
            }
            guard end - call.since >= waitMin else { continue }
            latency.add("command", end - call.since, now: now)
            budget = (budget.used == 0 ? end : budget.since, budget.used + 1)
            let microseconds = Int((end - call.since).nanoseconds / 1000)
            guard directives.slowMicroseconds >= 0, microseconds >= directives.slowMicroseconds
            else { continue }
            log(call, .slow, microseconds, keeping: directives.slowCount)
        }
        candidates.removeAll(keepingCapacity: true)
        arguments.removeAll(keepingCapacityUpTo: 1 << 16)
    }
}
