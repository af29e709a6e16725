import Bytes
import Testing

@testable import Routing

@Suite struct ReadPressureTests {
    private let now = Instant(nanoseconds: 0)

    /// How often the state changes during reads of which a percentage queues, at random.
    private func changes(_ pressure: inout ReadPressure, percent: UInt64) -> Int {
        var random = SeededGenerator(seed: percent)
        return (0..<100_000).count { _ in
            let before = pressure.isBusy(now: now)
            pressure.note(queues: random.below(100) < percent, threshold: 64, now: now)
            return pressure.isBusy(now: now) != before
        }
    }

    @Test(arguments: [UInt64(0), 12, 25, 40, 50, 60, 100])
    func `no steady load makes it flap`(percent: UInt64) {
        var pressure = ReadPressure()
        #expect(changes(&pressure, percent: percent) == (percent >= 50 ? 1 : 0))
    }

    @Test func `relief by the followers does not end it, but calm or silence does`() {
        var pressure = ReadPressure()
        #expect(changes(&pressure, percent: 60) == 1)
        #expect(changes(&pressure, percent: 20) == 0)
        #expect(!pressure.isBusy(now: now + .seconds(10)))
        #expect(changes(&pressure, percent: 5) == 1)
    }
}
