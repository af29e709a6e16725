public import Bytes
public import Cluster

/// The recent `TrafficReport`s of all nodes, and what they say about dividing the keys for load.
///
/// Leaders see neither pipelines nor most reads, so the clients' nodes count them. Unlike `KeyAffinity`, none of this is logged.
/// It delays only the splits that can wait, and is known again ten seconds after a start.
public struct Traffic: Sendable {
    /// What the planner needs to know.
    public struct Demand: Equatable, Sendable {
        /// The loop of a node with keys has been busy throughout the window.
        public var isBusy = false
        /// For `merge-after`, one replica set could have done the work of all.
        public var isCalm = true
        /// For how many seconds in a row cross-group commands have cost more than a split can gain.
        public var costlySeconds = 0
        /// The boundaries that many commands would cross, each as the number of the block above it.
        public var crossed: Set<Int> = []

        public init() {}
    }

    /// After so many `costlySeconds`, groups may merge.
    public static let costlySecondsMin = 30
    private static let windowSeconds = 10
    private static let busyPercent = 75
    /// One cross-group command takes as long as 3 to 10 others. So a split may turn this fraction into such commands,
    /// and is undone at twice as many.
    private static let harmlessFraction = 32

    public private(set) var demand = Demand()
    private var reports: [UInt16: [(at: Instant, report: TrafficReport)]] = [:]
    /// When one replica set would last have been too little, or else when the observation began.
    private var neededAt: Instant?
    /// When the load that has made a split costly was last seen.
    private var costlyAt: Instant?

    public init() { demand.isCalm = false }

    public mutating func note(_ report: TrafficReport, of node: UInt16, now: Instant) {
        guard !report.isIdle else { return }
        reports[node] = (reports[node] ?? []).suffix(Self.windowSeconds - 1) + [(now, report)]
    }

    /// A node's mean per second, over the window.
    public func mean(of node: UInt16) -> TrafficReport {
        var mean = TrafficReport()
        for (_, report) in reports[node] ?? [] { mean.add(report) }
        mean.busyPercent /= Self.windowSeconds
        mean.commands /= Self.windowSeconds
        mean.crossGroup /= Self.windowSeconds
        mean.crossings = mean.crossings.map { $0 / Self.windowSeconds }
        return mean
    }

    /// Lets a second pass, and updates `demand`.
    ///
    /// - Parameters:
    ///   - period: `merge-after`.
    ///   - slightRate: a few commands in an idle cluster, such as an operator's, are compared with a part of this rate.
    public mutating func advance(
        _ map: ClusterMap, period: Interval, slightRate: Int, now: Instant
    ) {
        // Reports come a little more than a second apart.
        let start = now - .seconds(Int64(Self.windowSeconds + 1))
        reports = reports.mapValues { $0.filter { $0.at > start } }.filter { !$0.value.isEmpty }
        var sum = TrafficReport()
        var busy: [UInt16: Int] = [:]
        for node in reports.keys.sorted() {
            let own = mean(of: node)
            sum.add(own)
            busy[node] = own.busyPercent
        }
        let busiest = Set(map.keyGroups.map(\.placement.voters)).map { voters in
            voters.map { busy[$0] ?? 0 }.max() ?? 0
        }
        demand.isBusy = busiest.contains { $0 >= Self.busyPercent }
        if neededAt == nil || 4 * busiest.reduce(0, +) >= 3 * Self.busyPercent { neededAt = now }
        demand.isCalm = neededAt.map { now - $0 >= period } ?? false

        let harmless = max(sum.commands, slightRate / 4) / Self.harmlessFraction
        demand.costlySeconds = sum.crossGroup > 2 * harmless ? demand.costlySeconds + 1 : 0
        // Loads that alternate must not split and merge each time.
        if let last = costlyAt, now - last >= period { costlyAt = nil }
        if demand.costlySeconds >= Self.costlySecondsMin
            || costlyAt != nil && sum.crossings.contains(where: { $0 > 2 * harmless })
        {
            costlyAt = now
        }
        demand.crossed =
            costlyAt != nil
            ? Set(0..<TrafficReport.boundaries)
            : Set(sum.crossings.indices.filter { sum.crossings[$0] > harmless })
    }
}
