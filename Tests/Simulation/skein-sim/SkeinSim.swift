import ArgumentParser
import Glibc
import Scenarios
import Simulator

/// `skein-sim`: runs the simulator from the command line. The first and last line name the seed and
/// commit. A failure prints the command that replays it, even if the code under test stops the
/// process.
@main
struct SkeinSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skein-sim",
        abstract: "Simulates clusters of nodes, their clients and their misfortunes from one seed.",
        discussion: """
            Without arguments one seed is drawn and played. With --minutes, seeds are played until
            the time is over. Exits with 1 when anything was found.
            """)

    @Argument(help: "The seed to play; drawn when not given.")
    var seed: UInt64?

    @Option(help: "Play seed after seed for so many minutes.")
    var minutes: Double?

    @Option(help: "Play so many seeds, one after the other.")
    var seeds: Int?

    @Option(help: "Play one named scenario, those that match 'PREFIX*', or 'all'.")
    var scenario: String?

    @Option(
        help: "Play the seeds with this appendfsync and with many power cuts.",
        transform: { (text: String) throws -> SyncMode in
            guard let mode = SyncMode(rawValue: text) else {
                throw ValidationError("appendfsync is always, everysec or no")
            }
            return mode
        })
    var appendfsync: SyncMode?

    @Option(
        help:
            "Flip bits at one kind of place in the files of one node, or at 'all' of them: 20 times each, or --seeds."
    )
    var damage: String?

    @Option(
        help:
            "Founders of the cluster, for --large; for --damage, both 3 and 1 when not given."
    )
    var nodes: Int?

    @Flag(help: "Play the seeds with 10 to 50 nodes and hundreds of groups, which split and move.")
    var large = false

    @Flag(help: "Play the seeds as short runs of the etcd workload, with many kinds of faults.")
    var etcd = false

    @Flag(help: "Play all seeds with regions or read replicas, instead of one in five.")
    var regions = false

    @Option(help: "Groups at the beginning, for --large.")
    var groups: Int?

    @Option(help: "End processes at chosen moments (snapshot, rotation, recovery ...), so often.")
    var crashes: Int?

    @Option(
        help:
            "Explore every course of events of a small group from one situation, or from 'all' of them."
    )
    var explore: String?

    @Option(
        help: "How many actions deep, for --explore; each situation has its own when not given.")
    var depth: Int?

    @Option(help: "How many states of a situation at most, for --explore.")
    var states = 2_000_000

    @Flag(help: "List the scenarios.")
    var list = false

    @Flag(help: "Print a line per event.")
    var trace = false

    @Flag(help: "Play each seed only once, without comparing two runs.")
    var once = false

    @Flag(help: "End with the first seed, scenario or trial that fails.")
    var untilFailure = false

    func validate() throws {
        guard !regions || !etcd && !large && appendfsync == nil else {
            throw ValidationError("--regions takes none of --etcd, --large and --appendfsync")
        }
        guard !etcd || !large && appendfsync == nil else {
            throw ValidationError("--etcd takes neither --large nor --appendfsync")
        }
        guard large || groups == nil && (nodes == nil || damage != nil) else {
            throw ValidationError("--nodes and --groups need --large")
        }
        guard !large || appendfsync == nil && 7...60 ~= nodes ?? 10 && 1...1000 ~= groups ?? 100
        else {
            throw ValidationError(
                "--large takes 7 to 60 nodes, up to 1000 groups, and no --appendfsync")
        }
    }

    func run() throws {
        if list {
            for scenario in Scenario.all { print("\(scenario.name)  \(scenario.summary)") }
            return
        }
        var session = Session(
            commit: Commit.current, seed: seed ?? UInt64.random(in: 1...999_999_999), once: once,
            trace: trace, appendfsync: appendfsync, untilFailure: untilFailure)
        session.announce()
        if let damage {
            let places = DamagePlace.allCases.filter { damage == "all" || "\($0)" == damage }
            guard !places.isEmpty else {
                let known = DamagePlace.allCases.map { "\($0)" }.joined(separator: ", ")
                throw ValidationError("damage is all, or one of \(known)")
            }
            session.playDamage(
                at: places, isWhole: damage == "all",
                count: seeds ?? (damage == "all" ? 20 : 1), nodes: nodes.map { [$0] } ?? [3, 1])
        } else if let crashes {
            session.playCrashes(count: crashes)
        } else if let explore {
            let known = Exploration.situations
            guard explore == "all" || known.contains(explore) else {
                let names = known.joined(separator: ", ")
                throw ValidationError("a situation is all, or one of \(names)")
            }
            session.explore(
                known.filter { explore == "all" || $0 == explore },
                depth: depth.map { .exactly($0) } ?? .standard, statesMax: states)
        } else if let scenario {
            try session.play(scenarios: scenario, seeds: seeds ?? 1)
        } else if etcd {
            session.playEtcd(until: limit)
        } else {
            // A long run also includes the scenarios.
            if minutes != nil, appendfsync == nil, !large, !regions {
                try session.play(scenarios: "all", isPart: true)
            }
            session.playSeeds(
                until: limit, hasRegions: regions, isLarge: large, nodes: nodes, groups: groups)
        }
        session.announce()
        if session.failures > 0 { throw ExitCode(1) }
    }

    private var limit: Session.Limit {
        if let minutes { return .time(minutes * 60) }
        return .count(seeds ?? 1)
    }
}

