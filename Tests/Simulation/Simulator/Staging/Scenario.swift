internal import Bytes

/// A named sequence of events that was, or might be, a bug. It runs step by step on a small cluster
/// and checks that the critical situation really occurred.
public struct Scenario: Sendable {
    public let name: String
    /// One sentence for `--list`.
    public let summary: String
    let options: @Sendable () -> SwarmOptions
    let play: @Sendable (Stage) throws(ScenarioError) -> Void

    init(
        _ name: String, _ summary: String,
        options: @escaping @Sendable () -> SwarmOptions = Scenario.threeNodes,
        play: @escaping @Sendable (Stage) throws(ScenarioError) -> Void
    ) {
        self.name = name
        self.summary = summary
        self.options = options
        self.play = play
    }

    /// Runs the scenario. A failed check, or a precondition
    /// that never occurred, is a violation in the report.
    public func run(seed: UInt64, trace: ((String) -> Void)? = nil) -> Report {
        let simulation = Simulation(seed: seed, options: options(), trace: trace)
        let stage = Stage(simulation)
        do throws(ScenarioError) {
            try stage.boot()
            try play(stage)
            stage.dismissClients()
            for precondition in simulation.met where precondition.times == 0 {
                throw ScenarioError.precondition("there were no \(precondition.what)")
            }
            if simulation.met.isEmpty { throw ScenarioError.precondition("it counts nothing") }
            if simulation.foundSoFar.isEmpty { simulation.healAndSettle() }
        } catch {
            simulation.fail(error.isPrecondition ? "precondition" : "scenario", error.text)
        }
        return simulation.finish()
    }

    /// Three nodes without random faults, one group, and manual clients.
    static func threeNodes() -> SwarmOptions {
        var options = SwarmOptions()
        options.clients = 6
        options.workloads = [.register, .list, .counter]
        options.faults = FaultOptions()
        options.interposes = true
        options.client.timeout = .seconds(60)
        // Recovery reads a segment to its end, so small segments keep the many restarts fast.
        options.segmentBytes = 64 << 10
        return options
    }

    static func threeNodes(lease: Bool) -> SwarmOptions {
        var options = threeNodes()
        options.readLease = lease
        return options
    }
}

/// Why a scenario ended early.
struct ScenarioError: Error {
    let text: String
    /// The situation that the scenario tests did not occur, so it proved nothing.
    let isPrecondition: Bool

    static func precondition(_ text: String) -> ScenarioError {
        ScenarioError(text: text, isPrecondition: true)
    }

    static func broken(_ text: String) -> ScenarioError {
        ScenarioError(text: text, isPrecondition: false)
    }
}
