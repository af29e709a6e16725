internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol

/// Whether this node belongs to a cluster, and whether it takes part in it.
///
///     empty ---- founds ----> bootstrapping ---- genesis ----> bound
///        \---------------------- joins -------------------------^
///
/// A node founds or joins a cluster in two steps: it writes a record, and becomes a member once the
/// record is durable. Until then it has promised nothing, and a crash undoes the first step.
///
/// A mute node takes no part. An expelled node is mute forever.
struct MembershipStatus {
    /// The membership state. Never `mute`: that value appears only in a mute node's hello.
    private(set) var membership: MembershipState
    /// The directories that took part in the bootstrap; empty unless this node is a founder.
    private(set) var admitted: [Admitted]
    /// Why this node takes no part in the cluster, for now or permanently.
    private(set) var muteReason: String?
    /// Set when this node can never rejoin, with the reason.
    private(set) var expulsion: Expulsion?
    /// The bootstrap or join in progress, and the WAL batch that holds its record.
    private var pending: (step: Step, batch: UInt64?)?

    /// How a node becomes a member.
    enum Step {
        case founding
        case joining(ClusterMap)
    }

    init(_ history: NodeHistory) {
        membership =
            history.map != nil ? .bound : history.admitted != nil ? .bootstrapping : .empty
        admitted = history.admitted ?? []
    }

    /// Whether this node could still found or join a cluster.
    var mayEnter: Bool { membership == .empty && pending == nil && expulsion == nil }

    /// Begins a bootstrap with these directories. The caller writes the record.
    mutating func found(with admitted: [Admitted]) {
        invariant(mayEnter && muteReason == nil, "a node founds a cluster out of turn")
        invariant(!admitted.isEmpty, "a cluster without founders")
        self.admitted = admitted
        pending = (.founding, nil)
    }

    /// Begins joining an existing cluster. The caller writes the record.
    mutating func join(_ map: ClusterMap) {
        invariant(mayEnter, "a node joins a cluster out of turn")
        pending = (.joining(map), nil)
    }

    /// Whether a bootstrap or join is waiting for its record to become durable.
    var isEntering: Bool { pending != nil }

    /// Notes that every record so far is in WAL batch `batch` or an earlier one.
    mutating func recorded(in batch: UInt64) {
        if pending?.batch == nil { pending?.batch = batch }
    }

    /// Notes that the WAL is durable up to `batch`. Returns the step that this completes, if any.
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

    /// Mutes the node. Returns false if it is already mute, in which case the first reason is kept.
    mutating func mute(_ reason: String) -> Bool {
        guard muteReason == nil else { return false }
        muteReason = reason
        return true
    }

    /// Lets a founder take part after all.
    mutating func unmute() {
        invariant(mayEnter, "a member or an expelled node stops being mute")
        muteReason = nil
    }

    /// Ends this node's membership, even one that was about to begin. The caller mutes the node.
    mutating func expel(_ reason: Expulsion) {
        invariant(expulsion == nil, "a node was expelled twice")
        expulsion = reason
        muteReason = nil
        pending = nil
    }

    func checkInvariants() {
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