/// One run of the program, and its totals.
struct Session {
    enum Limit {
        case count(Int)
        /// Seconds.
        case time(Double)
    }

    let commit: String
    let firstSeed: UInt64
    let once: Bool
    let trace: Bool
    let appendfsync: SyncMode?
    let untilFailure: Bool
    private(set) var failures = 0
    private var seed: UInt64
    private var runs = 0
    /// The number of runs that were scenarios.
    private var scenarios = 0
    private var progress = CoreProgress()
    private var events = 0
    private var simulatedSeconds = 0.0
    private var replied = 0
    private var unknown = 0
    private var undecided = 0
    private var faults = FaultCounts()
    /// The number of runs that requested each disaster.
    private var asked: [FaultOptions.Disaster: Int] = [:]
    private var askedFaults: [Fault: Int] = [:]
    private let started = Clock.seconds

    init(
        commit: String, seed: UInt64, once: Bool, trace: Bool, appendfsync: SyncMode?,
        untilFailure: Bool
    ) {
        self.commit = commit
        firstSeed = seed
        self.seed = seed
        self.once = once
        self.trace = trace
        self.appendfsync = appendfsync
        self.untilFailure = untilFailure
    }

    /// Whether to stop because of a failure.
    var isEnough: Bool { untilFailure && failures > 0 }

    /// Prints the first and last line.
    func announce() { print("skein-sim: seed=\(seed) commit=\(commit)") }

    mutating func playSeeds(
        until limit: Limit, hasRegions: Bool, isLarge: Bool, nodes: Int?, groups: Int?
    ) {
        let first = seed
        while !isOver(limit), !isEnough {
            seed = first &+ UInt64(runs - scenarios)
            let mode = appendfsync
            var replay = "skein-sim \(seed)" + (mode.map { " --appendfsync \($0)" } ?? "")
            var options =
                mode.map { SwarmOptions(seed: seed, appendfsync: $0) } ?? SwarmOptions(seed: seed)
            if hasRegions {
                options = SwarmOptions(seed: seed, regions: true)
                replay += " --regions"
            }
            if isLarge {
                options = SwarmOptions(large: seed, nodes: nodes, groups: groups)
                replay += " --large --nodes \(options.nodes) --groups \(options.groups)"
                print("\(options.nodes) nodes, \(options.groups) groups: ", terminator: "")
            }
            CrashNotice.prepare(
                "skein-sim: crashed; replay with: \(replay)\nskein-sim: seed=\(seed) commit=\(commit)\n"
            )
            let report = Runner.run(seed: seed, options: options, twice: !once, trace: sink)
            take(report, replay: replay)
        }
        printTotals()
    }

    mutating func playEtcd(until limit: Limit) {
        var suite = EtcdSuite()
        while !isOver(limit), !isEnough {
            seed = firstSeed &+ UInt64(runs)
            let replay = "skein-sim \(seed) --etcd"
            CrashNotice.prepare(
                "skein-sim: crashed; replay with: \(replay)\nskein-sim: seed=\(seed) commit=\(commit)\n"
            )
            take(suite.run(seed: seed, twice: !once, trace: sink), replay: replay)
        }
        for line in suite.lines { print(line) }
        if runs >= 10 { demand(suite.missing) }
        printTotals()
    }

