import Bytes
import Testing

@testable import Membership
@testable import Replication

/// A model of a cluster's clocks, without the cluster. Any node may lead, wall clocks jump alone
/// and together, and processes end. Log time must still advance like true time.
private struct ClockWorld {
    struct Node {
        var wall: Int64 = 0
        var clock = ClusterClock()
        /// When the node next looks at the others' clocks.
        var looksAt: Int64 = 0
        /// How much too fast the boot clock runs, in parts per thousand.
        var fast: Int64 = 0
        var boot: Int64 = 0
    }

    var random: SeededGenerator
    var now: Int64 = 1_000_000_000
    var nodes: [Node]
    var leader = 0
    var last = LogTime(time: 0)
    /// How far log time was ahead of true time at the first entry.
    var first: Int64?
    var worst: Int64 = 0
    var changes = 0

    init(nodes count: Int, seed: UInt64) {
        random = SeededGenerator(seed: seed)
        nodes = []
        for _ in 0..<count {
            let fast = Int64(random.below(3)) - 1
            nodes.append(Node(fast: fast, boot: Int64(random.below(1_000_000))))
        }
    }

    private func boot(_ node: Int) -> Instant {
        Instant(nanoseconds: nodes[node].boot * 1_000_000)
    }

    private mutating func look(_ at: Int) {
        guard nodes[at].looksAt <= now else { return }
        nodes[at].looksAt = now + 100 + Int64(random.below(900))
        let walls = nodes.map { now + $0.wall - nodes[at].boot }
        var running: [Int] = []
        for other in nodes.indices where other != at && nodes[other].clock.offset != nil {
            running.append(other)
        }
        if at == leader, nodes[at].clock.offset != nil || running.isEmpty {
            if nodes[at].clock.offset == nil {
                nodes[at].clock.start(
                    walls.map { $0...$0 }, of: nodes.count, ahead: last.ahead,
                    newest: last.time - nodes[at].boot, mayGuess: false)
            }
            let ahead = nodes[at].clock.compare(
                walls.map { $0...$0 }, of: nodes.count, ahead: last.ahead)
            if ahead != last.ahead {
                changes += 1
                // The leader may die before it logs the new value.
                if random.below(3) > 0 { last.ahead = ahead } else { elect() }
            }
        } else if let source = running.contains(leader) ? leader : running.first,
            source == leader || nodes[at].clock.offset == nil
        {
            let time = nodes[source].clock.time(at: boot(source))! - nodes[at].boot
            nodes[at].clock.follow(time - Int64(random.below(20))...time + Int64(random.below(20)))
        }
    }

    private mutating func elect() { leader = Int(random.below(UInt64(nodes.count))) }

    private mutating func log() {
        guard let time = nodes[leader].clock.time(at: boot(leader)) else { return }
        last.time = max(last.time, time)
        for at in nodes.indices { nodes[at].clock.reach(last.time, at: boot(at)) }
        let first = first ?? last.time - now
        self.first = first
        worst = max(worst, abs(last.time - now - first))
    }

    private mutating func jump() {
        let by = Int64(random.below(20_000_000)) - 10_000_000
        let isTogether = random.below(2) == 0
        let one = Int(random.below(UInt64(nodes.count)))
        for at in nodes.indices where isTogether || at == one { nodes[at].wall += by }
    }

    mutating func step() {
        let passed = 1 + Int64(random.below(200))
        now += passed
        for at in nodes.indices {
            // Accumulate drift: the probability matches the elapsed time.
            let extra = random.below(1000) < UInt64(passed) ? nodes[at].fast : 0
            nodes[at].boot += passed + extra
        }
        for at in nodes.indices { look(at) }
        switch random.below(60) {
        case 0: jump()
        case 1: elect()
        case 2:
            // Restart one node at a time, so that the others know the time.
            let at = Int(random.below(UInt64(nodes.count)))
            if nodes.count > 1, nodes.allSatisfy({ $0.clock.offset != nil }) {
                nodes[at].clock = ClusterClock()
            }
        default: break
        }
        if random.below(10) < 7 { log() }
    }
}

@Suite struct ClockRuleTests {
    @Test(arguments: [1, 2, 3, 4, 5])
    func `log time advances like true time while wall clocks jump`(nodes: Int) {
        for seed in 0..<40 as Range<UInt64> {
            var world = ClockWorld(nodes: nodes, seed: seed)
            for _ in 0..<3000 { world.step() }
            #expect(world.worst <= 1000, "seed \(seed), \(world.changes) changes")
            #expect(world.changes > 0, "seed \(seed) tried nothing")
        }
    }
}
