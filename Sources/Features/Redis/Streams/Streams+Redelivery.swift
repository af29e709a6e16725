internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The options of XNACK.
private struct ReleaseOptions {
    private(set) var ids = 0..<0
    private(set) var isForced = false
    private var isSilent = false
    private var deliveries: Int64?

    /// Writes the error reply and returns nil for invalid options.
    static func parse(_ context: inout CommandContext, _ request: borrowing Request) -> Self? {
        var options = Self()
        if request.matches(3, "silent") {
            options.isSilent = true
        } else if request.matches(3, "fatal") {
            options.deliveries = .max
        } else if !request.matches(3, "fail") {
            return context.refuse("ERR mode must be SILENT, FAIL, or FATAL")
        }
        var position = 4
        while position < request.count {
            let hasValue = position + 1 < request.count
            if hasValue, request.matches(position, "ids") {
                guard let count = request.integer(at: position + 1), count > 0, count <= Int32.max
                else {
                    return context.refuse("ERR numids must be a positive integer")
                }
                guard count <= request.count - position - 2 else {
                    return context.refuse("ERR number of IDs doesn't match numids")
                }
                options.ids = position + 2..<position + 2 + Int(count)
                position = options.ids.upperBound
            } else if hasValue, request.matches(position, "retrycount") {
                guard let count = context.integer(request, position + 1) else { return nil }
                guard count >= 0 else {
                    return context.refuse("ERR Invalid RETRYCOUNT value, must be >= 0")
                }
                options.deliveries = count
                position += 2
            } else if request.matches(position, "force") {
                options.isForced = true
                position += 1
            } else {
                context.reply.error(
                    "ERR Unrecognized XNACK option '", request[position].beforeZero, "'")
                return nil
            }
        }
        if options.ids.isEmpty { return context.refuse("ERR syntax error, expected IDS keyword") }
        return options
    }

    func deliveries(after before: Int64) -> Int64 {
        deliveries ?? (isSilent && before > 0 ? before - 1 : before)
    }
}

// XNACK and the option CLAIM of XREADGROUP.
extension Streams {
    /// How many pending entries of a stream one CLAIM examines, and how many it adds to the order of delivery.
    static let claimStep = 10_000
    /// What moving a pending entry in all its trees costs, in elements read.
    fileprivate static let moveEffort = 256

    /// `XNACK key group (SILENT | FAIL | FATAL) IDS count id ... [RETRYCOUNT count] [FORCE]`
    static func xnack(_ context: inout CommandContext, _ request: borrowing Request) {
        guard case (let stream, var group)? = context.group(request[2], ofKey: request[1]),
            let options = ReleaseOptions.parse(&context, request),
            let ids = context.streamIDs(request, at: options.ids),
            context.mayLookAt(moveEffort * ids.count),
            context.mayAllocateForConsumer(named: Span(), entries: options.isForced ? ids.count : 0)
        else { return }
        stream.order(&group, request[2], limit: 0)
        var count: Int64 = 0
        var cursor = StreamCursor.start
        for id in ids {
            let old = stream.pending(id, in: group)
            guard old != nil || options.isForced && stream.contains(id, &cursor) else { continue }
            stream.release(
                id, deliveries: options.deliveries(after: old?.deliveries ?? 0), in: group)
            count += 1
        }
        context.reply.integer(count)
    }
}

extension PendingEntry {
    /// The count after one more delivery. The greatest one, which XNACK FATAL sets, stays.
    var nextDeliveries: Int64 { deliveries == .max ? .max : deliveries + 1 }

    /// Whether it has been idle for this many milliseconds. A released entry always has.
    func isIdle(for duration: Int64, at now: Int64) -> Bool {
        duration == 0 || isReleased || now &- time >= duration
    }
}

extension StreamValue {
    /// The log time from which a CLAIM has work, unless the stream changes; `.max` for never. O(log n).
    func nextClaim(in group: StreamGroup, idleMin: Int64) -> Int64 {
        guard unorderedCount(of: group) == 0 else { return 0 }
        var next = Int64.max
        forEachClaimable(in: group) {
            if $0.time < .max - idleMin { next = $0.time + idleMin }
            return false
        }
        return next
    }
}

extension CommandContext {
    /// The entries that a CLAIM takes. Earlier streams may have changed already, so the limit on work cannot refuse the
    /// command: the rest is left to the next one.
    mutating func idleEntries(
        of group: inout StreamGroup, _ name: Span<UInt8>, _ stream: StreamValue, idleMin: Int64,
        limit: Int
    ) -> [PendingEntry] {
        let step = min(Streams.claimStep, (Self.lookedAtMax - lookedAt) / Streams.moveEffort)
        guard step > 0 else { return [] }
        let added = min(step, stream.unorderedCount(of: group))
        stream.order(&group, name, limit: step)
        let latest = now - idleMin
        var idle: [PendingEntry] = []
        var deleted: [PendingEntry] = []
        var cursor = StreamCursor.start
        stream.forEachClaimable(in: group) { entry in
            guard entry.time <= latest else { return false }
            if stream.contains(entry.id, &cursor) {
                idle.append(entry)
            } else {
                deleted.append(entry)
            }
            return idle.count < limit && idle.count + deleted.count < step
        }
        for entry in deleted { stream.skip(deleted: entry, in: group) }
        lookedAt += Streams.moveEffort * (added + idle.count + deleted.count)
        return idle
    }

    /// Gives pending entries to a consumer, and writes them to the reply.
    mutating func redeliver(
        _ entries: [PendingEntry], to consumer: StreamConsumer, _ group: StreamGroup,
        _ stream: StreamValue
    ) {
        let now = now
        var cursor = StreamCursor.start
        for old in entries {
            if !reply.isCut {
                _ = stream.withEntry(old.id, &cursor) {
                    reply.entry($0, idle: now - old.time, deliveries: old.deliveries)
                }
            }
            stream.setPending(
                PendingEntry(old.id, time: now, deliveries: old.nextDeliveries, consumer: consumer),
                in: group)
        }
    }
}

extension ReplyWriter {
    /// An entry in the reply to a CLAIM.
    mutating func entry(_ entry: borrowing StreamEntry, idle: Int64, deliveries: Int64) {
        array(4)
        id(entry.id)
        array(2 * entry.count)
        entry.forEach { bulk($0) }
        integer(idle)
        integer(deliveries)
    }
}
