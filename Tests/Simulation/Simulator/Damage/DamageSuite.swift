/// Runs damage trials for one place after the other and tabulates the results.
public struct DamageSuite: Sendable {
    /// The results for one place.
    public struct Row: Sendable {
        public var place: DamagePlace
        public var nodes: Int
        public var flips = 0
        public var endings: [DamageCase.Ending: Int] = [:]
        public var failures: [Report] = []

        public func count(_ ending: DamageCase.Ending) -> Int { endings[ending] ?? 0 }
    }

    public private(set) var rows: [Row] = []
    public private(set) var faults = FaultCounts()
    public private(set) var snapshotsWritten = 0
    public private(set) var snapshotsLoaded = 0
    public private(set) var snapshotsInstalled = 0

    /// Faults that must occur in a whole run; otherwise it proves nothing.
    public static let asked: [Fault] = [
        .bitFlipped, .logCut, .repairCut, .repaired, .snapshotDamaged,
    ]
    /// Few flips hit bytes that a start may ignore: it is asked for from so many flips on.
    private static let flipsUntilPassed = 200

    public init() {}

    /// Flips `count` bits in a place, each in a separate cluster.
    ///
    /// - Parameter report: called after each trial.
    public mutating func run(
        _ place: DamagePlace, nodes: Int = 3, count: Int, from seed: UInt64,
        trace: ((String) -> Void)? = nil,
        report: (UInt64, DamageCase.Result) -> Void = { _, _ in }
    ) {
        var row = Row(place: place, nodes: nodes)
        for number in 0..<count {
            let seed = seed &+ UInt64(number)
            let result = DamageCase.run(at: place, nodes: nodes, seed: seed, trace: trace)
            row.flips += result.report.flips[place] ?? 0
            if let ending = result.ending { row.endings[ending, default: 0] += 1 }
            if !result.report.isClean { row.failures.append(result.report) }
            faults.add(result.report.faults)
            snapshotsWritten += result.report.snapshotsWritten
            snapshotsLoaded += result.report.snapshotsLoaded
            snapshotsInstalled += result.report.snapshotsInstalled
            report(seed, result)
        }
        rows.append(row)
    }

    public var failures: Int { rows.reduce(0) { $0 + $1.failures.count } }

    /// Faults and places that never occurred.
    public var missing: [String] {
        var asked = Self.asked
        if faults[.bitFlipped] >= Self.flipsUntilPassed { asked.append(.damagePassed) }
        return asked.filter { faults[$0] == 0 }.map { "\($0)" }
            + rows.filter { $0.flips == 0 }.map { "a flip at \($0.place)" }
    }

    /// The table's header.
    public static var heading: String {
        line(
            "place", "nodes",
            ["flips"] + DamageCase.Ending.allCases.map(\.rawValue) + ["failed"])
    }

    /// The table's line for the last place.
    public var lastLine: String {
        guard let row = rows.last else { return "" }
        let counts =
            [row.flips] + DamageCase.Ending.allCases.map { row.count($0) }
            + [row.failures.count]
        return Self.line("\(row.place)", "\(row.nodes)", counts.map { "\($0)" })
    }

    private static func line(_ name: String, _ nodes: String, _ cells: [String]) -> String {
        func pad(_ text: String, _ width: Int) -> String {
            String(repeating: " ", count: max(0, width - text.count)) + text
        }
        return name + String(repeating: " ", count: max(1, 16 - name.count)) + pad(nodes, 5)
            + cells.map { pad($0, 10) }.joined()
    }
}
