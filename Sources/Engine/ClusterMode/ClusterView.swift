internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// The cluster as Redis Cluster would describe it.
///
/// Clients rely on it that a node is either a master or a replica of one master. So a node that leads a group is
/// a master, whatever else it holds. Any other node is shown as the replica of one master whose groups it holds.
struct ClusterView {
    struct Node {
        let number: NodeID
        /// 40 hexadecimal digits.
        let id: String
        let address: RedirectAddress
        let isLinked: Bool
        /// What it leads. Adjoining slots are one range.
        var slots: [SlotRange] = []
        var groups: [GroupID] = []
        /// The position of its master; nil for a master.
        var master: Int?
        /// The highest term in which it leads, as far as this node knows.
        var epoch: Term = 0
    }

    /// Consecutive slots with the same nodes, by their positions: the master first.
    struct Row {
        var slots: SlotRange
        let nodes: [Int]
    }

    private(set) var nodes: [Node] = []
    private(set) var rows: [Row] = []
    /// This node's position.
    let own: Int
    /// The number of slots whose group has a leader.
    private(set) var ledSlots = 0
    let preferred: EndpointType

    init(_ node: borrowing NodeState) {
        preferred = node.configuration.preferredEndpoint
        let members = node.map?.members ?? []
        for member in members {
            let number = NodeID(member.id)
            nodes.append(
                Node(
                    number: number, id: ClusterReport.id(of: member, node.map!),
                    address: node.redirects(of: number),
                    isLinked: ClusterReport.isLinked(member, node)))
        }
        guard node.standing.expulsion == nil,
            let own = members.firstIndex(where: { $0.id == node.id.raw })
        else {
            // It waits to join, or was removed: then it knows nobody.
            nodes = [
                Node(
                    number: node.id,
                    id: ClusterReport.id(of: node.identity.storeID.raw, node.id.raw, nil),
                    address: node.redirects(of: node.id), isLinked: true)
            ]
            self.own = 0
            return
        }
        self.own = own
        let groups = node.map!.groups.map {
            (id: GroupID($0.id), slots: $0.slots, parent: $0.parent.map { GroupID($0) })
        }
        let holders = groups.map { node.holders(of: $0.id) }
        for group in groups {
            // A new group is served by the old one's nodes within moments.
            let leader = node.leader(of: group.id) ?? group.parent.flatMap { node.leader(of: $0) }
            if leader != nil { ledSlots += group.slots.count }
            lead(group.id, group.slots, node)
        }
        for at in nodes.indices where nodes[at].groups.isEmpty {
            let number = nodes[at].number
            let held = groups.indices.filter { holders[$0].contains(number) }
            // Spread over the masters, in the same way on all nodes.
            guard !held.isEmpty else { continue }
            let group = groups[held[Int(number.raw) % held.count]].id
            nodes[at].master = nodes.firstIndex { $0.groups.contains(group) }
        }
        for (group, holders) in zip(groups, holders) {
            addRow(group.id, group.slots, holders)
        }
    }

    private mutating func lead(
        _ group: GroupID, _ slots: SlotRange, _ node: borrowing NodeState
    ) {
        let number = node.master(of: group)
        guard let at = nodes.firstIndex(where: { $0.number == number }) else { return }
        nodes[at].groups.append(group)
        if node.replicas.contains(group) {
            nodes[at].epoch = max(nodes[at].epoch, node.replicas[group].core.term)
        }
        if let last = nodes[at].slots.last, last.last.raw + 1 == slots.first.raw {
            nodes[at].slots[nodes[at].slots.count - 1] = SlotRange(last.first, slots.last)
        } else {
            nodes[at].slots.append(slots)
        }
    }

    /// Redis leaves out replicas that are down, and so does this.
    private mutating func addRow(_ group: GroupID, _ slots: SlotRange, _ holders: [NodeID]) {
        guard let master = nodes.firstIndex(where: { $0.groups.contains(group) }) else { return }
        let replicas = nodes.indices.filter {
            nodes[$0].master == master && nodes[$0].isLinked && nodes[$0].address.port != 0
                && holders.contains(nodes[$0].number)
        }
        if let last = rows.last, last.nodes == [master] + replicas {
            rows[rows.count - 1].slots = SlotRange(last.slots.first, slots.last)
        } else {
            rows.append(Row(slots: slots, nodes: [master] + replicas))
        }
    }

    /// The position of the node with this public id.
    func position(of id: String) -> Int? { nodes.firstIndex { $0.id == id.lowercased() } }

    func epoch(of node: Node) -> Term { node.master.map { nodes[$0].epoch } ?? node.epoch }
}
