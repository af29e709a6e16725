/// Nodes that share a machine, as their `host` labels say.
///
/// Unlike a zone, a machine is a hard rule: it gets one replica of a group, and one voter of the system group. With fewer
/// machines than `replicationFactor`, groups have fewer replicas. Otherwise one machine could be a majority, and
/// acknowledged writes would be lost with it.
extension ClusterMap {
    /// Whether a node is on the same machine as another one of `others`.
    public func sharesMachine(_ node: UInt16, with others: [UInt16]) -> Bool {
        guard let own = member(node) else { return false }
        return others.contains { member($0).map(own.sharesMachine) ?? false }
    }

    /// The number of machines, if that is what keeps groups from having `replicationFactor` replicas; otherwise nil.
    /// Nodes that are merely down count.
    public var scarceMachines: Int? {
        let nodes = staying.filter { !$0.isDrained }
        let count = Self.onePerMachine(nodes).count
        return count < min(replicationFactor, nodes.count) ? count : nil
    }

    /// These nodes, taken from each presumed machine in turn.
    static func alternatingMachines(_ members: [Member]) -> [Member] {
        let turns = members.enumerated().map { at, node in
            (turn: members[..<at].count { $0.presumedMachine == node.presumedMachine }, at: at)
        }
        return turns.sorted(by: <).map { members[$0.at] }
    }

    /// The first of these nodes on each machine. A node without a label is a machine of its own.
    static func onePerMachine(_ members: [Member]) -> [Member] {
        var seen: Set<String> = []
        return members.filter { $0.machine.isEmpty || seen.insert($0.machine).inserted }
    }
}

extension ClusterMap.Member {
    /// Equal for nodes that are presumably on one machine: the `host` label, or else the address. An address is weaker
    /// evidence, since a proxy may stand for several machines. So it only makes placement prefer other nodes, as a zone does.
    var presumedMachine: Machine { machine.isEmpty ? .address(host) : .label(machine) }

    enum Machine: Hashable {
        case label(String)
        case address(String)
    }

    /// Whether `other` is another node with the same `host` label.
    func sharesMachine(with other: Self) -> Bool {
        !machine.isEmpty && machine == other.machine && id != other.id
    }
}
