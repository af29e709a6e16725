public import Bytes
internal import DequeModule
public import NodeCore
public import RESP
public import Replication

/// This node's clients that wait in blocking commands for keys of one group.
///
/// The group's leader is told who begins and ends to wait (`WaiterNews`), and everything again when another
/// node leads or the link is new. The answer comes from this node's replica or from the leader. A wait that
/// ends early stays here until the leader confirms that no element is on its way to the client.
///
/// The leader confirms each beginning and each end. What it has not confirmed for long is told again.
public struct BlockedClients: ~Copyable {
    public enum End { case timeout, unblocked }

    public struct Client {
        public let session: SessionID
        public let ticket: UInt32
        /// Its place in the command table.
        public let command: UInt16
        public let since: Instant
        public let deadline: Instant
        let isRESP3: Bool
        /// The command as in a run.
        public fileprivate(set) var bytes: [UInt8]
        public fileprivate(set) var end: End?
        /// The leader has found nothing for the client.
        public fileprivate(set) var hasWaited = false
    }

    public static let unblockedReply = Array(
        "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n".utf8)

    private var clients: [UInt64: Client] = [:]
    public private(set) var byteCount = 0
    private var last: UInt64 = 0
    /// The numbers that need no answer any more.
    private var answered = NumberSet()
    private var nextRange = 0
    /// What the leader has not been told yet.
    private var news = Deque<(kind: WaiterNews, number: UInt64)>()
    /// Increased when everything is told again.
    private var epoch: UInt64 = 1
    /// What the leader was told, in order of time, with some that it has confirmed since.
    private var unconfirmed = Deque<(since: Instant, number: UInt64)>()
    /// In order of time. Most clients of a program have one timeout, so new ones come last.
    private var deadlines = Deque<(at: Instant, number: UInt64)>()
    /// The waits that end, in order of time.
    private var ending = Deque<(since: Instant, number: UInt64)>()

    public var count: Int { clients.count }
    public var hasNews: Bool { !news.isEmpty }
    public subscript(number: UInt64) -> Client? { clients[number] }
    public func awaits(_ number: UInt64) -> Bool { clients[number] != nil }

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

