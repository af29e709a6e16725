/// The client's round trips to the nodes, and which of those count as near.
///
/// A node becomes near within a narrow margin of the nearest, and stays so within a wide one. So jitter moves no client.
struct NodeDistances {
    private var roundTrips: [NodeAddress: Duration] = [:]
    private var near: Set<NodeAddress> = []

    func isMeasured(_ node: NodeAddress) -> Bool { roundTrips[node] != nil }
    func isNear(_ node: NodeAddress) -> Bool { !near.isEmpty && near.contains(node) }
    func isFar(_ node: NodeAddress) -> Bool { isMeasured(node) && !isNear(node) }

    /// - Parameter roundTrip: nil if the node has failed. Once all near nodes have, the next nearest take their place.
    mutating func set(_ roundTrip: Duration?, to node: NodeAddress) {
        roundTrips[node] = roundTrip
        let nearest = roundTrips.values.min() ?? .zero
        let narrow = nearest * 1.25 + Duration.milliseconds(2)
        let wide = nearest * 1.5 + Duration.milliseconds(5)
        near = Set(roundTrips.filter { $0.value <= (near.contains($0.key) ? wide : narrow) }.keys)
    }
}
