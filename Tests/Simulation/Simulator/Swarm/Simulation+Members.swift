internal import Bytes

/// The membership changes that the operator is making, one at a time.
struct Operations: CustomStringConvertible {
    /// A node that is joining and is not a member yet.
    var joining: Int?
    /// A node that is being removed, and its id.
    var leaving: (node: Int, id: Int)?
    /// A node that lost its directory and is not a member again yet.
    var wiped: Int?
    /// The id of the node that was drained last. It may stay so.
    var drained: Int?
    /// The groups that the operator has asked to merge.
    var merged: Set<UInt32> = []

    var areOver: Bool { joining == nil && leaving == nil && wiped == nil }

    var description: String {
        "joining \(joining ?? 0) leaving \(leaving?.node ?? 0) wiped \(wiped ?? 0)"
    }
}

/// An operator who adds nodes, removes them, and replaces lost disks. The operator repeats a
/// command at random nodes until it has taken effect.
extension Simulation {
    /// Starts to add a spare to the cluster.
    func join() {
        guard operations.areOver, phase == .safety, options.spares > 0 else { return }
        let spares = nodeNumbers.filter { absent.contains($0) && nodes[$0].joins }
        guard !spares.isEmpty else { return }
        operations.joining = faultRandom.pick(spares)
    }

    /// Starts to remove a node, which may lead or be down.
    func forget() {
        guard operations.areOver, phase == .safety, options.spares > 0, presentNodes.count > 2,
            isFormed
        else { return }
        let leader = aLeader.flatMap { absent.contains($0) ? nil : $0 }
        let node =
            faultRandom.happens(0.4) ? leader ?? presentNodes[0] : faultRandom.pick(presentNodes)
        // With fewer nodes that have keys, groups would have a single replica.
        guard presentNodes.count(where: { $0 != node && hasKeys($0) }) > 1 else { return }
        remove(node)
    }

    /// Whether the cluster exists yet. If a founder is lost before that, it never will.
    private var isFormed: Bool {
        presentNodes.contains { nodes[$0].process.map(hasAllGroups) ?? false }
    }

    func remove(_ node: Int) {
        operations.leaving = (node, nodes[node].raftID)
        absent.insert(node)
    }

    /// A node loses its directory and restarts with an empty one. Acknowledged writes must be on a
    /// majority of the other nodes, so no other node may be damaged, lost or leaving, and no
    /// removed node may still be a voter of some group.
    func loseDirectory(_ downtime: Interval) {
        let present = presentNodes
        guard operations.areOver, phase == .safety, options.spares > 0, present.count > 2,
            present.allSatisfy({ nodes[$0].process?.isMember == true && nodes[$0].damage == nil }),
            areMembersSettled, witnessesReachAll
        else { return }
        let node = faultRandom.pick(present)
        kill(node, powerCut: false, downtime)
        wipe(node)
        // The machine may have been replaced, too.
        nodes[node].hasFoundingRecord = nodes[node].life.isMultiple(of: 2)
        // With its own configuration it would found a new cluster.
        if options.nodes == 1 { nodes[node].joins = true }
        operations.wiped = node
    }

    /// Whether every node knows that the present nodes are the members, and that each group is where it belongs.
    private var areMembersSettled: Bool {
        let ids = presentNodes.map { nodes[$0].raftID }.sorted()
        return presentNodes.allSatisfy { number in
            guard let process = nodes[number].process else { return false }
            return !process.isChanging && process.isPlacementSettled
                && process.memberIDs.sorted() == ids
        }
    }

    /// The operator wants more or fewer replicas, so that some come and others go.
    func changeReplication() {
        counts.add(.replicated)
        operate("CONFIG SET replication-factor \(faultRandom.integer(3...5))")
    }

    /// The operator empties a node, or gives the last one its share back.
    func drain(_ node: Int) {
        if let id = operations.drained.take() { return operate("SKEIN.DRAIN \(id) OFF") }
        guard nodes[node].process?.isMember == true else { return }
        counts.add(.drained)
        operations.drained = nodes[node].raftID
        operate("SKEIN.DRAIN \(nodes[node].raftID)")
    }

    func operatorActs() {
        guard phase.rawValue < Phase.draining.rawValue else { return }
        schedule(.operatorActs, after: .milliseconds(500))
        if let node = operations.joining {
            if nodes[node].process?.isMember == true {
                counts.add(.joined)
                operations.joining = nil
                absent.remove(node)
            } else if isFounderReady() {
                operate("SKEIN.MEET 10.0.0.\(node) 7000 17000")
            }
        }
        if let (node, id) = operations.leaving {
            let isGone = presentNodes.contains { number in
                guard let process = nodes[number].process, process.isMember else { return false }
                // A founder that has not heard of the genesis yet knows no members.
                let members = process.memberIDs
                return !members.isEmpty && !members.contains(id)
            }
            if isGone {
                counts.add(.forgotten)
                operations.leaving = nil
                recycle(node)
            } else {
                relaxPolicy(toRemove: id)
                makeSpaceForRemoval()
                // The number of a later node could be mistaken for a name.
                operate("SKEIN.FORGET \(Int(id) == node ? "\(id)" : "n\(node)")")
            }
        }
        if let node = operations.wiped, nodes[node].process?.isMember == true {
            counts.add(.takenIn)
            operations.wiped = nil
        }
    }

    /// Applies the remedy that the log names if no node has the memory for the replicas of the one that leaves.
    private func makeSpaceForRemoval() {
        guard phase == .healing,
            nodes.contains(where: { $0.eventCounts["repair-needs-memory"] != nil })
        else { return }
        for number in presentNodes { operate("CONFIG SET maxmemory 0", at: number) }
    }

    /// A node that founded the cluster alone accepts nobody
    /// until it restarts with another configuration.
    private func isFounderReady() -> Bool {
        guard options.nodes == 1, !nodes[1].joins else { return true }
        guard isFormed else { return false }
        crash(1, powerCut: false)
        nodes[1].joins = true
        restart(1)
        return false
    }

    /// Turns a removed node into a spare.
    private func recycle(_ node: Int) {
        crash(node, powerCut: false)
        wipe(node)
        nodes[node].joins = true
        nodes[node].raftID = 0
        restart(node)
    }

    /// Runs an operator's command at a random member that is up.
    func operate(_ command: String) {
        let members = presentNodes.filter { nodes[$0].process?.isMember == true }
        guard !members.isEmpty else { return }
        let node = faultRandom.pick(members)
        trace.record(.fault, at: now, who: node, text: "operator: \(command)")
        operate(command, at: node)
    }

    func operate(_ command: String, at node: Int) {
        guard let process = nodes[node].process else { return }
        deliver(.operation(command), to: node, life: process.life)
    }
}
