internal import Raft
internal import Slots

/// Checks each cut against the true order of events, as seen after every turn of every node:
///
/// 1. Its entries are committed.
/// 2. None of them was proposed after an entry beyond the cut was committed, in any group.
/// 3. Its groups have all slots at their positions.
struct CutChecker {
    /// The turns in which an index has risen.
    private struct Progress {
        private var steps: [(index: UInt64, turn: Int)] = []

        mutating func note(_ index: UInt64, in turn: Int) {
            if index > steps.last?.index ?? 0 { steps.append((index, turn)) }
        }

        func turn(reaching index: UInt64) -> Int? {
            let at = steps.lastIndex { $0.index < index }.map { $0 + 1 } ?? 0
            return at < steps.count ? steps[at].turn : nil
        }
    }

    private var turn = 0
    private var tenantGroups: Set<UInt32> = []
    /// By group and term.
    private var proposed: [ReplicaChecker.Place: Progress] = [:]
    private var committed: [UInt32: Progress] = [:]
    /// By group and number of slots: the lowest index at which it was seen to have that many.
    private var sizes: [UInt32: [Int: UInt64]] = [:]
    private var newestByNode: [Int: Cut] = [:]
    /// All cuts that were checked, in order.
    private(set) var cuts: [Cut] = []

    /// Takes a node's state after a turn. Returns what is wrong with its newest cut, if anything.
    mutating func note(_ readings: [ReplicaReading], newest: Cut?, on node: Int) -> String? {
        turn += 1
        for reading in readings { note(reading) }
        guard let newest, newestByNode.updateValue(newest, forKey: node) != newest else {
            return nil
        }
        cuts.append(newest)
        return problem(of: newest)
    }

    private mutating func note(_ reading: ReplicaReading) {
        committed[reading.group, default: Progress()].note(reading.commit, in: turn)
        if reading.isLeader {
            let place = ReplicaChecker.Place(group: reading.group, number: reading.term)
            proposed[place, default: Progress()].note(reading.lastIndex, in: turn)
        }
        if reading.group > 0, reading.applied > 0, reading.slots == nil, !reading.isRetired {
            tenantGroups.insert(reading.group)
        }
        guard let slots = reading.slots else { return }
        let size = reading.isRetired ? 0 : slots.count
        if reading.applied < sizes[reading.group]?[size] ?? .max {
            sizes[reading.group, default: [:]][size] = reading.applied
        }
    }

    private func problem(of cut: Cut) -> String? {
        var latest = (turn: 0, entry: "")
        var earliest = (turn: Int.max, entry: "")
        var slots = 0
        for position in cut.positions {
            let group = position.group.raw
            let entry = "entry \(position.index) of \(position.group)"
            let place = ReplicaChecker.Place(group: group, number: position.term)
            guard let proposal = proposed[place]?.turn(reaching: position.index),
                committed[group]?.turn(reaching: position.index) != nil
            else { return "\(entry) is not committed in term \(position.term)" }
            if proposal > latest.turn { latest = (proposal, entry) }
            if let commit = committed[group]?.turn(reaching: position.index + 1),
                commit < earliest.turn
            {
                earliest = (commit, entry)
            }
            // The system group and tenant groups have no slots of keys.
            guard position.group != .system, !tenantGroups.contains(group) else { continue }
            // A group's slots only become fewer, so this is an upper bound.
            slots +=
                sizes[group]?.filter { $0.value <= position.index }.keys.min() ?? HashSlot.count
        }
        guard latest.turn <= earliest.turn else {
            return
                "it has \(latest.entry), but ends with \(earliest.entry), whose successor was committed earlier"
        }
        return slots < HashSlot.count ? "its groups have only \(slots) slots" : nil
    }
}