    private func isOver(_ limit: Limit) -> Bool {
        switch limit {
        case .count(let count): runs >= count
        case .time(let seconds): runs > scenarios && Clock.seconds - started > seconds
        }
    }

    /// - Parameter isPart: seeds follow, and the totals include both.
    mutating func play(scenarios name: String, seeds: Int = 1, isPart: Bool = false) throws {
        let chosen = Scenario.all.filter {
            name == "all"
                || (name.last == "*" ? $0.name.hasPrefix(name.dropLast()) : $0.name == name)
        }
        guard !chosen.isEmpty else {
            throw ValidationError("no scenario is called \(name); --list shows them")
        }
        for run in 0..<max(seeds, 0) * chosen.count where !isEnough {
            let scenario = chosen[run % chosen.count]
            seed = firstSeed &+ UInt64(run / chosen.count)
            let replay = "skein-sim \(seed) --scenario \(scenario.name)"
            CrashNotice.prepare(
                "skein-sim: crashed; replay with: \(replay)\nskein-sim: seed=\(seed) commit=\(commit)\n"
            )
            let report = Runner.run(scenario, seed: seed, twice: !once, trace: sink)
            print("scenario \(scenario.name): ", terminator: "")
            take(report, replay: replay)
        }
        if isPart {
            scenarios = runs
        } else {
            printTotals()
        }
    }

    var sink: ((String) -> Void)? {
        trace ? { print($0) } : nil
    }

    private mutating func take(_ report: Report, replay: String) {
        // Flush even into a pipe: the line must be there if a later run stops the process.
        defer { fflush(nil) }
        runs += 1
        events += report.events
        simulatedSeconds += Double(report.simulatedMilliseconds) / 1000
        replied += report.replied
        unknown += report.unknown
        undecided += report.undecided
        faults.add(report.faults)
        progress.add(report.progress)
        for fault in report.asked { askedFaults[fault, default: 0] += 1 }
        for disaster in report.disasters { asked[disaster, default: 0] += 1 }
        print(report.summary)
        if !report.preconditions.isEmpty { print("  took place: \(report.took)") }
        guard !report.isClean else { return }
        failures += 1
        describe(report, replay: replay)
    }

    mutating func noteFailures(_ count: Int) { failures += count }

    /// Prints the result of a trial.
    func tell(_ report: Report, replay: String) {
        print(report.summary)
        describe(report, replay: replay)
        fflush(nil)
    }

    private func describe(_ report: Report, replay: String) {
        print("  options: \(report.options)")
        for violation in report.violations.prefix(5) { print("  \(violation)") }
        for line in report.nodeLines { print("  | \(line)") }
        print("  replay with: \(replay)   (every event: --trace)")
    }

    private mutating func complain(_ what: String) {
        print("FAILED: \(what)")
        failures += 1
    }

    private mutating func printTotals() {
        let elapsed = max(0.001, Clock.seconds - started)
        print(
            "runs=\(runs) seeds=\(runs - scenarios) failures=\(failures) answered=\(replied) unknown=\(unknown) undecided=\(undecided)"
        )
        print("faults: \(faults.summary)")
        print("progress: \(progress.summary)")
        for disaster in FaultOptions.Disaster.allCases
        where asked[disaster, default: 0] >= 10 && disaster.faults.allSatisfy({ faults[$0] == 0 }) {
            complain("\(asked[disaster, default: 0]) runs asked for \(disaster), and none came")
        }
        // Some faults are rare: a read of old entries fails in one of a hundred runs that request
        // it.
        for fault in Fault.allCases
        where askedFaults[fault, default: 0] >= 100 && faults[fault] == 0 {
            complain("\(askedFaults[fault, default: 0]) runs asked for \(fault), and none came")
        }
        let hours = (simulatedSeconds / 36).rounded() / 100
        print(
            "simulated=\(hours) h events=\(events) events-per-second=\(Int(Double(events * (once ? 1 : 2)) / elapsed)) "
                + "faster-than-life=\(Int(simulatedSeconds * (once ? 1 : 2) / elapsed))x")
    }
}
