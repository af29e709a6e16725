internal import Access
internal import Bytes
internal import Commands
internal import NodeCore
internal import RESP
internal import Slots

/// One measurement of HOTKEYS: the traffic and the CPU time that this node's clients cause, by key.
///
/// The engine reads no clock between commands, so each call counts with its command's mean time in `CommandStatistics`.
/// A cost is divided evenly among the command's keys.
///
/// A profile shares no table with `HotKeys`, whose rates decay and whose sampling the console can start: each would disturb the
/// other.
final class KeyProfile {
    /// Further keys of a command, and longer ones, count only in the totals.
    private static let keysMax = 64
    private static let keyBytesMax = 512
    private static let pendingBytesMax = 4 << 20

    private struct Cost {
        var nanoseconds = 0
        var bytes = 0

        mutating func add(_ other: Cost) {
            nanoseconds += other.nanoseconds
            bytes += other.bytes
        }
    }

    /// What a command's costs count for.
    private struct Target {
        var isSampled: Bool
        var isSelected = false
        var keys: [[UInt8]] = []
        /// The number of keys, including those left out of `keys`.
        var shares = 0

        var byteCount: Int { keys.reduce(96) { $0 + $1.count + 48 } }
    }

    private struct Ticket: Hashable {
        let session: SessionID
        let number: UInt32
    }

    private struct Reading {
        let now: ClockReading
        /// Microseconds of the process.
        let user, system: Int64

        init(_ context: borrowing NodeContext) {
            now = context.now
            user = context.diagnostics.host.userTime
            system = context.diagnostics.host.systemTime
        }
    }

    private let options: KeyProfileOptions
    private let start: Reading
    private var end: Reading?
    private var random = SeededGenerator(seed: 0)
    private var all = Cost(), selected = Cost(), sampled = Cost()
    private var byTime = HeavyHitters(), byBytes = HeavyHitters()
    /// The commands in flight, whose replies are yet to be counted.
    private var pending: [Ticket: Target] = [:]
    private var pendingBytes = 0

    init(_ options: KeyProfileOptions, _ context: borrowing NodeContext) {
        self.options = options
        start = Reading(context)
    }

    var isActive: Bool { end == nil }

    func stop(_ context: borrowing NodeContext) {
        end = Reading(context)
        pending = [:]
    }

    func stopIfDue(_ context: borrowing NodeContext) {
        guard isActive, let seconds = options.seconds else { return }
        if context.now.boot - start.now.boot >= .seconds(Int64(seconds)) { stop(context) }
    }

    /// Counts a command that was served in place, or that is now the session's last in flight if `replyBytes` is 0.
    func note(
        _ request: Request, replyBytes: Int, of session: borrowing Session,
        _ context: borrowing NodeContext
    ) {
        guard isActive else { return }
        let target = count(request, isSampled: draw(), context)
        if replyBytes > 0 {
            charge(Cost(bytes: replyBytes), to: target)
        } else {
            awaitReply(target, of: session)
        }
    }

    /// Counts a transaction that has started. Its reply is divided among the keys of all its commands.
    func note(
        _ transaction: TransactionQueue, of session: borrowing Session,
        _ context: borrowing NodeContext
    ) {
        guard isActive else { return }
        var whole = Target(isSampled: draw())
        for position in transaction.commands.indices where transaction.refusals[position] == nil {
            transaction.withRequest(at: position) { request, _ in
                let part = count(request, isSampled: whole.isSampled, context)
                whole.keys += part.keys.prefix(Self.keysMax - whole.keys.count)
                whole.shares += part.shares
                if part.isSelected { whole.isSelected = true }
            }
        }
        awaitReply(whole, of: session)
    }

    func noteReply(bytes: Int, to session: SessionID, ticket: UInt32) {
        guard let target = pending.removeValue(forKey: Ticket(session: session, number: ticket))
        else { return }
        pendingBytes -= target.byteCount
        charge(Cost(bytes: bytes), to: target)
    }

    private func draw() -> Bool { random.below(UInt64(options.ratio)) == 0 }

