internal import Cluster
public import NodeCore
public import PeerProtocol
public import Raft
internal import Replication
internal import Settings
public import Slots

/// The cluster as Redis Cluster would describe it.
///
/// Clients assume that a node is either a master or a replica of one master. So a node that leads a group is a master,
/// whatever other replicas it hosts. Any other node is shown as the replica of one master whose groups it replicates.
/// With `redirect-to replicas`, a group has several masters, each for a part of its slots.
///
/// A node that is listed as a replica anywhere is a replica everywhere to redis-py, which would skip it in DBSIZE and SCAN.
public struct ClusterTopology {
    public struct Node {
        public let number: NodeID
        /// 40 hexadecimal digits.
        public let id: String
        public let address: RedirectAddress
        public let isLinked: Bool
        /// The slots that it is the master of, with adjacent ranges merged.
        public internal(set) var slots: [SlotRange] = []
        public internal(set) var groups: [GroupID] = []
        /// The index of its master in `nodes`; nil for a master.
        public internal(set) var master: Int?
        /// The highest term in which it leads, as far as this node knows.
        public internal(set) var epoch: Term = 0
    }

    /// A slot range and the nodes that serve it, as indices into `nodes`, master first.
    struct Row {
        var slots: SlotRange
        let nodes: [Int]
    }

    /// The slots of a group that have one master, as an index into `nodes`.
    public struct Part {
        public let group: GroupID
        public let slots: SlotRange
        let master: Int
    }

    /// In the order of their slots.
    public private(set) var parts: [Part] = []
    public private(set) var nodes: [Node] = []
    private(set) var rows: [Row] = []
    /// The indices of `nodes` in the order in which they are listed.
    public private(set) var nearestFirst = [0]
    /// This node's index in `nodes`.
    public let own: Int
    /// The number of slots whose group has a leader.
    private(set) var ledSlots = 0
    let preferred: EndpointType

    /// - Parameter secure: whether to name TLS ports.
    public init(
        secure: Bool = false, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        preferred = context.configuration.preferredEndpoint
        let members = context.map?.members ?? []
        for member in members {
            let number = NodeID(member.id)
            nodes.append(
                Node(
                    number: number, id: PublicID.id(of: member, context.map!),
                    address: Redirects.address(of: number, secure: secure, context),
                    isLinked: context.isLinked(to: member)))
        }
        guard !context.cluster.isExpelled,
            let own = members.firstIndex(where: { $0.id == context.id.raw })
        else {
            // A node that is waiting to join, or was removed, lists only itself.
            nodes = [
                Node(
                    number: context.id,
                    id: PublicID.id(of: context.cluster.storeID.raw, context.id.raw, nil),
                    address: Redirects.address(of: context.id, secure: secure, context),
                    isLinked: true)
            ]
            self.own = 0
            return
        }
        self.own = own
        let groups = context.map!.keyGroups.map {
            (id: GroupID($0.id), slots: $0.slots, parent: $0.parent.map { GroupID($0) })
        }
        let holders = groups.map { replicas.servers(of: $0.id, context) }
        let distances = nodes.map { context.listingDistance(to: $0.number) }
        nearestFirst = nodes.indices.sorted { (distances[$0], $0) < (distances[$1], $1) }
        for group in groups {
            // A new group without a leader will shortly be served by its parent's nodes.
            let leader =
                replicas.leader(of: group.id, context)
                ?? group.parent.flatMap { replicas.leader(of: $0, context) }
            if leader != nil { ledSlots += group.slots.count }
            for (slots, master) in Redirects.parts(of: group.id, group.slots, replicas, context) {
                assign(slots, of: group.id, to: master, replicas)
            }
        }
        for at in nodes.indices where nodes[at].groups.isEmpty {
            let number = nodes[at].number
            let held = groups.indices.filter { holders[$0].contains(number) }
            // Spread replicas over the masters, identically on all nodes.
            guard !held.isEmpty else { continue }
            let group = groups[held[Int(number.raw) % held.count]].id
            let masters = parts.filter { $0.group == group }.map(\.master)
            if !masters.isEmpty { nodes[at].master = masters[Int(number.raw) % masters.count] }
        }
        for (group, holders) in zip(groups, holders) {
            // A voter that is no master at the moment may return as the master of some of these slots. If it were listed, redis-py
            // would take the MOVED for a failover, and no longer count the present master as one.
            let voters =
                Redirects.usesReplicas(context) ? replicas.holders(of: group.id, context) : []
            let listed = holders.filter { !voters.contains($0) }
            for part in parts where part.group == group.id { addRow(part, listed) }
        }
    }

    private mutating func assign(
        _ slots: SlotRange, of group: GroupID, to number: NodeID,
        _ replicas: borrowing LocalReplicas
    ) {
        guard let at = nodes.firstIndex(where: { $0.number == number }) else { return }
        parts.append(Part(group: group, slots: slots, master: at))
        if nodes[at].groups.last != group { nodes[at].groups.append(group) }
        if replicas.contains(group) {
            nodes[at].epoch = max(nodes[at].epoch, replicas[group].core.term)
        }
        if let last = nodes[at].slots.last, last.last.raw + 1 == slots.first.raw {
            nodes[at].slots[nodes[at].slots.count - 1] = SlotRange(last.first, slots.last)
        } else {
            nodes[at].slots.append(slots)
        }
    }

    /// Redis leaves out replicas that are down, and so does this.
    private mutating func addRow(_ part: Part, _ holders: [NodeID]) {
        let (master, slots) = (part.master, part.slots)
        let replicas = nearestFirst.filter {
            nodes[$0].master == master && nodes[$0].isLinked && nodes[$0].address.port != 0
                && holders.contains(nodes[$0].number)
        }
        if let last = rows.last, last.nodes == [master] + replicas {
            rows[rows.count - 1].slots = SlotRange(last.slots.first, slots.last)
        } else {
            rows.append(Row(slots: slots, nodes: [master] + replicas))
        }
    }

    /// The index in `nodes` of the node with this public id.
    public func position(of id: String) -> Int? { nodes.firstIndex { $0.id == id.lowercased() } }

    /// This node, or the master whose replica it is shown as.
    public var master: Node { nodes[nodes[own].master ?? own] }

    func epoch(of node: Node) -> Term { node.master.map { nodes[$0].epoch } ?? node.epoch }
}
