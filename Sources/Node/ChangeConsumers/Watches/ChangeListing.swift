public import Bytes
internal import Cluster
public import CommandTasks
internal import Commands
public import NodeCore
public import RESP
internal import Raft
internal import Settings
internal import Slots

/// `SKEIN.CHANGES prefix [AFTER cursor] [COUNT count] [BLOCK milliseconds]`: reads the `RetainedChanges` of all groups.
///
///     reply  = [cursor, [change ...]]
///     change = [event, key, value, revision, cursor after it, first slot, last slot]
///
/// The node keeps nothing between two calls. Without a cursor it begins a watch, and returns no changes.
public struct ChangeListing: CommandTask {
    private static let countMax: Int64 = 1000
    private static let blockMillisecondsMax: Int64 = 60_000

    /// One group's part. After a merge a group has several, until the cursor has one position for all its slots.
    private struct Source {
        let group: GroupID
        let slots: SlotRange
        /// Nil if its changes are lost, or the watch begins.
        var position: UInt64?
        /// `[revision, event, key, value]` each.
        var records: [ParsedReply] = []
        /// The position after all of `records`.
        var reached: UInt64 = 0
        var hasMore = false
        var needsRenewal = true
    }

    private enum Stage { case starting, reading, renewing, waiting }

    private let prefix: [UInt8]
    private let database: Int
    private var cursor: WatchCursor?
    private var count = 100
    private var deadline: Instant
    private var error: String?
    private var stage = Stage.starting
    private var sources: [Source] = []
    private var wakeup: WatchWakeup?

    public init(_ request: NodeRequest, database: Int, now: Instant) {
        prefix = request.arguments[1]
        self.database = database
        deadline = now
        error = parse(request)
    }

    private mutating func parse(_ request: NodeRequest) -> String? {
        guard prefix.count <= RetainedChanges.prefixBytesMax else {
            return "ERR The prefix must not exceed \(RetainedChanges.prefixBytesMax) bytes"
        }
        guard request.count.isMultiple(of: 2) else { return "ERR syntax error" }
        let now = deadline
        for at in stride(from: 2, to: request.count, by: 2) {
            let number = request.integer(at + 1) ?? 0
            switch request.word(at) {
            case "after":
                cursor = WatchCursor(request.text(at + 1))
                if cursor == nil { return "ERR invalid cursor" }
            case "count":
                guard 1...Self.countMax ~= number else {
                    return "ERR COUNT must be from 1 to \(Self.countMax)"
                }
                count = Int(number)
            case "block":
                guard 1...Self.blockMillisecondsMax ~= number else {
                    return "ERR BLOCK must be from 1 to \(Self.blockMillisecondsMax) milliseconds"
                }
                deadline = now + .milliseconds(number)
            default: return "ERR syntax error"
            }
        }
        return nil
    }

