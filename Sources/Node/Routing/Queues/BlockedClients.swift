public import Bytes
internal import DequeModule
public import NodeCore
public import RESP
public import Replication

/// This node's clients that wait in blocking commands for keys of one group.
///
/// The group's leader is told which clients start and stop waiting (`WaiterUpdate`). Everything is retransmitted when the
/// leader or the link changes. The reply comes from this node's replica or from the leader. A wait that ends early
/// stays here until the leader confirms that no element is in flight to the client.
///
/// The leader confirms the start and the end of each wait. Unconfirmed news is retransmitted after a timeout.
public struct BlockedClients: ~Copyable {
    public enum End {
        case timeout, unblocked
        /// The user has lost the permission for the command.
        case denied
        /// `import-mode` has begun.
        case readOnly
        /// The connection is draining. As in Redis, the client sees it close, and no reply.
        case closing

        /// The error that the client gets; nil if it gets the command's reply for a timeout.
        public var reply: [UInt8]? {
            switch self {
            case .timeout: nil
            case .closing: []
            case .unblocked: Array("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n".utf8)
            case .readOnly:
                Array("-UNBLOCKED the cluster has become read-only (import-mode)\r\n".utf8)
            case .denied: Array("-\(Self.deniedError)\r\n".utf8)
            }
        }

        public static let deniedError =
            "NOPERM this user has lost the permission for the command in which it was blocked"
    }

    public struct Client {
        public let session: SessionID
        public let ticket: UInt32
        /// The index in the command table.
        public let command: UInt16
        let since: Instant
        public let deadline: Instant
        let isRESP3: Bool
        /// The command, encoded as in a run.
        fileprivate(set) var bytes: [UInt8]
        public fileprivate(set) var end: End?
        /// See `revoke`.
        fileprivate var isRevoked = false
        /// The leader has found nothing for the client.
        public fileprivate(set) var hasWaited = false

        /// The queue item through which the client gets the reply to its command.
        public func item(queuedAt: Instant) -> CommandQueue.Item {
            CommandQueue.Item(
                session: session, ticket: ticket, command: command, queuedAt: queuedAt)
        }
    }

    private var clients: [UInt64: Client] = [:]
    public private(set) var byteCount = 0
    private var last: UInt64 = 0
    /// The numbers that need no reply any more.
    private(set) var replied = NumberSet()
    private var nextRange = 0
    /// What the leader has not been told yet.
    private var news = Deque<(kind: WaiterUpdate, number: UInt64)>()
    /// Incremented whenever everything is retransmitted.
    private var epoch: UInt64 = 1
    /// The newest wait that the leader was told of in this epoch, and the age that was reported for it.
    private var newest: (since: Instant, age: Interval)?
    /// News awaiting confirmation, oldest first. Some entries may have been confirmed since.
    private var unconfirmed = Deque<(since: Instant, number: UInt64)>()
    /// Sorted by time. An application's clients mostly use the same timeout, so new deadlines usually go last.
    private var deadlines = Deque<(at: Instant, number: UInt64)>()
    /// Waits whose end the leader has yet to confirm, oldest first.
    private var ending = Deque<(since: Instant, number: UInt64)>()

    var count: Int { clients.count }
    /// The numbers of all waits, ascending.
    public var numbers: [UInt64] { clients.keys.sorted() }
    var hasNews: Bool { !news.isEmpty }
    public subscript(number: UInt64) -> Client? { clients[number] }
    func awaits(_ number: UInt64) -> Bool { clients[number] != nil }

    /// Whether the number was given to a client.
    func isKnown(_ number: UInt64) -> Bool { number > 0 && number <= last }

    // MARK: Waiting

    /// Begins a wait and returns its number.
    public mutating func add(
        _ request: Request, flags: LoggedCommand.Flags, database: Int, session: SessionID,
        ticket: UInt32, command: UInt16, timeout: Interval?, now: Instant
    ) -> UInt64 {
        var bytes = ByteBuffer()
        LoggedCommand.encodeHead(
            flags: flags, database: database, argumentBytes: encodedArgumentsCount(of: request),
            into: &bytes)
        encodeArguments(of: request, into: &bytes)
        return add(
            Client(
                session: session, ticket: ticket, command: command, since: now,
                deadline: timeout.map { now + $0 } ?? .distantFuture,
                isRESP3: flags.contains(.resp3), bytes: bytes.copyBytes()), now: now)
    }