    /// Begins a wait, or goes on with one for keys that have come from another group.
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
        // The wait ended on its way here. This group's leader must confirm that there is nothing.
        if let reason = client.end { _ = end(last, reason, now: now) }
        return last
    }

    /// Where a deadline is, or belongs.
    private func position(of deadline: Instant, _ number: UInt64) -> Int {
        guard let latest = deadlines.last, (deadline, number) <= latest else {
            return deadlines.count
        }
        var (low, high) = (0, deadlines.count)
        while low < high {
            let middle = (low + high) / 2
            if deadlines[middle] < (deadline, number) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Takes note of an answer; nil if it came before.
    public mutating func answer(_ number: UInt64) -> Client? {
        guard let client = clients.removeValue(forKey: number) else { return nil }
        byteCount -= client.bytes.count
        answered.insert(number..<number + 1)
        forgetDeadline(of: client, number)
        return client
    }

    private mutating func forgetDeadline(of client: Client, _ number: UInt64) {
        let at = position(of: client.deadline, number)
        if at < deadlines.count, deadlines[at].number == number { deadlines.remove(at: at) }
    }

    /// The leader has nothing for a client, who waits from now on.
    ///
    /// - Parameter command: what the client waits with; empty if that is the command it has sent. `$` in an
    ///   XREAD has become an id, which the next leader must know, too.
    public mutating func noteWaiting(_ number: UInt64, _ command: Span<UInt8>) {
        guard let client = clients[number] else { return }
        if !command.isEmpty {
            byteCount += command.count - client.bytes.count
            clients[number]?.bytes = command.copied
        }
        clients[number]?.hasWaited = true
        clients[number]?.bytes[LoggedCommand.flagsOffset] |= LoggedCommand.Flags.hasWaited.rawValue
    }

    // MARK: Ends

    /// Ends a wait. False if it ends already.
    public mutating func end(_ number: UInt64, _ end: End, now: Instant) -> Bool {
        guard let client = clients[number], client.end == nil else { return false }
        clients[number]?.end = end
        forgetDeadline(of: client, number)
        news.append((.ends, number))
        unconfirmed.append((now, number))
        ending.append((now, number))
        return true
    }

    /// The client is gone, and nobody waits for the answer.
    public mutating func abandon(_ number: UInt64) {
        if answer(number) != nil { news.append((.isGone, number)) }
    }

    /// Whether a leader's word that a wait has ended is current. An older one may come late, when another
    /// leader already serves the client.
    func isCurrent(_ end: Span<UInt8>) throws(DecodeError) -> Bool {
        var reader = ByteReader(end)
        return try reader.readVarint() == epoch
    }

    /// Ends the waits whose time is over.
    mutating func expire(now: Instant) {
        while let first = deadlines.first, first.at <= now {
            _ = end(first.number, .timeout, now: now)
        }
    }

    /// Ends all waits, because the group is leaving this node.
    mutating func endAll(now: Instant) {
        for number in clients.keys.sorted() { _ = end(number, .timeout, now: now) }
    }

    /// Gives up a wait that was to end at `limit` or earlier, and that no leader has confirmed.
    mutating func giveUp(since limit: Instant) -> Client? {
        while let first = ending.first {
            if clients[first.number] != nil {
                guard first.since <= limit else { return nil }
                ending.removeFirst()
                news.append((.isGone, first.number))
                return answer(first.number)
            }
            ending.removeFirst()
        }
        return nil
    }

    /// Tells the leader again what it has not confirmed since `limit` or longer.
    mutating func repeatUnconfirmed(since limit: Instant, now: Instant) {
        while let first = unconfirmed.first, first.since <= limit {
            unconfirmed.removeFirst()
            guard let client = clients[first.number], client.end != nil || !client.hasWaited else {
                continue
            }
            unconfirmed.append((now, first.number))
            // Nobody was there to be told.
            if news.count > clients.count { continue }
            news.append((.begins, first.number))
            if client.end != nil { news.append((.ends, first.number)) }
        }
    }

    /// When a wait is over, its end is given up, or something must be told again.
    ///
    /// - Parameters:
    ///   - patience: with a leader's confirmation.
    ///   - longest: until an end is given up.
    public func nextDeadline(patience: Interval, longest: Interval) -> Instant {
        // `first` would allocate in debug builds.
        var next = deadlines.isEmpty ? Instant.distantFuture : deadlines[0].at
        if !ending.isEmpty { next = min(next, ending[0].since + longest) }
        if !unconfirmed.isEmpty { next = min(next, unconfirmed[0].since + patience) }
        return next
    }

    // MARK: News

    /// The leader is another one, or may have missed something: it will be told everything again.
    public mutating func restart() {
        epoch += 1
        news.removeAll()
        for number in clients.keys.sorted() {
            news.append((.begins, number))
            if clients[number]?.end != nil { news.append((.ends, number)) }
        }
    }

    /// Moves news into `output`, about `limit` bytes. False if there are none.
    mutating func takeNews(limit: Int, now: Instant, into output: inout ByteBuffer) -> Bool {
        guard !news.isEmpty else { return false }
        output.append(varint: epoch)
        if nextRange >= answered.ranges.count { nextRange = 0 }
        answered.part(from: nextRange, atMost: RunHeader.rangesMax).encode(into: &output)
        nextRange += RunHeader.rangesMax
        let start = output.count
        while output.count - start < limit, let (kind, number) = news.popFirst() {
            guard kind == .begins else {
                kind.encode(number, into: &output)
                continue
            }
            // Answered before anybody was told.
            guard let client = clients[number] else { continue }
            WaiterNews.encodeBeginning(
                of: number, waited: now - client.since, client.bytes.span, into: &output)
        }
        return true
    }

    // MARK: Invariants

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for client in clients.values { counts[client.session, default: 0] += 1 }
    }

    public func checkInvariants() {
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
            invariant(!answered.contains(number), "a client waits for an answer that it has")
        }
    }
}
