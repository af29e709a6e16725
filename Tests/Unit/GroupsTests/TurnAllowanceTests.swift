import Raft
import Testing

@testable import Groups

@Suite struct TurnAllowanceTests {
    /// The groups that work in each turn, if all always have slices of `work` nanoseconds.
    private func schedule(groups: Int, work: Int, turns: Int) -> [[Int]] {
        var allowance = TurnAllowance(milliseconds: 2)
        return (0..<turns).map { _ in
            defer { allowance.renew() }
            return (1...groups).filter { number in
                let group = GroupID(UInt32(number))
                let works = !allowance.defers(group)
                allowance.charge(works ? work : 0, to: group, hasMore: true)
                return works
            }
        }
    }

    @Test func `busy groups take turns, and no turn is wasted`() {
        #expect(schedule(groups: 5, work: 1_000_000, turns: 4) == [[1, 2], [3, 4], [5], [1, 2]])
        #expect(schedule(groups: 2, work: 9_000_000, turns: 3) == [[1], [2], [1]])
        #expect(schedule(groups: 1, work: 9_000_000, turns: 2) == [[1], [1]])
    }

    @Test func `cheap work is never deferred`() {
        #expect(schedule(groups: 3, work: 1000, turns: 2) == [[1, 2, 3], [1, 2, 3]])
    }
}
