import Scenarios
import Simulator
import Testing

/// A quick version of `skein-sim --explore all`, which `scripts/test simulation` runs.
@Suite struct `Small models` {
    @Test func `explorations reach the occurrences that they are about`() throws {
        let lease = try #require(Exploration.run("lease", depth: .quick, statesMax: 300))
        #expect(lease.occurrences[Occurrence.leaseHeld.rawValue] > 0)
        #expect(lease.occurrences[Occurrence.leaseChallenged.rawValue] > 0)
        let transfer = try #require(Exploration.run("transfer", depth: .quick, statesMax: 600))
        #expect(transfer.occurrences[Occurrence.transfer.rawValue] > 0)
    }

    @Test func `every run explores the same states`() throws {
        let one = try #require(Exploration.run("removal", depth: .exactly(3)))
        let other = try #require(Exploration.run("removal", depth: .exactly(3)))
        #expect(one.states == other.states && one.steps == other.steps)
        #expect(one.reached == 3)
    }
}

@Suite struct `Named scenarios` {
    @Test func `names are unique`() {
        let names = Scenario.all.map(\.name).sorted()
        for (one, other) in zip(names, names.dropFirst()) { #expect(one != other) }
    }
}
