/// The disasters of whole regions.
extension Simulation {
    func nodeNumbers(in region: String) -> [Int] {
        nodeNumbers.filter { options.region(of: $0) == region }
    }

    /// Both directions between the nodes of a region and those of another, or all other nodes.
    func directions(between region: String, and other: String?) -> [(from: Int, to: Int)] {
        let inside = nodeNumbers(in: region)
        let outside = other.map(nodeNumbers(in:)) ?? nodeNumbers.filter { !inside.contains($0) }
        var directions: [(from: Int, to: Int)] = []
        for near in inside {
            for far in outside { directions += [(near, far), (far, near)] }
        }
        return directions
    }
}