    private func awaitReply(_ target: Target, of session: borrowing Session) {
        // Commands that time out leave their entries behind.
        if pendingBytes > Self.pendingBytesMax { (pending, pendingBytes) = ([:], 0) }
        pending[Ticket(session: session.id, number: session.pipeline.nextTicket &- 1)] = target
        pendingBytes += target.byteCount
    }

    private func count(_ request: Request, isSampled: Bool, _ context: borrowing NodeContext)
        -> Target
    {
        var target = Target(isSampled: isSampled)
        var cost = Cost(bytes: Self.headerBytes(request.count))
        for at in 0..<request.count {
            cost.bytes += Self.headerBytes(request[at].count) + request[at].count + 2
        }
        if case .found(let spec) = CommandTable.resolve(request) {
            let row = context.diagnostics.commands.rows[spec.id]
            cost.nanoseconds = Int(row.nanoseconds / max(1, row.calls))
        }
        HotKeys.forEachKey(of: request) { key in
            target.shares += 1
            if let slots = options.slots, !slots.contains(Int(HashSlot.of(key: key).raw)) { return }
            target.isSelected = true
            guard isSampled, target.keys.count < Self.keysMax, key.count <= Self.keyBytesMax else {
                return
            }
            target.keys.append(key.copied)
        }
        charge(cost, to: target)
        return target
    }

    /// The length of the line that announces an array or a string in RESP.
    private static func headerBytes(_ count: Int) -> Int { String(count).utf8.count + 3 }

    private func charge(_ cost: Cost, to target: Target) {
        all.add(cost)
        if target.isSelected { selected.add(cost) }
        if target.isSelected, target.isSampled { sampled.add(cost) }
        for key in target.keys {
            if options.ranksByTime { byTime.add(key, weight: cost.nanoseconds / target.shares) }
            if options.ranksByBytes { byBytes.add(key, weight: cost.bytes / target.shares) }
        }
    }

    /// The reply to HOTKEYS GET, without the keys that the user may not read.
    func write(for user: User?, to reply: inout ReplyWriter, _ context: borrowing NodeContext) {
        let now = Reading(context)
        let totals = totals(until: end ?? now)
        let rankings = [
            (isShown: options.ranksByTime, "by-cpu-time-us", byTime, 1000),
            (isShown: options.ranksByBytes, "by-net-bytes", byBytes, 1),
        ].filter(\.isShown)
        reply.array(1)
        reply.map(3 + totals.count + rankings.count)
        reply.field("tracking-active", integer: isActive ? 1 : 0)
        reply.field("sample-ratio", integer: Int64(options.ratio))
        reply.bulk("selected-slots")
        let ranges = options.slotRanges
        reply.array(ranges.count)
        for range in ranges {
            reply.array(min(range.count, 2))
            reply.integer(Int64(range.lowerBound))
            if range.count > 1 { reply.integer(Int64(range.upperBound)) }
        }
        for (name, value) in totals { reply.field(name, integer: value) }
        for (_, name, table, unit) in rankings {
            let keys = table.ranking.filter { key, _ in user?.mayRead(key.span) == true }.prefix(
                options.count)
            reply.bulk(name)
            reply.array(2 * keys.count)
            for (key, total) in keys {
                reply.bulk(key.span)
                reply.integer(Int64(total / unit))
            }
        }
    }

    private func totals(until end: Reading) -> [(String, Int64)] {
        var scopes: [(String, Cost)] = []
        if options.slots != nil {
            if options.ratio > 1 { scopes.append(("sampled-commands-selected-slots", sampled)) }
            scopes.append(("all-commands-selected-slots", selected))
        }
        scopes.append(("all-commands-all-slots", all))
        var totals = scopes.map { ("\($0)-us", Int64($1.nanoseconds / 1000)) }
        totals += scopes.map { ("net-bytes-\($0)", Int64($1.bytes)) }
        totals.append(("collection-start-time-unix-ms", start.now.wall))
        totals.append(("collection-duration-ms", (end.now.boot - start.now.boot).milliseconds))
        if options.ranksByTime {
            totals.append(("total-cpu-time-user-ms", (end.user - start.user) / 1000))
            totals.append(("total-cpu-time-sys-ms", (end.system - start.system) / 1000))
        }
        if options.ranksByBytes { totals.append(("total-net-bytes", Int64(all.bytes))) }
        return totals
    }
}
