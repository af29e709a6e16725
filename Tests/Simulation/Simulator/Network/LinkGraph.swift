internal import Bytes

/// Which directions between nodes are cut.
///
/// Electing a leader and committing entries need pairs
/// of nodes that reach each other in both directions.
struct LinkGraph: CustomStringConvertible {
    /// How a graph is drawn. The kinds that have a name in the literature come first: see OmniPaxos
    /// (EuroSys 2023), section 2, and S13 of the list.
    enum Kind: CaseIterable {
        /// Only the links of one node are left, and it is not the leader: quorum loss.
        case star
        /// The leader is isolated, and only one other node
        /// reaches all the rest: constrained election.
        case constrained
        /// The nodes form a line and reach only their neighbours.
        case chain
        /// Two halves that share one node.
        case bridge
        /// Three parts, none of them a majority.
        case parts
        /// Each pair is cut or not, at random.
        case pairs
        /// Each direction is cut or not, at random: few of them, or many.
        case fewDirections, manyDirections
    }

    let nodes: [Int]
    private(set) var cuts: [(from: Int, to: Int)] = []

    /// - Parameter leader: has a special place in some kinds; pass any node if there is no leader.
    init(_ kind: Kind, nodes: [Int], leader: Int, random: inout SeededGenerator) {
        self.nodes = nodes
        // The leader comes last in `order`.
        let order = nodes.filter { $0 != leader }.shuffled(using: &random) + [leader]
        let hub = order[0]
        switch kind {
        case .star: cutPairs { $0 != hub && $1 != hub }
        case .constrained: cutPairs { $0 == leader || $1 == leader || $0 != hub && $1 != hub }
        case .chain:
            let line = nodes.shuffled(using: &random)
            cutPairs { abs(Self.place(of: $0, in: line) - Self.place(of: $1, in: line)) > 1 }
        case .bridge:
            let line = nodes.shuffled(using: &random)
            let middle = nodes.count / 2
            cutPairs {
                let (one, other) = (Self.place(of: $0, in: line), Self.place(of: $1, in: line))
                return min(one, other) < middle && max(one, other) > middle
            }
        case .parts:
            let line = nodes.shuffled(using: &random)
            cutPairs { Self.place(of: $0, in: line) % 3 != Self.place(of: $1, in: line) % 3 }
        case .pairs: cutPairs { (_, _) in random.happens(0.45) }
        case .fewDirections: cutDirections { random.happens(0.15) }
        case .manyDirections: cutDirections { random.happens(0.4) }
        }
    }

    private static func place(of node: Int, in line: [Int]) -> Int {
        line.firstIndex(of: node) ?? 0
    }

    private mutating func cutPairs(where isCut: (Int, Int) -> Bool) {
        for one in nodes {
            for other in nodes where one < other && isCut(one, other) {
                cuts += [(one, other), (other, one)]
            }
        }
    }

    private mutating func cutDirections(where isCut: () -> Bool) {
        for from in nodes {
            for to in nodes where from != to && isCut() { cuts.append((from, to)) }
        }
    }

    /// Whether two nodes reach each other in both directions.
    func joins(_ one: Int, _ other: Int) -> Bool {
        !cuts.contains { $0 == (one, other) || $0 == (other, one) }
    }

    /// The node itself and the nodes that it reaches in both directions.
    func neighbours(of node: Int) -> [Int] { nodes.filter { $0 == node || joins($0, node) } }

    /// Nodes that reach a majority in both directions: only they can lead.
    var hubs: [Int] { nodes.filter { 2 * neighbours(of: $0).count > nodes.count } }

    /// The largest set of nodes that all reach each other in both directions, if it is a majority;
    /// otherwise empty. One of these nodes can be elected whatever their logs contain.
    var core: [Int] {
        var best: [Int] = []
        for bits in 0..<(1 << nodes.count) {
            let chosen = nodes.indices.filter { bits >> $0 & 1 == 1 }.map { nodes[$0] }
            guard 2 * chosen.count > nodes.count, chosen.count > best.count else { continue }
            let isWhole = chosen.allSatisfy { one in
                chosen.allSatisfy { $0 == one || joins(one, $0) }
            }
            if isWhole { best = chosen }
        }
        return best
    }

    var description: String {
        "cut " + cuts.map { "\($0.from)>\($0.to)" }.joined(separator: " ")
    }
}