    /// Begins a wait, or resumes one whose keys have moved here from another group. Returns its number.
    public mutating func add(_ client: Client, now: Instant) -> UInt64 {
        last += 1
        clients[last] = client
        clients[last]?.end = nil
        byteCount += client.bytes.count
        news.append((.begins, last))
        unconfirmed.append((now, last))
        if client.deadline != .distantFuture {
            deadlines.insert((client.deadline, last), at: position(of: client.deadline, last))
        }
        // The wait ended during the move. This group's leader must confirm that it has no element for the client.
        if let reason = client.end { _ = end(last, reason, now: now) }
        return last
    }

    /// Where a deadline is, or belongs.
    private func position(of deadline: Instant, _ number: UInt64) -> Int {
        guard let latest = deadlines.last, (deadline, number) <= latest else {
            return deadlines.count
        }
        return deadlines.indices.partitionPoint { deadlines[$0] >= (deadline, number) }
    }

    /// Removes and returns the client that a reply is for; nil if the reply is a duplicate.
    mutating func respond(_ number: UInt64) -> Client? {
        guard let client = clients.removeValue(forKey: number) else { return nil }
        byteCount -= client.bytes.count
        replied.insert(number..<number + 1)
        forgetDeadline(of: client, number)
        return client
    }

    private mutating func forgetDeadline(of client: Client, _ number: UInt64) {
        let at = position(of: client.deadline, number)
        if at < deadlines.count, deadlines[at].number == number { deadlines.remove(at: at) }
    }

    /// The leader has no element for the client, which is now blocked.
    ///
    /// - Parameter command: the rewritten command; empty if unchanged. For example, `$` in an XREAD is resolved to an
    ///   id, which the next leader must know too.
    public mutating func noteWaiting(_ number: UInt64, _ command: Span<UInt8>) {
        guard let client = clients[number] else { return }
        if !command.isEmpty {
            byteCount += command.count - client.bytes.count
            clients[number]?.bytes = command.copied
        }
        clients[number]?.hasWaited = true
        clients[number]?.bytes[LoggedCommand.flagsOffset] |= LoggedCommand.Flags.hasWaited.byte
    }

    /// Tells the leader that the client still waits for the element that was offered to it.
    public mutating func acceptOffer(_ number: UInt64) {
        if awaits(number) { news.append((.accepts, number)) }
    }

    // MARK: Ends

    /// Ends a wait. Returns false if the wait is unknown or already ending.
    public mutating func end(_ number: UInt64, _ end: End, now: Instant) -> Bool {
        guard let client = clients[number], client.end == nil else { return false }
        clients[number]?.end = end
        forgetDeadline(of: client, number)
        news.append((.ends, number))
        unconfirmed.append((now, number))
        ending.append((now, number))
        return true
    }

    /// Keeps the leader from giving one last element to a client whose wait is ending.
    public mutating func revoke(_ number: UInt64) {
        guard let client = clients[number], !client.isRevoked else { return }
        invariant(client.end != nil, "a wait is revoked before it ends")
        clients[number]?.isRevoked = true
        news.append((.isRevoked, number))
    }

    /// The client is gone, and nobody waits for the reply.
    public mutating func abandon(_ number: UInt64) {
        if respond(number) != nil { news.append((.isGone, number)) }
    }

    /// Whether a leader's confirmation that a wait has ended is current. A stale one may arrive when another leader is
    /// already serving the client.
    func isCurrent(_ end: Span<UInt8>) throws(DecodeError) -> Bool {
        var reader = ByteReader(end)
        return try reader.readVarint() == epoch
    }

    /// Ends the waits that have timed out.
    public mutating func expire(now: Instant) {
        while let first = deadlines.first, first.at <= now {
            _ = end(first.number, .timeout, now: now)
        }
    }

    /// Ends all waits, because the group is leaving this node.
    public mutating func endAll(now: Instant) {
        for number in numbers { _ = end(number, .timeout, now: now) }
    }

    /// Gives up on a wait that was ended at `limit` or earlier, if no leader has confirmed its end.
    public mutating func giveUp(since limit: Instant) -> Client? {
        while let first = ending.first {
            if clients[first.number] != nil {
                guard first.since <= limit else { return nil }
                ending.removeFirst()
                news.append((.isGone, first.number))
                return respond(first.number)
            }
            ending.removeFirst()
        }
        return nil
    }

