import Bytes
import Simulator

/// Injects faults, one after the other or two at a time, and measures what they cost the clients.
///
/// Except for `ring` and `kill-all`, faults affect at most two of five members at a time. Three
/// members that reach each other always remain, so the clients' waits are bounded.
struct Campaign {
    /// The results for one kind of fault.
    struct Account {
        var times = 0
        var silence = 0.0
        var leaderless = 0.0
        var terms: UInt64 = 0
    }

    private let cluster: Cluster
    private let board: FleetBoard
    private let available: [Fault]
    private let slowdown: Double
    private let spansGroups: Bool
    private var random: SeededGenerator
    private(set) var accounts: [Fault: Account] = [:]
    private(set) var findings: [String] = []
    private(set) var impatientRounds = 0
    /// Whether the cluster may not have recovered from the latest faults yet.
    private var isUnsettled = false

    /// How long members may take until all have applied the same entries, in seconds.
    private static let recoveryLimit = 30.0
    /// The most new terms that one fault may cause.
    private static let termsMax: UInt64 = 6

    init(
        _ cluster: Cluster, _ board: FleetBoard, available: [Fault], slowdown: Double,
        spansGroups: Bool, seed: UInt64
    ) {
        self.cluster = cluster
        self.board = board
        self.available = available
        self.slowdown = slowdown
        self.spansGroups = spansGroups
        random = SeededGenerator(seed: seed ^ 0x5EED)
    }

    /// Injects faults for this many seconds; stops early at a violation.
    mutating func play(seconds: Double) throws {
        let end = TrueTime.now.seconds + seconds
        // Each kind once, then at random.
        var due = available
        while TrueTime.now.seconds < end, findings.isEmpty {
            if let next = due.popLast() {
                try play([next])
            } else if random.below(10) < 3, !available.allSatisfy(\.isAlone) {
                try play([draw(beside: true), draw(beside: true)])
            } else {
                try play([draw(beside: false)])
            }
        }
        guard available.contains(.merge) else { return }
        print("merges=\(cluster.mergeCount)")
        if cluster.mergeCount == 0 { findings.append("no groups were merged") }
    }

    private mutating func draw(beside another: Bool) -> Fault {
        let candidates = available.filter { !another || !$0.isAlone }
        var left = Int(random.below(UInt64(candidates.reduce(0) { $0 + $1.weight })))
        for candidate in candidates {
            left -= candidate.weight
            if left < 0 { return candidate }
        }
        return candidates[0]
    }

    /// Injects faults at the same time, each on a different
    /// victim. Every other time the first victim is the leader.
    private mutating func play(_ faults: [Fault]) throws {
        var numbers = cluster.numbers
        var victims: [Int] = []
        if random.below(2) == 0, let leader = board.leader { victims.append(leader) }
        numbers.removeAll { victims.contains($0) }
        while victims.count < faults.count {
            victims.append(numbers.remove(at: Int(random.below(UInt64(numbers.count)))))
        }
        let partner = numbers[Int(random.below(UInt64(numbers.count)))]
        var told = zip(faults, victims).map { "\($0.rawValue) n\($1)" }.joined(separator: ", ")
        _ = board.takeWaits()
        if faults == [.merge] || available.contains(.merge) && random.below(2) == 0 {
            Regrouping(through: cluster[partner]).request(&random)
            told += " after a merge or split"
            // From 1 to 512 ms: some of its steps take one sync, and others wait for a timer.
            TrueTime.pause(Double(1 << Int(random.below(10))) / 1000)
        }
        for (fault, victim) in zip(faults, victims) {
            try cluster.begin(fault, on: victim, others: numbers, partner: partner)
        }
        try cluster.hold(for: 0.3 + Double(random.below(4500)) / 1000)
        try cluster.heal()
        // Sometimes the next fault comes before the victims have recovered. The limits on waiting
        // do not apply then, but the guarantees for data do.
        if random.below(8) == 0 {
            impatientRounds += 1
            isUnsettled = true
            TrueTime.pause(Double(random.below(400)) / 1000)
            for fault in faults { accounts[fault, default: Account()].times += 1 }
            return
        }
        judge(faults, told: told)
        TrueTime.pause(0.2 + Double(random.below(1000)) / 1000)
    }

    private mutating func judge(_ faults: [Fault], told: String) {
        let isLevel = TrueTime.eventually(within: Self.recoveryLimit * slowdown) { self.isLevel }
        let waits = board.takeWaits()
        let wasUnsettled = isUnsettled
        isUnsettled = false
        for fault in faults {
            var account = accounts[fault] ?? Account()
            account.times += 1
            accounts[fault] = account
            if wasUnsettled { continue }
            account.silence = max(account.silence, waits.silence)
            account.leaderless = max(account.leaderless, waits.leaderless)
            account.terms = max(account.terms, waits.terms)
            accounts[fault] = account
        }
        if !isLevel { findings.append("\(told): the members do not come level again") }
        for member in cluster.lost { findings.append("\(told): \(member.name) ended by itself") }
        if wasUnsettled { return }
        // When faults coincide, the longest of their limits applies.
        let limits = faults.map { $0.limit(spansGroups: spansGroups) }
        if !limits.contains(nil), let limit = limits.compactMap({ $0 }).max() {
            let most = limit * slowdown
            if waits.leaderless > most {
                findings.append("\(told): \(waits.leaderless.tenths) s without a leader")
            }
            if waits.silence > most {
                findings.append("\(told): \(waits.silence.tenths) s without an answer")
            }
        }
        if waits.terms > Self.termsMax {
            findings.append("\(told): \(waits.terms) new terms")
        }
    }

    /// Whether all members answered just now, one leads, and all have applied almost the same
    /// entries. Calls continue, so they are never exactly equal.
    private var isLevel: Bool {
        let sightings = board.sightings
        let now = TrueTime.now.seconds
        guard sightings.allSatisfy({ now - ($0.heard?.seconds ?? -9) < 0.5 }),
            let term = sightings.map(\.term).max(), sightings.allSatisfy({ $0.term == term }),
            sightings.contains(where: \.leads)
        else { return false }
        let applied = sightings.map(\.applied)
        return applied.max()! - applied.min()! < 200
    }
}

extension Double {
    var tenths: String { "\((self * 10).rounded() / 10)" }
}
