internal import Bytes

/// Regions, distances, placement policies and read replicas.
extension SwarmOptions {
    /// The founders' regions, a letter for each node, with a `replication-factor`. Region `w` has a witness, and `-`
    /// is a node without a region.
    private static let layouts: [(regions: String, factor: Int)] = [
        ("abc", 3), ("abcd", 3), ("aabbcc", 3), ("aaabc", 3), ("aabbc", 5), ("aabbccd", 5),
        ("abw", 3), ("aabbw", 3), ("aabbw", 5), ("aaab", 3), ("aaabbb", 3), ("----", 3),
        ("-----", 3),
    ]

    /// The distinct regions of the founders and spares, sorted.
    var regionNames: [String] { Set(regions).subtracting([""]).sorted() }

    var hasPolicy: Bool { directives["survive"] != nil }

    /// The longest election timeout that the nodes may need at the run's distances.
    var longestTimeout: Interval {
        guard regionNames.count > 1 else { return electionTimeout }
        let roundTrip = network.regionLink.roundTrip + network.delay.upperBound.scaled(by: 2)
        return max(electionTimeout, .milliseconds(500) + roundTrip.scaled(by: 5))
    }

    /// Changes the options of one seed in five.
    /// - Parameter isWanted: overrides that choice.
    mutating func drawRegions(seed: UInt64, isWanted: Bool?) {
        var random = SeededGenerator(seed: seed ^ 0x7265_6769)
        let isDrawn = random.happens(0.2)
        guard isWanted ?? isDrawn else { return }
        var disasters: [FaultOptions.Disaster] = []
        // As in `drawPlacement`, replicas move only in runs that neither lose nor damage entries.
        if disk.mode == .always, !faults.disasters.contains(.bitRot) {
            drawLayout(&random)
            directives = randomPolicy(&random).filter { !$0.value.isEmpty }
            disasters.append(.changePolicy)
        } else if random.happens(0.6) {
            // Three voters and a read replica, each of which has only one possible place.
            let spreads = random.happens(0.5)
            (nodes, replicationFactor) = (4, 3)
            regions = spreads ? ["a", "b", "c", "d"] : ["a", "a", "a", "d"]
            directives = [
                "survive": spreads ? "region" : "zone", "leader-region": "a", "read-regions": "d",
            ]
        } else {
            nodes = max(nodes, 3)
            regions = (0..<nodes).map { ["a", "b", "c"][$0 % 3] }
        }
        if !workloads.contains(.stale) { workloads.append(.stale) }
        if !regionNames.isEmpty {
            drawDistances(&random)
            disasters += [.isolateRegion, .cutRegions, .crashRegion, .changeDistance]
        }
        guard !faults.disasters.isEmpty else { return }
        let weight = 1 + faults.disasters.count / 10
        for disaster in disasters where random.happens(0.6) {
            faults.disasters += Array(repeating: disaster, count: weight)
        }
    }

    private mutating func drawLayout(_ random: inout SeededGenerator) {
        let layout = random.pick(Self.layouts)
        let founders = layout.regions.map { $0 == "-" ? "" : String($0) }.shuffled(using: &random)
        (nodes, replicationFactor) = (founders.count, layout.factor)
        regions = founders + (0..<spares).map { _ in random.pick(founders) }
        witnesses = (1...regions.count).filter { region(of: $0) == "w" }
    }

    private mutating func drawDistances(_ random: inout SeededGenerator) {
        network.regionLink = RegionLink(
            roundTrip: .milliseconds(random.pick([2, 20, 50, 50, 120, 300])),
            jitter: random.pick([0, 0.05, 0.2]), loss: random.pick([0, 0, 0.002, 0.01]),
            bytesPerSecond: random.pick([nil, nil, 25_000_000, 2_000_000]))
        if random.happens(0.2) { directives["region-compression"] = "no" }
        // Changes of the members must succeed in the end, and each takes several round trips.
        if spares > 0 {
            requestTimeout = max(requestTimeout, network.regionLink.roundTrip.scaled(by: 3))
        }
        // With the smallest limits, a replica catches up by one entry per round trip.
        healing = healing + network.regionLink.roundTrip.scaled(by: 500)
        // Disasters must leave time for elections between them.
        let slowness = Double(longestTimeout.nanoseconds) / Double(electionTimeout.nanoseconds)
        safety = safety.scaled(by: min(2, slowness))
        faults.meanInterval = faults.meanInterval.scaled(by: min(2, slowness))
    }

    /// A value for each directive of the placement policy. The founders can meet most of these policies.
    func randomPolicy(_ random: inout SeededGenerator) -> [String: String] {
        var policy = randomGoals(&random)
        let parts = randomGoals(&random).filter { !$0.value.isEmpty }.map {
            "\($0.key)=\($0.value)"
        }
        let words = [random.pick(["{a}", "0-4095", "8192-16383"])] + parts.sorted()
        policy["placement-overrides"] = random.happens(0.25) ? words.joined(separator: " ") : ""
        return policy
    }

    private func randomGoals(_ random: inout SeededGenerator) -> [String: String] {
        let withKeys = regionNames.filter { $0 != "w" }
        let large = withKeys.filter { name in
            regions.prefix(nodes).count(where: { $0 == name }) >= replicationFactor
        }
        let spreads = regionNames.count >= 3 && random.happens(large.isEmpty ? 0.9 : 0.5)
        let leaders = (spreads ? withKeys : large).shuffled(using: &random)
        let readers = withKeys.shuffled(using: &random).prefix(random.integer(0...2))
        let replicas = readers.isEmpty ? random.pick([0, 1, 1, 2]) : 0
        return [
            "survive": spreads ? "region" : "zone",
            "leader-region": leaders.prefix(random.integer(0...2)).joined(separator: ","),
            "read-regions": readers.joined(separator: ","),
            "read-replicas": "\(min(replicas, nodes - replicationFactor))",
        ]
    }

    var regionSummary: String {
        let settings = directives.map { "\($0.key)='\($0.value)' " }.sorted().joined()
        guard !regionNames.isEmpty else { return settings }
        let link = network.regionLink
        return
            "regions=\(regions.joined(separator: ",")) round-trip=\(link.roundTrip.milliseconds)ms "
            + "jitter=\(link.jitter) loss=\(link.loss) bandwidth=\(link.bytesPerSecond ?? 0) \(settings)"
    }
}
