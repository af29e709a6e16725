/// What can be done to members. `Campaign` chooses
/// and times the faults, `Cluster` carries them out.
enum Fault: String, CaseIterable {
    /// kill -9; restarted at the end.
    case kill
    /// SIGTERM; restarted at the end.
    case shutdown
    /// SIGSTOP; SIGCONT at the end.
    case pause
    /// Isolated from all others in both directions; two victims still reach each other.
    case partition
    /// Its packets reach no other member.
    case mute
    /// No other member's packets reach it.
    case deaf
    /// It cannot reach one other member, but that member can reach it.
    case oneWay = "one-way"
    /// It and one other member cannot reach each other; the remaining members reach both.
    case pair
    /// Like `pair`, but cut and restored several times a second.
    case flapping
    /// Each member reaches only its two neighbours in a ring.
    case ring
    /// Its disk is full until the end.
    case fullDisk = "full-disk"
    /// Its writes and syncs hang until the end.
    case stalledDisk = "stalled-disk"
    /// kill -9 for all members at once; restarted at the end.
    case killAll = "kill-all"
    /// Two groups are merged, or one is split so that there is something to merge. It has no victim, and begins just before
    /// other faults.
    case merge

    /// Whether only links are affected: every member runs and every disk works.
    var isCut: Bool {
        switch self {
        case .partition, .mute, .deaf, .oneWay, .pair, .flapping, .ring: true
        default: false
        }
    }

    var needsDisk: Bool { self == .fullDisk || self == .stalledDisk }

    /// Whether it affects all members, and so is not drawn as one of two faults.
    var isAlone: Bool { self == .ring || self == .killAll || self == .merge }

    /// How often it is chosen, relative to the others.
    var weight: Int {
        switch self {
        case .kill: 4
        case .pause: 3
        case .killAll: 1
        default: 2
        }
    }

    /// The longest time without a leader, or without a reply, that it
    /// may cause, in seconds; nil if the wait lasts until members
    /// restart. A stalled disk is noticed after `disk-stall-limit`, 3 s.
    ///
    /// - Parameter spansGroups: whether every client needs several leaders. A partial partition then stops all of them
    ///   until a relay is found, which takes up to 4 s.
    func limit(spansGroups: Bool) -> Double? {
        switch self {
        case .killAll: nil
        case .oneWay, .pair, .flapping, .ring: spansGroups ? 6 : 3
        case .stalledDisk: 6
        default: 3
        }
    }
}
