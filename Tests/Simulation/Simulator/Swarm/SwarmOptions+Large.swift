internal import Bytes

extension SwarmOptions {
    /// The options of a seed for a large cluster. Besides the seed's faults, groups split and merge, and nodes join, leave, are drained
    /// and are given up, while clients make transfers between groups.
    ///
    /// - Parameters:
    ///   - nodes: the founders, at least 7; drawn from 10 to 50 if nil.
    ///   - groups: drawn from 100 to 300 if nil.
    public init(large seed: UInt64, nodes: Int?, groups: Int?) {
        self.init(seed: seed, regions: false)
        var random = SeededGenerator(seed: seed ^ 0x1a26_1a26)
        let drawn = (
            nodes: random.pick([10, 10, 12, 16, 25, 50]), groups: random.pick([100, 100, 200, 300])
        )
        (self.nodes, self.groups) = (nodes ?? drawn.nodes, groups ?? drawn.groups)
        (spares, replicationFactor, replaceAfterSeconds) = (2, 3, 2)
        // Each of these would rule out splits, transactions or the loss of a directory.
        (disk.mode, mixesVersions) = (.always, false)
        faults.disasters.removeAll { $0 == .bitRot }
        // That would move a replica of every group, and take most of the run's time.
        faults.disasters.removeAll { $0 == .replicate }
        for _ in 0...faults.disasters.count / 8 {
            faults.disasters += [
                .join, .forget, .wipe, .split, .split, .merge, .merge, .drain, .longAbsence,
            ]
        }
        faults.meanInterval = min(faults.meanInterval, .seconds(1))
        spansGroups = true
        if !workloads.contains(.transfers) { workloads.append(.transfers) }
        // Each segment begins with a record of all groups.
        segmentBytes = max(segmentBytes, 64 << 10)
        walMaxSize = max(walMaxSize, 1 << 20)
        healing = .seconds(180)
        zones =
            random.happens(0.5)
            ? (0..<self.nodes + spares).map { _ in random.pick(["a", "b", "c", "d"]) } : []
    }
}
