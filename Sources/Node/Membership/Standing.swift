internal import Bytes
public import Cluster
public import NodeCore
public import PeerProtocol

/// Whether this node belongs to a cluster, and whether it takes part in it.
///
///     empty ---- founds ----> bootstrapping ---- genesis ----> bound
///        \---------------------- joins -------------------------^
///
/// A node founds or joins a cluster in two steps: it writes a record, and enters when that is
/// durable. Until then it has promised nothing, and a crash undoes the first step.
///
/// A mute node takes no part. An expelled node is mute forever.
public struct Standing {
    /// Never `mute`, which is only what the peers of a mute node are told.
    public private(set) var membership: MembershipState
    /// The directories that took part in the first vote, as far as this node took part in it.
    public private(set) var admitted: [Admitted]
    /// Why this node takes no part in the cluster, for now or permanently.
    public private(set) var muteReason: String?
    /// Set when this node can never rejoin, with the reason.
    public private(set) var expulsion: Expulsion?
    /// The step into a cluster that this node is taking, and the batch that holds its record.
    private var pending: (step: Step, batch: UInt64?)?

    /// How a node becomes a member.
    enum Step {
        case founding
        case joining(ClusterMap)
    }

    public init(_ history: NodeHistory) {
        membership =
            history.map != nil ? .bound : history.admitted != nil ? .bootstrapping : .empty
        admitted = history.admitted ?? []
    }

    /// Whether this node could still found or join a cluster.
    var mayEnter: Bool { membership == .empty && pending == nil && expulsion == nil }

    /// The record that founds a cluster with these directories is about to be written.
    mutating func found(with admitted: [Admitted]) {
        invariant(mayEnter && muteReason == nil, "a node founds a cluster out of turn")
        invariant(!admitted.isEmpty, "a cluster without founders")
        self.admitted = admitted
        pending = (.founding, nil)
    }

    /// The record that binds this node to an existing cluster is about to be written.
    public mutating func join(_ map: ClusterMap) {
        invariant(mayEnter, "a node joins a cluster out of turn")
        pending = (.joining(map), nil)
    }

    /// Whether the record of a step is not durable yet.
    var isEntering: Bool { pending != nil }

    /// All records so far are in this batch or an earlier one.
    public mutating func recorded(in batch: UInt64) {
        if pending?.batch == nil { pending?.batch = batch }
    }

    /// The log is durable up to a batch. Returns how this node has become a member with that; nil
    /// if it has not.
    mutating func enters(durable batch: UInt64) -> Step? {
        guard let pending, batch >= pending.batch ?? .max else { return nil }
        invariant(membership == .empty, "a member became a member")
        self.pending = nil
        switch pending.step {
        case .founding:
            membership = .bootstrapping
        case .joining:
            membership = .bound
            muteReason = nil
        }
        return pending.step
    }

    /// This founder has seen genesis.
    mutating func bind() {
        invariant(membership == .bootstrapping, "genesis reached a node that did not found")
        membership = .bound
    }

    /// Returns false if the node is mute already; the first reason stays.
    public mutating func mute(_ reason: String) -> Bool {
        guard muteReason == nil else { return false }
        muteReason = reason
        return true
    }

    /// Ends this node's membership, even one that was about to begin. The caller mutes the node.
    public mutating func expel(_ reason: Expulsion) {
        invariant(expulsion == nil, "a node was expelled twice")
        expulsion = reason
        pending = nil
    }

    public func checkInvariants() {
        invariant(membership != .mute, "a mute node forgot whether it is a member")
        invariant(pending == nil || membership == .empty, "a member is about to become one")
        invariant(
            pending == nil || expulsion == nil, "an expelled node is about to become a member")
        invariant(expulsion == nil || muteReason != nil, "an expelled node takes part")
        invariant(
            membership != .bootstrapping || !admitted.isEmpty,
            "a founder does not know the others")
    }
}
