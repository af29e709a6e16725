/// Machines whose loss could take acknowledged writes with it. They do not affect the verdict.
extension ClusterStatus {
    /// The machines on which several nodes together are a majority of some group's voters, sorted by name.
    var majorityMachines: [(name: String, groups: [Int])] {
        let machines = Dictionary(grouping: nodes.map(\.member), by: \.machineName)
        return machines.sorted { $0.key < $1.key }.compactMap { name, members in
            let held = groups.filter { group in
                let voters = group.quorums.first ?? []
                let count = voters.count { voter in members.contains { $0.number == voter.number } }
                return count > 1 && 2 * count > voters.count
            }
            return held.isEmpty ? nil : (name: name, groups: held.map(\.number))
        }
    }

    /// Whether all nodes share a machine, as in a cluster for trying things out.
    public var isOnOneMachine: Bool { Set(nodes.map(\.member.machineName)).count == 1 }

    /// A line for each machine that holds a majority.
    public var machineWarnings: [String] {
        majorityMachines.map { name, numbers in
            let count = numbers.count { $0 > 0 }
            let what = count > 0 ? plural(count, "group") : "the system group"
            let fact = "host \(name) holds a majority of \(what)"
            return isOnOneMachine
                ? "\(fact): all nodes run there"
                : "\(fact), so losing it can lose acknowledged writes. Unless replicas are moving, add a node on another machine"
        }
    }
}

extension NodeStatus.Member {
    /// The `host` label, or else the address.
    fileprivate var machineName: String { machine.isEmpty ? host : machine }
}
