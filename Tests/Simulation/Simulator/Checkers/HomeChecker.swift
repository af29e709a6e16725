/// Checks that each hash slot has one home. A group's slots are those of its replica that has applied most.
struct HomeChecker {
    private var homes: [UInt32: (applied: UInt64, slots: ClosedRange<UInt16>)] = [:]

    /// Groups that have given up their slots in a merge. Their child may have none before that.
    private var retired: Set<UInt32> = []

    /// Takes the replicas of one node. A split or merge must first be seen on a node that has just applied it.
    /// - Returns: what is wrong, if a slot has two homes now.
    mutating func note(_ readings: [ReplicaReading]) -> String? {
        var hasChanged = false
        for reading in readings where !retired.contains(reading.group) {
            if reading.isRetired {
                retired.insert(reading.group)
                homes[reading.group] = nil
            }
            let known = homes[reading.group]
            guard let slots = reading.slots, reading.applied > known?.applied ?? 0 else { continue }
            homes[reading.group] = (reading.applied, slots)
            if slots != known?.slots { hasChanged = true }
        }
        guard hasChanged else { return nil }
        let all = homes.sorted {
            ($0.value.slots.lowerBound, $0.key) < ($1.value.slots.lowerBound, $1.key)
        }
        return zip(all, all.dropFirst()).first { $0.value.slots.overlaps($1.value.slots) }.map {
            "slot \($1.value.slots.lowerBound) is in the groups \($0.key) and \($1.key)"
        }
    }

    /// The number of slots that have a home.
    var housedSlots: Int { homes.values.reduce(0) { $0 + $1.slots.count } }
}