    public mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext)
        -> TaskStep
    {
        if let error { return .error(error) }
        guard let map = context.cluster.map, !map.keyGroups.isEmpty else {
            return .error("CLUSTERDOWN The cluster has no groups yet")
        }
        switch stage {
        case .starting, .waiting: return read(map, context)
        case .reading:
            let borders = replies.compactMap(\.number)
            guard borders.isEmpty else {
                for slot in borders { cursor?.divide(at: HashSlot(UInt16(slot))) }
                return read(map, context)
            }
            take(replies, context)
            return sources.contains(where: \.needsRenewal) ? renew(context) : finish(map, context)
        case .renewing:
            for (at, reply) in zip(sources.indices.filter { sources[$0].needsRenewal }, replies)
            where sources[at].position == nil {
                sources[at].reached = UInt64(clamping: reply.number ?? 0)
            }
            return finish(map, context)
        }
    }

    public mutating func discardStep() -> Bool {
        stage = .starting
        return true
    }

    private mutating func read(_ map: ClusterMap, _ context: borrowing NodeContext) -> TaskStep {
        let known = cursor?.cluster == WatchCursor.tag(of: map) ? cursor : nil
        sources = map.keyGroups.flatMap { group in
            (known?.ranges(in: group.slots) ?? [group.slots]).map {
                Source(group: GroupID(group.id), slots: $0, position: known?[$0.first])
            }
        }
        guard known != nil else { return renew(context) }
        // A blocked watcher must come back in time to renew.
        let pause = min(
            .seconds(2),
            Interval(nanoseconds: context.configuration.watchHistoryTime.nanoseconds / 8))
        let wakeup = WatchWakeup(prefix: prefix, deadline: min(deadline, context.now.boot + pause))
        stage = .reading
        self.wakeup = wakeup
        let calls = sources.map { source in
            GroupCall(
                group: source.group, database: database,
                arguments: Feed.request(
                    .history, "\(source.slots.first.raw)", "\(source.slots.last.raw)",
                    keys: [prefix, Array("\(source.position ?? 0)".utf8), Array("\(count)".utf8)]))
        }
        return context.now.boot < deadline ? .poll(calls, wakeup) : .ask(calls)
    }

    private mutating func take(_ replies: [ParsedReply], _ context: borrowing NodeContext) {
        for (at, parts) in replies.map(\.elements).enumerated() {
            guard parts.count == 4 else {
                sources[at].position = nil
                continue
            }
            sources[at].records = parts[0].elements
            sources[at].reached = UInt64(clamping: parts[1].number ?? 0)
            sources[at].hasMore = parts[1] != parts[2]
            sources[at].needsRenewal =
                parts[3].number ?? 0 < context.configuration.watchHistoryTime.milliseconds
        }
    }

    private mutating func renew(_ context: borrowing NodeContext) -> TaskStep {
        stage = .renewing
        let limit = context.configuration.maxMemory
        let size = context.configuration.watchHistoryBytes
        let request = Feed.retention(
            of: prefix, milliseconds: context.configuration.watchHistoryTime.milliseconds,
            bytes: limit > 0 ? min(size, max(64 << 10, limit / 4 / sources.count)) : size)
        return .ask(
            sources.filter(\.needsRenewal).map {
                GroupCall(group: $0.group, database: database, arguments: request, isWrite: true)
            })
    }

    /// Replies, or continues if there is nothing to report yet.
    private mutating func finish(_ map: ClusterMap, _ context: borrowing NodeContext) -> TaskStep {
        let isBeginning = cursor == nil
        let (changes, reached) = merge(in: map)
        cursor = reached
        if changes.isEmpty, !isBeginning, context.now.boot < deadline, let wakeup {
            stage = .waiting
            return wakeup.isRaised || sources.contains(where: \.hasMore)
                ? read(map, context) : .wait(wakeup)
        }
        return .reply { writer in
            writer.array(2)
            writer.bulk(reached.text)
            writer.array(changes.count)
            for change in changes {
                writer.array(7)
                for part in change.parts {
                    if let part { writer.bulk(part.span) } else { writer.null() }
                }
                writer.integer(Int64(change.revision))
                writer.bulk(change.cursor)
                writer.integer(Int64(change.slots.first.raw))
                writer.integer(Int64(change.slots.last.raw))
            }
        }
    }

    private struct Change {
        /// The event, the key and the value.
        let parts: [[UInt8]?]
        let revision: UInt64
        let cursor: String
        let slots: SlotRange
    }

    /// Takes up to `count` changes, from the groups in turn so that a busy one starves no other.
    private func merge(in map: ClusterMap) -> ([Change], WatchCursor) {
        // Revision 0 is never complete, so a gap that was not reported yet is found again.
        var next = WatchCursor(
            cluster: WatchCursor.tag(of: map),
            positions: sources.map {
                ($0.slots.first.raw, $0.position ?? (cursor == nil ? $0.reached : 0))
            })
        guard cursor != nil else { return ([], next) }
        var changes: [Change] = []
        var open = Array(sources.indices)
        let gap = Array(RetainedChanges.gap.description.utf8)
        for round in 0... {
            guard !open.isEmpty else { break }
            open.removeAll { at in
                guard changes.count < count else { return true }
                let source = sources[at]
                var parts: [[UInt8]?]?
                if round < source.records.count {
                    let record = source.records[round].elements
                    next[position: at] = UInt64(clamping: record[0].number ?? 0)
                    parts = record[1...].map(\.bytes)
                    if record[1].bytes == gap { parts = [gap, nil, nil] }
                } else {
                    next[position: at] = source.reached
                    if source.position == nil { parts = [gap, nil, nil] }
                }
                if let parts {
                    changes.append(
                        Change(
                            parts: parts, revision: next[position: at], cursor: next.text,
                            slots: source.slots))
                }
                return round >= source.records.count
            }
        }
        next.coalesce(in: map)
        return (changes, next)
    }
}

