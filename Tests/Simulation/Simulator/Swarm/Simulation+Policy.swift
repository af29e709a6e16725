internal import Bytes
internal import Cluster

/// The operator's changes of the placement policy, and the demand that it is met in the end.
extension Simulation {
    func changePolicy() { setPolicy(options.randomPolicy(&faultRandom)) }

    /// Gives up the policy if it keeps a node from being removed.
    func relaxPolicy(toRemove id: Int) {
        guard map?.policyRefusal(ofLosing: UInt16(id)) != nil else { return }
        setPolicy([
            "survive": "zone", "leader-region": "", "read-regions": "", "read-replicas": "0",
            "placement-overrides": "",
        ])
    }

    private func setPolicy(_ directives: [String: String]) {
        let pairs = directives.map { "\($0.key) \"\($0.value)\"" }.sorted()
        operate("CONFIG SET " + pairs.joined(separator: " "))
    }

    /// Waits until all voters, leaders and read replicas are where the policy wants them, if the nodes can meet it.
    /// - Returns: false if a violation was found.
    func demandPolicy() -> Bool {
        guard options.hasPolicy, map?.unmetPolicyRequirement == nil else { return true }
        // A preferred node that has lost the leadership repeatedly waits longer for it.
        let bound = options.healing + .seconds(60)
        if advance(inSteps: .milliseconds(100), within: bound, until: { policyBreaches.isEmpty }) {
            counts.add(.policyMet)
            return true
        }
        if foundSoFar.isEmpty {
            complainAboutLiveness("\(policyBreaches), in spite of \(map?.policies.all ?? [])")
        }
        return false
    }

    /// How the groups differ from their policies, in words.
    var policyBreaches: [String] {
        guard let map else { return ["there is no cluster"] }
        return ([0] + liveGroups + tenantGroups).compactMap { group in
            breach(by: group, map).map { "g\(group) \($0)" }
        }
    }

    private func breach(by group: UInt32, _ map: ClusterMap) -> String? {
        if let slots = map.group(group)?.slots, map.policies.boundary(within: slots) != nil {
            return "spans two policies"
        }
        let readings = presentNodes.map { number in
            (number: number, reading: nodes[number].process?.readings().first { $0.group == group })
        }
        guard
            let leader = readings.first(where: { $0.reading?.hasCommittedInTerm == true })?.number,
            let voters = nodes[leader].process?.voters(of: group)
        else { return "has no settled leader" }
        let checker = PolicyChecker(
            nodes: readings.map { number, reading in
                var role: PolicyChecker.Node.Role = reading == nil ? .unused : .reader
                if voters.contains(nodes[number].raftID) {
                    role = number == leader ? .leader : .follower
                }
                return PolicyChecker.Node(
                    region: options.region(of: number), role: role, hasKeys: hasKeys(number))
            })
        var policy = map.policy(of: group)
        // The system group must survive whatever any data group survives.
        if group == 0, map.policies.all.contains(where: { $0.survive == .region }) {
            policy.survive = .region
        }
        // Every node has the system group.
        return checker.misplacedVoter(policy)
            ?? (group == 0 ? nil : checker.misplacedReader(policy))
    }
}
