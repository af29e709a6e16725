public import Raft
public import Replication

/// What `Membership` may do with the replicas: log changes of the cluster, and transfer leadership.
public struct LeaderControl: ~Copyable {
    public fileprivate(set) var replicas: LocalReplicas

    /// Appends an entry to the system group's log. False when its leader accepts none now.
    public mutating func propose(_ kind: EntryKind, _ payload: Span<UInt8>, _ moment: Moment)
        -> Bool
    {
        replicas[.system].propose(kind, payload, moment)
    }

    /// See `Replica.proposeDate`.
    public mutating func proposeDate(ahead: Int64, _ moment: Moment) -> Bool {
        replicas[.system].proposeDate(ahead: ahead, moment)
    }

    /// False when `peer` cannot take over now.
    public mutating func transferLeadership(in group: GroupID, to peer: NodeID, _ moment: Moment)
        -> Bool
    {
        replicas[group].transferLeadership(to: peer, moment)
    }
}

extension LocalReplicas {
    /// Lends the replicas to `Membership`.
    public mutating func withControl<Result>(_ body: (inout LeaderControl) -> Result) -> Result {
        var control = LeaderControl(replicas: self)
        let result = body(&control)
        self = control.replicas
        return result
    }
}
