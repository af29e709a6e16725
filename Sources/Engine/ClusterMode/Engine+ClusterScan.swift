internal import Bytes
internal import Cluster
internal import Commands
internal import RESP
internal import Raft
internal import Store

/// The slots that this node stood for when scans of cluster clients began.
///
/// Such a client scans all masters side by side. If a group went to a master whose scan has passed its slots, nobody would
/// list its keys. So the old master still does. SCAN may return a key twice, but must not miss one.
struct BegunScans {
    /// A scan that takes longer may miss a group that moves.
    private static let longest = Interval.seconds(600)

    /// Until when scans visit the slots of a group, which may have been split since.
    private var ends: [SlotRange: Instant] = [:]

    mutating func begin(_ own: [SlotRange], now: Instant) {
        ends = ends.filter { $0.value > now }
        for slots in own { ends[slots] = now + Self.longest }
    }

    /// Whether a scan that may still be running counts on a group.
    func cover(_ slots: SlotRange, now: Instant) -> Bool {
        ends.contains { $0.value > now && $0.key.contains(slots.first) }
    }
}

extension Engine {
    /// SCAN of a client that asks every master: visits the groups of this one (`groupsShown`), and those that it had
    /// when the scan began. A cursor within a group goes on there, even if another node leads it by now.
    mutating func scanOwnGroups(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        var arguments = request.arguments
        var group = groupOfCursor(request)
        let cursor = arguments[1]
        if let raw = CommandTable.scanCursor(cursor.span), let map = node.map,
            let at = map.groups.firstIndex(where: {
                ScanCursor(slot: Int($0.slots.first.raw)).raw == raw
            })
        {
            // The cursor is at the beginning of a group, which may be another master's.
            let own = node.groupsShown(to: sessions[index])
            if at == 0 {
                node.begunScans.begin(own.compactMap { map.group($0.raw)?.slots }, now: now.boot)
            }
            let next = map.groups[at...].first {
                own.contains(GroupID($0.id))
                    || node.begunScans.cover($0.slots, now: now.boot)
            }
            guard let next else {
                return reply(index) {
                    $0.array(2)
                    $0.bulk("0")
                    $0.emptyArray()
                }
            }
            group = GroupID(next.id)
            arguments[1] = Array("\(ScanCursor(slot: Int(next.slots.first.raw)).raw)".utf8)
        }
        beginSingle(index, UInt16(spec.id), group: group, request: arguments, now: now)
        return .started
    }
}
