internal import Bytes
internal import RESP

extension Scenario {
    /// One node for each entry of `regions`, and one group of three replicas; otherwise like `threeNodes`.
    static func regions(
        _ regions: [String], roundTrip: Interval = .milliseconds(50),
        directives: [String: String] = [:]
    ) -> SwarmOptions {
        var options = threeNodes()
        options.nodes = regions.count
        options.replicationFactor = 3
        options.regions = regions
        options.network.regionLink = RegionLink(roundTrip: roundTrip)
        options.directives = directives
        return options
    }
}

/// Distances between regions, and their outages. A client is always near the node that it uses.
extension Stage {
    func region(of node: Int) -> String { simulation.options.region(of: node) }

    func nodes(in region: String) -> [Int] { simulation.nodeNumbers(in: region) }

    /// Changes the link between two regions. Its round trip moves evenly over `duration`, as time passes.
    func setLink(
        _ link: RegionLink, between one: String, and other: String,
        over duration: Interval = .seconds(0)
    ) {
        simulation.network.wideArea.set(
            link, between: one, and: other, over: duration, now: simulation.now)
    }

    /// The same for every pair of regions.
    func setLinks(_ link: RegionLink, over duration: Interval = .seconds(0)) {
        for (one, other) in simulation.network.wideArea.pairs {
            setLink(link, between: one, and: other, over: duration)
        }
    }

    /// The bytes sent from one region to another so far, liveness messages included.
    func bytes(from source: String, to target: String) -> Int {
        simulation.network.wideArea.bytes(from: source, to: target)
    }

    /// Cuts a region off from one other region, or from all.
    func isolate(region: String, from other: String? = nil) {
        for (from, to) in simulation.directions(between: region, and: other) {
            block(from: from, to: to)
        }
    }

    func rejoin(region: String, with other: String? = nil) {
        for (from, to) in simulation.directions(between: region, and: other) {
            unblock(from: from, to: to)
        }
    }

    func kill(region: String, powerCut: Bool = true) {
        for node in nodes(in: region) { kill(node, powerCut: powerCut) }
    }

    func start(region: String) {
        for node in nodes(in: region) { start(node) }
    }

    /// Waits until a node of the region leads the group, and returns it.
    @discardableResult
    func waitForLeader(
        of group: UInt32 = 1, in region: String, within bound: Interval = .seconds(30)
    ) throws(ScenarioError) -> Int {
        var found = 0
        try wait("a leader of group \(group) in region \(region)", within: bound) {
            found = leader(of: group) ?? 0
            return found != 0 && self.region(of: found) == region
        }
        return found
    }

    /// Sends one command, and measures how long its reply takes.
    func timedCall(
        _ client: Int, _ command: ClientCommand
    ) throws(ScenarioError) -> (reply: ParsedReply, latency: Interval) {
        let sent = simulation.now
        let reply = try call(client, command)
        return (reply, simulation.now - sent)
    }
}
