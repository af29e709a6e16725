internal import Cluster
internal import Slots

/// Gives each replica set one range of slots, in the order of the replica sets and as large as its share. Groups are split at the
/// borders, move to their replica set, and merge there. So a cluster ends up with the same groups whatever its history.
///
/// A border stays where it is, or takes an existing boundary between groups, unless a split is clearly better. Splits,
/// moves and merges only make the chosen borders more attractive, so none of them is undone by the next.
///
/// Ranges are balanced by bytes, and by load only while one replica set could hold all data. Keys are hashed, so only hot keys make the
/// load uneven, and those change over time.
struct Tiling {
    /// The nodes that each group belongs on.
    private(set) var homes: [UInt32: [UInt16]] = [:]
    /// Where the groups that lie across borders are to be split first.
    private(set) var cuts: [UInt32: HashSlot] = [:]
    /// The weight that each replica set gets, and each node.
    private(set) var weights: [Double] = []
    private(set) var weightsOfNodes: [UInt16: Double] = [:]

    /// A slot at which a replica set's range could begin.
    private struct Boundary {
        let slot: Int
        /// The weight of the slots below it.
        let below: Double
        /// Between two groups: the positions of their replica sets, nil for a group that is on none. Nil within a group.
        let sides: (lower: Int?, upper: Int?)?
    }

    /// - Parameters:
    ///   - weights: for each group, those of its blocks. They add up to 1, and so do `shares`.
    ///   - margin: by which part of a share a border may be off.
    ///   - protected: blocks that must stay with the block below them.
    init(
        _ groups: [ClusterMap.Group], weights: [[Double]], replicaSets: [[UInt16]],
        shares: [Double],
        margin: Double, avoiding protected: Set<Int>
    ) {
        var boundaries = Self.boundaries(groups, weights, replicaSets, avoiding: protected)[...]
        var borders: [Int] = []
        var (ideal, dealt) = (0.0, 0.0)
        for replicaSet in replicaSets.indices.dropLast() {
            ideal += shares[replicaSet]
            // With many replica sets, a part of a share is less than the metrics waver.
            let slack = max(margin * min(shares[replicaSet], shares[replicaSet + 1]), 1.0 / 400)
            let border = Self.border(
                behind: replicaSet, near: ideal, slack: slack, among: boundaries)
            boundaries = boundaries.drop { $0.slot < border }
            borders.append(border)
            let below = boundaries.first?.below ?? 1
            self.weights.append(below - exchange(&dealt, with: below))
        }
        self.weights.append(1 - dealt)
        for (nodes, weight) in zip(replicaSets, self.weights) {
            for node in nodes { weightsOfNodes[node, default: 0] += weight }
        }
        for group in groups {
            let (first, last) = (Int(group.slots.first.raw), Int(group.slots.last.raw))
            homes[group.id] = replicaSets[borders.count { $0 <= (first + last) / 2 }]
            let inside = borders.filter { first < $0 && $0 <= last }
            if !inside.isEmpty { cuts[group.id] = HashSlot(UInt16(inside[inside.count / 2])) }
        }
    }

    private static func boundaries(
        _ groups: [ClusterMap.Group], _ weights: [[Double]], _ replicaSets: [[UInt16]],
        avoiding protected: Set<Int>
    ) -> [Boundary] {
        var boundaries: [Boundary] = []
        var below = 0.0
        var lower: Int? = -1
        for (group, weights) in zip(groups, weights) {
            let replicaSet = replicaSets.firstIndex(of: group.placement.target)
            boundaries.append(
                Boundary(slot: Int(group.slots.first.raw), below: below, sides: (lower, replicaSet))
            )
            for (block, weight) in zip(group.slots.blocks, weights) {
                if block > group.slots.blocks.lowerBound, !protected.contains(block) {
                    boundaries.append(
                        Boundary(slot: block * HashSlot.perBlock, below: below, sides: nil))
                }
                below += weight
            }
            lower = replicaSet
        }
        return boundaries + [
            Boundary(slot: HashSlot.count, below: 1, sides: (lower, replicaSets.count))
        ]
    }

    private static func border(
        behind replicaSet: Int, near ideal: Double, slack: Double,
        among boundaries: ArraySlice<Boundary>
    ) -> Int {
        func cost(_ boundary: Boundary) -> Double {
            let error = abs(boundary.below - ideal)
            // A split that misses by far, as beside a huge slot, is not worth another group.
            guard let sides = boundary.sides else { return 1.25 * error + slack }
            let isPresent = sides.lower ?? .max <= replicaSet && replicaSet < sides.upper ?? .min
            return isPresent ? error : error + slack / 2
        }
        // Where slots are empty, future keys will be spread evenly.
        let even = Int(ideal * Double(HashSlot.count))
        let ranked = boundaries.map { (cost($0), abs($0.slot - even), $0.slot) }
        return ranked.min(by: <)?.2 ?? HashSlot.count
    }
}
