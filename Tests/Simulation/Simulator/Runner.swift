/// Runs seeds and scenarios, optionally twice to check that runs are deterministic.
public enum Runner {
    /// Runs a seed; with `twice`, runs it again and compares the final states. A difference means
    /// that the code under test depends on something other than the seed.
    ///
    /// - Parameter options: replace those drawn from the seed.
    public static func run(
        seed: UInt64, options: SwarmOptions? = nil, twice: Bool, trace: ((String) -> Void)? = nil
    ) -> Report {
        let first = Simulation(seed: seed, options: options, trace: trace).run()
        guard twice else { return first }
        return compare(first, Simulation(seed: seed, options: options).run())
    }

    /// Runs a scenario in the same way.
    public static func run(
        _ scenario: Scenario, seed: UInt64, twice: Bool, trace: ((String) -> Void)? = nil
    ) -> Report {
        let first = scenario.run(seed: seed, trace: trace)
        guard twice else { return first }
        return compare(first, scenario.run(seed: seed))
    }

    static func compare(_ first: Report, _ second: Report) -> Report {
        guard first.traceHash != second.traceHash || first.events != second.events else {
            return first
        }
        var report = first
        report.violations.append(
            Violation(
                "determinism",
                "two runs of one seed ended differently: \(first.events) events, trace "
                    + "\(String(first.traceHash, radix: 16)); \(second.events) events, trace "
                    + String(second.traceHash, radix: 16)))
        return report
    }
}
