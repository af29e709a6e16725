internal import Bytes

/// The disasters of whole regions.
extension Simulation {
    func nodeNumbers(in region: String) -> [Int] {
        nodeNumbers.filter { options.region(of: $0) == region }
    }

    /// Both directions between the nodes of a region and those of another, or all other nodes.
    func directions(between region: String, and other: String?) -> [(from: Int, to: Int)] {
        let inside = nodeNumbers(in: region)
        let outside = other.map(nodeNumbers(in:)) ?? nodeNumbers.filter { !inside.contains($0) }
        var directions: [(from: Int, to: Int)] = []
        for near in inside {
            for far in outside { directions += [(near, far), (far, near)] }
        }
        return directions
    }

    /// Cuts a random region off from all others, or from one.
    func cutRegion(fromAll: Bool, _ duration: Interval) {
        let order = options.regionNames.shuffled(using: &faultRandom)
        counts.add(fromAll ? .regionIsolated : .regionsCut)
        // Long enough to be noticed at this distance.
        block(
            directions(between: order[0], and: fromAll ? nil : order[1]),
            for: duration + options.longestTimeout)
    }

    func crashRegion() {
        let running = nodeNumbers(in: faultRandom.pick(options.regionNames)).filter {
            nodes[$0].isUp
        }
        if !running.isEmpty { counts.add(.regionCrashed) }
        for node in running {
            kill(node, powerCut: true, faultRandom.interval(options.faults.downtime))
        }
    }

    /// Gives a pair of regions another round trip, up to that of the options, at once or over `duration`.
    func changeDistance(_ duration: Interval) {
        counts.add(.distanceChanged)
        let (one, other) = faultRandom.pick(network.wideArea.pairs)
        network.wideArea.set(
            randomLink(), between: one, and: other,
            over: faultRandom.pick([.seconds(0), duration]),
            now: now)
    }

    /// Gives each pair of regions its own round trip.
    func drawDistances() {
        for (one, other) in network.wideArea.pairs {
            network.wideArea.set(
                randomLink(), between: one, and: other, over: .seconds(0), now: now)
        }
    }

    private func randomLink() -> RegionLink {
        var link = options.network.regionLink
        link.roundTrip = link.roundTrip.scaled(by: faultRandom.pick([0.02, 0.5, 1, 1]))
        return link
    }
}
