import Bytes
import Testing

@testable import Cluster
@testable import Planning

@Suite struct BorderBackoffTests {
    private var cluster: ModelCluster
    private var backoff = BorderBackoff()
    private var now = Instant(nanoseconds: 0)

    /// Six nodes, after five waves.
    init() throws {
        cluster = try ModelCluster(nodes: 6)
        let count = try shifts(inWaves: 5)
        try #require(count > 1)
    }

    /// How often groups are split at borders while a queue has this size.
    private mutating func shifts(megabytes: Int, seconds: Int) throws -> Int {
        cluster.blocks[100] = GroupLoad(bytes: megabytes << 20)
        var count = 0
        for _ in 0..<seconds {
            now = now + .seconds(1)
            var plan = RangePlan(cluster.map, cluster.conditions)
            backoff.apply(to: &plan, now: now)
            if !plan.cuts.isEmpty, try cluster.settle() > 0 { count += 1 }
        }
        return count
    }

    private mutating func shifts(inWaves waves: Int) throws -> Int {
        var count = 0
        for _ in 0..<waves {
            count += try shifts(megabytes: 1, seconds: 10)
            count += try shifts(megabytes: 20, seconds: 10)
        }
        return count
    }

    @Test mutating func `borders stop following waves, but follow a lasting change`() throws {
        let counts = [try shifts(inWaves: 5), try shifts(megabytes: 50, seconds: 20)]
        #expect(counts == [0, 1])
    }

    @Test(arguments: [false, true])
    mutating func `a new node or a lack of memory ends the delay`(joins: Bool) throws {
        let before = try shifts(megabytes: 50, seconds: 1)
        if joins { try cluster.join() } else { cluster.settings.memoryLimits[4] = 100 << 20 }
        let after = try shifts(megabytes: 50, seconds: 1)
        #expect([before, after] == [0, 1])
    }
}
