/// What the stages ask about nodes. Members are matched with pods by name.
extension Reconciler {
    /// Nil also if the nodes belong to another cluster than the recorded one.
    var cluster: Cluster? { isOwnCluster ? observed.cluster : nil }

    private var isOwnCluster: Bool {
        status.clusterID == nil || status.clusterID == observed.cluster?.id
    }

    /// Whether every group has a majority. Otherwise the list of members may be a minority's old one.
    var isServing: Bool { cluster?.health == .healthy || cluster?.health == .degraded }

    /// The node that gets the commands for the cluster; nil until it is founded, and while it does not serve.
    var contact: Int? {
        status.clusterID != nil && isServing ? memberOrdinals.first(where: isUp) : nil
    }

    /// Ascending. Members that are not pods of this resource are left alone.
    var memberOrdinals: [Int] { isOwnCluster ? roster.ordinals : [] }

    /// The newest member with this pod's name.
    func member(_ ordinal: Int) -> Member? { isOwnCluster ? roster[ordinal] : nil }

    /// Whether the node takes part in the cluster, and is not about to stop.
    func isUp(_ ordinal: Int) -> Bool {
        guard let member = member(ordinal), observed.pods[ordinal]?.isTerminating == false else {
            return false
        }
        return observed.nodes[ordinal]?.clusterID == cluster?.id
            && !["down", "unreachable", "outside", "loading", "stopping"].contains(member.state)
    }

    func isReady(_ ordinal: Int) -> Bool {
        isUp(ordinal) && observed.pods[ordinal]?.isReady == true
    }

    /// Whether the cluster already does without this pod. That the operator cannot reach it is not enough.
    func isDown(_ ordinal: Int) -> Bool {
        guard observed.pods[ordinal]?.isReady != true, !isUp(ordinal) else { return false }
        if observed.nodes[ordinal] == nil, member(ordinal)?.state != "unreachable" { return true }
        return isServing && memberOrdinals.allSatisfy { $0 == ordinal || isReady($0) }
    }

    /// What to wait for before this node may stop; nil if it may stop now.
    func unmetCondition(toStopping ordinal: Int) -> String? {
        guard let cluster, isServing else { return "the cluster to become available" }
        // The cluster's own verdict overlooks drained nodes, and pods that are terminating but still reply.
        if let other = memberOrdinals.first(where: { delays($0, stopOf: ordinal) }) {
            return describe(other)
        }
        return cluster.isSafeToStopNode ? nil : "every group to have three or more replicas in sync"
    }

    /// Whether the other pod must become ready first. If a template keeps serving pods from being ready, as with a
    /// sidecar that crashes, they must not wait for each other to get the corrected one.
    func delays(_ other: Int, stopOf ordinal: Int) -> Bool {
        guard other != ordinal, !isReady(other), !isAbandoned(other) else { return false }
        return !isUp(other) || observed.pods[other].map(isOutdated) == false
            || observed.pods[ordinal]?.isReady == true
    }

    /// The name of a pod that is not ready, and why.
    func describe(_ ordinal: Int) -> String {
        let name = spec.podName(ordinal)
        guard let pod = observed.pods[ordinal] else { return "\(name) (no pod)" }
        if pod.isTerminating { return "\(name) (terminating)" }
        let state =
            if observed.nodes[ordinal] == nil {
                pod.problem ?? observed.nodeErrors[ordinal] ?? "starting"
            } else {
                isUp(ordinal) ? "not ready" : member(ordinal)?.state ?? "not a member"
            }
        return "\(name) (\(state))"
    }

    func describe(_ ordinals: [Int]) -> String { ordinals.map(describe).joined(separator: ", ") }
}

extension Dictionary where Key: Comparable {
    /// Decisions must not depend on the order of a hash table.
    var ascending: [Element] { sorted { $0.key < $1.key } }
}
