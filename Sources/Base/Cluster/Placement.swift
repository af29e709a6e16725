/// Which nodes hold a group.
///
/// `target` is what the system group has decided. The group's leader changes its members until they are the
/// target's, then reports the result, and that becomes `voters`. So a change of `target` is all that it takes to
/// move a replica, and whoever leads next continues with it.
public struct Placement: Equatable, Sendable {
    /// The group's first voters, which its log does not name.
    public let founders: [UInt16]
    /// The voters that the group's leader reported last.
    public fileprivate(set) var voters: [UInt16]
    /// The voters that the group shall have.
    public fileprivate(set) var target: [UInt16]
    /// The committed entry of the group's log, and its term, as of which `voters` are its members. A node that they
    /// leave out may drop its replica; 0 for the founders.
    public fileprivate(set) var since: UInt64
    public fileprivate(set) var term: UInt64
    /// The read replicas that the group shall have: permanent learners. Ascending, and disjoint from `target`.
    public internal(set) var readers: [UInt16] = []
    /// The read replicas that the group's leader has not yet reported as caught up.
    public internal(set) var arrivingReaders: [UInt16] = []

    /// The most voters of a group, and the highest `replication-factor`.
    public static let votersMax = 7
    /// The most read replicas that a policy can give a group. While they move, it may have twice as many.
    public static let readersMax = 8

    /// A new group.
    public init(founders: [UInt16], readers: [UInt16] = []) {
        self.readers = readers
        self.founders = founders
        voters = founders
        target = founders
        since = 0
        term = 0
    }

    public init(founders: [UInt16], voters: [UInt16], target: [UInt16], since: UInt64, term: UInt64)
    {
        self.founders = founders
        self.voters = voters
        self.target = target
        self.since = since
        self.term = term
    }

    /// Whether a replica is on its way from one node to another.
    public var isMoving: Bool { voters != target }

    /// Whether the node holds the group, or is to hold it.
    public func names(_ node: UInt16) -> Bool {
        voters.contains(node) || target.contains(node) || readers.contains(node)
    }

    /// The read replicas that have caught up once.
    public var readyReaders: [UInt16] { readers.filter { !arrivingReaders.contains($0) } }

    /// The placement of a group that is split off one parent, or merged from two. A node can only make its replica from
    /// those of all parents.
    init(childOf parents: [Placement]) {
        let common = parents[0].readers.filter { node in
            parents.allSatisfy { $0.readers.contains(node) }
        }
        self.init(founders: parents[0].voters, readers: common)
        arrivingReaders = common.filter { node in
            parents.contains { $0.arrivingReaders.contains(node) }
        }
    }

    mutating func setReaders(_ nodes: [UInt16]) {
        let ready = readyReaders
        readers = nodes
        arrivingReaders = nodes.filter { !ready.contains($0) }
    }
}

extension ClusterMap {
    /// Where a group's replicas are, also a retired one's; nil for the system group, and for an unknown one.
    public func placement(of group: UInt32) -> Placement? {
        (self.group(group) ?? retiredGroup(group))?.placement
    }

    /// Whether the node holds the group, or is to hold it.
    public func isHeld(_ group: Group, by node: UInt16) -> Bool {
        group.placement.names(node)
    }

    /// The groups after a change of one placement; nil if it changes nothing.
    func groups(placing id: UInt32, _ change: (inout Placement) -> Void) -> [Group]? {
        guard let at = groups.firstIndex(where: { $0.id == id }) else { return nil }
        var placement = groups[at].placement
        change(&placement)
        guard placement != groups[at].placement else { return nil }
        var groups = groups
        groups[at].placement = placement
        return groups
    }

    /// The groups after the system group has decided where one belongs; nil if that cannot be.
    func groups(moving id: UInt32, to target: [UInt16]) -> [Group]? {
        guard Self.areVoters(target), outnumberWitnesses(target), !splittingGroups.contains(id),
            target.allSatisfy({ member($0).map { !$0.isLeaving } ?? false })
        else { return nil }
        return groups(placing: id) {
            // Until the group's leader reports, nobody knows how far an earlier move has come.
            if $0.isMoving { $0.voters = Set($0.voters + $0.target).sorted() }
            $0.target = target
            $0.setReaders($0.readers.filter { !target.contains($0) })
        }
    }

    /// The groups after the system group has chosen one's read replicas; nil if that cannot be.
    func groups(giving id: UInt32, readers: [UInt16]) -> [Group]? {
        guard let placement = group(id)?.placement, !splittingGroups.contains(id),
            readers.isEmpty || Self.areVoters(readers, atMost: 2 * Placement.readersMax)
        else { return nil }
        for node in readers where !placement.readers.contains(node) {
            guard !placement.names(node), member(node)?.isLeaving == false, !isWitness(node) else {
                return nil
            }
        }
        return groups(placing: id) { $0.setReaders(readers) }
    }

    /// The groups after a leader has reported its members; nil if that is old news.
    func groups(settling id: UInt32, _ voters: [UInt16], since: UInt64, term: UInt64) -> [Group]? {
        guard Self.areVoters(voters, atMost: Self.membersMax) else { return nil }
        return groups(placing: id) {
            guard (term, since) > ($0.term, $0.since) else { return }
            $0.voters = voters
            $0.since = since
            $0.term = term
        }?.map {
            // Whoever leads a group has its keys.
            var group = $0
            if group.id == id { group.parent = nil }
            return group
        }
    }

    static func areVoters(_ nodes: [UInt16], atMost most: Int = Placement.votersMax) -> Bool {
        !nodes.isEmpty && nodes.count <= most
            && zip(nodes, nodes.dropFirst()).allSatisfy(<)
    }
}
