internal import DequeModule
public import Slots
public import Store

extension ClientSessions: TenantPart {
    public func split(at slot: HashSlot) -> Self { self }
    public func split(tenantsOf slots: SlotRange) -> Self { self }
    public var tenantSlot: HashSlot? { nil }
    public func hasLease(dueBy logTime: Int64) -> Bool { false }

    public static func merging(_ sources: [Source], into slots: SlotRange) -> Self {
        let inherited = sources.filter {
            $0.slots.first <= slots.last && slots.first <= $0.slots.last
        }
        return Self(
            merging: inherited.map(\.part), lastOpened: sources.map(\.part.lastOpened).max() ?? 0)
    }

    /// Unlike a restore, a merge ends no session. One that only one parent knows stays valid for that parent's keys.
    public static func joining(_ lower: Source, _ upper: Source) -> Self {
        var joined = Self(
            limits: lower.part.limits,
            lastOpened: max(lower.part.lastOpened, upper.part.lastOpened), chain: 0,
            horizons: lower.part.horizons.merging(upper.part.horizons, uniquingKeysWith: max))
        let entries = entries(of: lower, beside: upper) + entries(of: upper, beside: lower)
        joined.add(Dictionary(grouping: entries, by: \.session).values.map(merged))
        return joined
    }

    private static func entries(of source: Source, beside other: Source) -> [Entry] {
        let known = Set(other.part.byLastUse.map(\.session))
        return source.part.byLastUse.map { entry in
            var entry = entry
            // A split has copied the ranges to both parts.
            entry.expiredSlots = entry.expiredSlots.compactMap {
                let (first, last) = (
                    max($0.first, source.slots.first), min($0.last, source.slots.last)
                )
                return first <= last ? SlotRange(first, last) : nil
            }
            if !known.contains(entry.session), other.part.mayHaveRemoved(entry.session) {
                entry.expiredSlots.append(other.slots)
            }
            return entry
        }
    }

    /// The table of a group that takes over keys from the groups of `tables`. No request that one of them has executed is
    /// admitted again. So a session that any of them may have removed is expired.
    ///
    /// - Parameter lastOpened: the greatest number that any group of the cluster has given to a session.
    init(merging tables: [ClientSessions], lastOpened: UInt64) {
        let horizons = Dictionary(
            tables.flatMap(\.horizons).map { ($0.key, $0.value) }, uniquingKeysWith: max)
        self.init(
            limits: tables.first?.limits ?? Limits(), lastOpened: lastOpened, chain: 0,
            horizons: horizons)
        let known = tables.map { Set($0.byLastUse.map(\.session)) }
        let entries = Dictionary(grouping: tables.flatMap(\.byLastUse), by: \.session)
            .filter { session, _ in
                zip(tables, known).allSatisfy { table, sessions in
                    sessions.contains(session) || !table.mayHaveRemoved(session)
                }
            }
            .values.map(Self.merged)
        add(entries)
    }

    private mutating func add(_ entries: [Entry]) {
        for entry in entries.sorted(by: { Self.order(of: $0) < Self.order(of: $1) }) {
            _ = restore(entry)
        }
        apply(limits)
    }

    private static func order(of entry: Entry) -> (Int64, UInt32, UInt64) {
        (entry.lastUsed, entry.session.group, entry.session.number)
    }

    /// One session's entries of several groups as one. The highest floor holds for all: the client has the replies below it.
    private static func merged(_ parts: [Entry]) -> Entry {
        var entry = Entry(session: parts[0].session, lastUsed: parts.map(\.lastUsed).max() ?? 0)
        entry.floor = parts.map(\.floor).max() ?? 0
        entry.expiredSlots = parts.flatMap(\.expiredSlots)
        // Groups that were split from each other have copies of the same reply.
        for kept in parts.flatMap(\.replies).sorted(by: { $0.sequence < $1.sequence })
        where kept.sequence > entry.replies.last?.sequence ?? entry.floor {
            entry.replies.append(kept)
            entry.replyBytes += kept.reply?.count ?? 0
        }
        return entry
    }
}