    /// Retransmits news from `limit` or earlier that the leader has not confirmed.
    public mutating func repeatUnconfirmed(since limit: Instant, now: Instant) {
        while let first = unconfirmed.first, first.since <= limit {
            unconfirmed.removeFirst()
            guard let client = clients[first.number], client.end != nil || !client.hasWaited else {
                continue
            }
            unconfirmed.append((now, first.number))
            // The earlier news has not even been sent yet.
            if news.count > clients.count { continue }
            news.append((.begins, first.number))
            if client.end != nil { news.append((.ends, first.number)) }
        }
    }

    /// The next time a wait times out, an unconfirmed end is given up on, or news must be retransmitted.
    ///
    /// - Parameters:
    ///   - timeout: how long to wait for the leader's confirmation before retransmitting.
    ///   - longest: how long to wait for the confirmation of an end before giving up.
    func nextDeadline(timeout: Interval, longest: Interval) -> Instant {
        // `first` would allocate in debug builds.
        var next = deadlines.isEmpty ? Instant.distantFuture : deadlines[0].at
        if !ending.isEmpty { next = min(next, ending[0].since + longest) }
        if !unconfirmed.isEmpty { next = min(next, unconfirmed[0].since + timeout) }
        return next
    }

    // MARK: News

    /// Whether a retransmission timer is running.
    var awaitsConfirmation: Bool { !unconfirmed.isEmpty }

    /// Queues all news for retransmission, because the leader has changed or may have missed some.
    mutating func restart() {
        epoch += 1
        newest = nil
        // The leader may be the same as before. It would keep offering elements to a client that is gone.
        news.removeAll { $0.kind != .isGone }
        for number in numbers {
            news.append((.begins, number))
            if clients[number]?.end != nil { news.append((.ends, number)) }
        }
    }

    /// Moves about `limit` bytes of news into `output`. Returns false if there is none.
    mutating func takeNews(limit: Int, now: Instant, into output: inout ByteBuffer) -> Bool {
        guard !news.isEmpty else { return false }
        output.append(varint: epoch)
        if nextRange >= replied.ranges.count { nextRange = 0 }
        replied.part(from: nextRange, atMost: RunHeader.rangesMax).encode(into: &output)
        nextRange += RunHeader.rangesMax
        let start = output.count
        while output.count - start < limit, let (kind, number) = news.popFirst() {
            guard kind == .begins else {
                kind.encode(number, into: &output)
                continue
            }
            // The wait was over before the leader was told of it.
            guard let client = clients[number] else { continue }
            let age = reportAge(since: client.since, now: now)
            WaiterUpdate.encodeBeginning(of: number, waited: age, client.bytes.span, into: &output)
            // In the same frame, or the leader could serve the client in between.
            if client.isRevoked { WaiterUpdate.isRevoked.encode(number, into: &output) }
        }
        return true
    }

    /// Returns the age to report for a wait: no more than was reported for an older one.
    ///
    /// The leader orders waits by their arrival time minus their age. Frames that were sent apart can arrive together,
    /// and a greater age would then put the newer wait first. A wait that is older than the newest one reported, as after
    /// a move between groups, keeps its true age.
    private mutating func reportAge(since: Instant, now: Instant) -> Interval {
        var age = now - since
        if let newest {
            guard since >= newest.since else { return age }
            age = min(age, newest.age)
        }
        newest = (since, age)
        return age
    }

    // MARK: Invariants

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for client in clients.values { counts[client.session, default: 0] += 1 }
    }

    func checkInvariants() {
        invariant(
            byteCount == clients.values.reduce(0) { $0 + $1.bytes.count },
            "blocked clients miscount their bytes")
        invariant(
            deadlines.count
                == clients.values.count { $0.end == nil && $0.deadline != .distantFuture },
            "a deadline that belongs to no wait, or a wait without its deadline")
        for at in deadlines.indices.dropFirst() {
            invariant(deadlines[at - 1] < deadlines[at], "deadlines out of order")
        }
        for number in clients.keys {
            invariant(!replied.contains(number), "a client waits for a reply that it has")
        }
    }
}