/// A watcher's position in every range of slots. It holds for whichever groups own these slots later.
///
///     text = cluster ("-" first slot "." revision) ..., each number in base 36
struct WatchCursor {
    /// Some bits of the cluster's id. A restored cluster has another, and its revisions mean other changes.
    let cluster: UInt32
    private var positions: [(slot: UInt16, revision: UInt64, text: String)] = []

    static func tag(of map: ClusterMap) -> UInt32 { UInt32(truncatingIfNeeded: map.clusterID.low) }

    init(cluster: UInt32, positions: [(slot: UInt16, revision: UInt64)]) {
        self.cluster = cluster
        self.positions = positions.map { ($0.slot, 0, "") }
        for at in positions.indices { self[position: at] = positions[at].revision }
    }

    init?(_ text: String) {
        let parts = text.split(separator: "-", maxSplits: HashSlot.count / HashSlot.perBlock + 1)
        guard parts.count > 1, let cluster = UInt32(parts[0], radix: 36) else { return nil }
        var positions: [(slot: UInt16, revision: UInt64)] = []
        for pair in parts.dropFirst().map({ $0.split(separator: ".") }) {
            guard pair.count == 2, let slot = UInt16(pair[0], radix: 36),
                let revision = Int64(pair[1], radix: 36), revision >= 0, slot < HashSlot.count,
                positions.last.map({ $0.slot < slot }) ?? (slot == 0)
            else { return nil }
            positions.append((slot, UInt64(revision)))
        }
        self.init(cluster: cluster, positions: positions)
    }

    subscript(slot: HashSlot) -> UInt64? { positions.last { $0.slot <= slot.raw }?.revision }

    /// The parts of `slots` that have a position each.
    func ranges(in slots: SlotRange) -> [SlotRange] {
        let borders = positions.map(\.slot).filter { slots.first.raw < $0 && $0 <= slots.last.raw }
        return zip([slots.first.raw] + borders, borders.map { $0 - 1 } + [slots.last.raw]).map {
            SlotRange(HashSlot($0), HashSlot($1))
        }
    }

    /// Lets the position from `slot` on advance by itself.
    mutating func divide(at slot: HashSlot) {
        guard let at = positions.lastIndex(where: { $0.slot <= slot.raw }),
            positions[at].slot < slot.raw
        else { return }
        positions.insert((slot.raw, 0, ""), at: at + 1)
        self[position: at + 1] = positions[at].revision
    }

    /// Joins adjacent ranges of one group that have the same position.
    mutating func coalesce(in map: ClusterMap) {
        for at in positions.indices.dropFirst().reversed() {
            let (lower, upper) = (positions[at - 1], positions[at])
            if lower.revision == upper.revision,
                map.group(for: HashSlot(lower.slot)) == map.group(for: HashSlot(upper.slot))
            {
                positions.remove(at: at)
            }
        }
    }

    subscript(position at: Int) -> UInt64 {
        get { positions[at].revision }
        set {
            let slot = positions[at].slot
            positions[at] = (
                slot, newValue, "-\(String(slot, radix: 36)).\(String(newValue, radix: 36))"
            )
        }
    }

    var text: String { positions.reduce(into: String(cluster, radix: 36)) { $0 += $1.text } }
}
