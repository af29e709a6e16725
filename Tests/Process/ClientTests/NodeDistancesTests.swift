import Testing

@testable import Skein

@Suite struct NodeDistancesTests {
    private let nodes = (1...3).map { NodeAddress(host: "node", port: $0) }
    private var distances = NodeDistances()

    private mutating func near(after milliseconds: [Int?]) -> [Int] {
        for (node, time) in zip(nodes, milliseconds) {
            distances.set(time.map { .milliseconds($0) }, to: node)
        }
        return nodes.filter(distances.isNear).map(\.port)
    }

    @Test mutating func `jitter changes nothing, and a clear difference does`() {
        #expect(near(after: [1, 2, 50]) == [1, 2])
        #expect(near(after: [1, 6, 6]) == [1, 2])
        #expect(near(after: [1, 9, 2]) == [1, 3])
    }

    @Test mutating func `the next nearest nodes stand in until a near one is back`() {
        #expect(near(after: [1, 50, 120]) == [1])
        #expect(near(after: [nil, 50, 120]) == [2])
        #expect(near(after: [1, 50, 120]) == [1])
    }
}
