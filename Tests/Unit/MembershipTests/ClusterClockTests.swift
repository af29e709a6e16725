import Bytes
import Testing

@testable import Membership

private let hour: Int64 = 3_600_000

/// Wall clocks known without uncertainty, each given by how far it is ahead.
private func exact(_ walls: [Int64]) -> [ClosedRange<Int64>] { walls.map { $0...$0 } }

@Suite struct ClusterClockTests {
    struct Comparison: Sendable, CustomTestStringConvertible {
        var members: Int
        var heard: [Int64]
        /// Where a cluster clock that started at 0 ends.
        var result: Int64

        init(_ members: Int, _ heard: [Int64], _ result: Int64) {
            (self.members, self.heard, self.result) = (members, heard, result)
        }

        var testDescription: String { "\(heard) of \(members) -> \(result)" }
    }

    @Test(arguments: [
        // A single node follows its own clock.
        Comparison(1, [0], 0), Comparison(1, [hour], hour - 100),
        Comparison(1, [-hour], 100 - hour),
        // One clock of three is off.
        Comparison(3, [0, 0, hour], 0), Comparison(3, [0, 0, -hour], 0),
        Comparison(3, [hour, 0, 0], 0),
        // Two clocks are off, in the same direction or in opposite ones.
        Comparison(3, [0, hour, hour], hour - 100), Comparison(3, [0, -hour, -hour], 100 - hour),
        Comparison(3, [0, hour, 2 * hour], hour - 100), Comparison(3, [0, hour, -hour], 0),
        // Silent members count for neither direction.
        Comparison(3, [hour], 0), Comparison(3, [0, hour], 0),
        Comparison(3, [hour, hour], hour - 100),
        Comparison(3, [-hour, hour], 0),
        // Half of the members are no majority.
        Comparison(2, [0, hour], 0), Comparison(2, [hour, hour], hour - 100),
        Comparison(4, [0, 0, hour, hour], 0), Comparison(4, [0, hour, hour, hour], hour - 100),
        Comparison(5, [0, 0, 0, hour, hour], 0),
        Comparison(5, [0, 0, hour, hour, hour], hour - 100),
        Comparison(5, [hour, hour], 0), Comparison(5, [hour, hour, hour], hour - 100),
        Comparison(5, [-3 * hour, -2 * hour, -hour, 0, 0], 100 - hour),
        // Within the tolerance nothing changes. Beyond it the correction is as small as possible.
        Comparison(3, [100, 100, 100], 0), Comparison(3, [-100, -100, -100], 0),
        Comparison(3, [0, 103, 200], 3), Comparison(3, [0, -103, -200], -3),
    ]) func `only a majority moves the clock, and by as little as possible`(_ given: Comparison) {
        var clock = ClusterClock()
        clock.follow(0...0)
        var ahead = clock.compare(exact(given.heard), of: given.members, ahead: 0)
        // A small correction changes the clock, a large one changes the date.
        #expect(clock.offset == (abs(given.result) <= 1000 ? given.result : 0))
        #expect(clock.offset! - ahead == given.result)
        // After the correction no majority is off.
        ahead = clock.compare(exact(given.heard), of: given.members, ahead: ahead)
        #expect(clock.offset! - ahead == given.result)
    }

    @Test func `a slow network may hide a wrong clock but never blames a right one`() {
        var clock = ClusterClock()
        clock.follow(0...0)
        #expect(clock.compare([-5000...90, -5000...90, -5000...90], of: 3, ahead: 0) == 0)
        #expect(clock.compare([-90...5000, -90...5000, -90...5000], of: 3, ahead: 0) == 0)
        #expect(clock.offset == 0)
        #expect(clock.compare([0...0, 3000...9000, 4000...5000], of: 3, ahead: 0) == -2900)
        #expect(clock.offset == 0)
    }

    @Test func `a copied clock moves no more than necessary`() {
        var clock = ClusterClock()
        clock.follow(10...20)
        #expect(clock.offset == 15)
        clock.follow(0...100)
        #expect(clock.offset == 15)
        clock.follow(40...100)
        #expect(clock.offset == 40)
        clock.follow(-100...0)
        #expect(clock.offset == 0)
    }

    @Test func `the clock is never behind the log`() {
        var clock = ClusterClock()
        let boot = Instant(nanoseconds: 5_000_000_000)
        clock.reach(9 * hour, at: boot)
        #expect(clock.time(at: boot) == nil)
        clock.follow(hour...hour)
        clock.reach(hour, at: boot)
        #expect(clock.time(at: boot) == hour + 5000)
        clock.reach(9 * hour, at: boot)
        #expect(clock.time(at: boot) == 9 * hour)
        // Afterwards the date is the same as before.
        let ahead = clock.compare(exact([hour, hour, hour]), of: 3, ahead: 0)
        #expect(clock.offset! - ahead == hour + 100)
    }

    struct Start: Sendable, CustomTestStringConvertible {
        var heard: [Int64]
        var members = 3
        var newest = -hour / 2
        var mayGuess = false
        var result: Int64?

        var testDescription: String {
            "heard \(heard) of \(members), log \(newest), guess \(mayGuess)"
        }
    }

    @Test(arguments: [
        // One node is no majority, except in a cluster of one.
        Start(heard: [0], result: nil), Start(heard: [0], mayGuess: true, result: nil),
        Start(heard: [hour], members: 1, result: hour),
        // A majority agrees, whatever the third clock says.
        Start(heard: [0, 10], result: 0), Start(heard: [hour, 0, 10], result: 0),
        Start(heard: [0, 10, -hour], result: 0),
        // All clocks were set back while no node ran. The date follows them; log time does not.
        Start(heard: [-hour, -hour], result: -hour),
        Start(heard: [-hour, -hour, 0], result: -hour),
        // Two disagree. Wait for the third, which can decide.
        Start(heard: [0, hour], result: nil), Start(heard: [0, -hour], result: nil),
        Start(heard: [0, hour], mayGuess: true, result: 0),
        Start(heard: [0, -hour], mayGuess: true, result: 0),
        Start(heard: [-2 * hour, -hour], mayGuess: true, result: -hour),
        // The cluster stopped a moment ago, so its log may be slightly ahead of the clocks.
        Start(heard: [0, hour], newest: 90, mayGuess: true, result: 0),
        Start(heard: [0, hour, 2 * hour, 5 * hour], members: 5, mayGuess: true, result: hour),
    ]) func `a leader starts the cluster clock when no member has one`(_ given: Start) {
        for ahead in [0, hour, -hour] {
            var clock = ClusterClock()
            clock.start(
                exact(given.heard), of: given.members, ahead: ahead, newest: given.newest + ahead,
                mayGuess: given.mayGuess)
            #expect(clock.offset == given.result.map { $0 + ahead })
        }
    }
}
