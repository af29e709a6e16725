internal import Bytes
internal import Cluster
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Operators' requests to change the cluster. Any node accepts them; the system group's leader logs
/// them.
extension NodeState {
    /// Starts to look for a node at an address. Returns an error, or nil.
    mutating func meet(
        host: String, clientPort: UInt16, peerPort: UInt16, now: ClockReading
    ) -> String? {
        let dialed = peers.links.openIndices.compactMap { peers.links[$0].dialed }
        guard
            meetings.begin(
                host: host, clientPort: clientPort, peerPort: peerPort, avoiding: dialed,
                now: now.boot)
        else { return "ERR Too many nodes are being met already" }
        roster.check(at: now.boot)
        log(.notice, "meet addr=\(host):\(peerPort)")
        return nil
    }

    /// An attempt to reach a node failed, or its link was lost.
    mutating func meetingLost(_ number: NodeID, now: ClockReading) {
        if meetings.lost(number, now: now.boot) { roster.check(at: now.boot) }
    }

    /// A node that was met cannot join.
    mutating func noteMeeting(of hello: Hello, over index: Int, refused reason: String) {
        endMeeting(peers.links[index].dialed, reason: "\(Self.printable(hello.name)): \(reason)")
    }

    private mutating func endMeeting(_ number: NodeID?, reason: String) {
        guard let meeting = meetings.fail(number, reason: reason) else { return }
        log(
            .warning,
            "meet-failed addr=\(meeting.host):\(meeting.peerPort) reason=\"\(reason)\"")
    }

    /// Ends meetings with nodes that are members now, and those that took too long.
    mutating func considerMeetings(_ map: ClusterMap, now: ClockReading) {
        guard !meetings.isEmpty else { return }
        var joined: [NodeID] = []
        for meeting in meetings.all {
            let isLinked = peers.links.openIndices.contains {
                peers.links[$0].dialed == meeting.number && peers.links[$0].peer != nil
            }
            let isMember = map.members.contains {
                $0.host == meeting.host && $0.peerPort == meeting.peerPort && !$0.isLeaving
                    && peers.isLinked(NodeID($0.id))
            }
            if isLinked || isMember { joined.append(meeting.number) }
        }
        meetings.forget(joined, now: now.boot)
        for meeting in meetings.all where meeting.until <= now.boot {
            endMeeting(meeting.number, reason: "no node that could join has answered there")
        }
    }

    // MARK: Requests to the leader

    /// Sends a change to the system group's leader. The caller repeats this until it sees the
    /// change in the map.
    mutating func submit(_ change: NodeChange, now: ClockReading) {
        guard map?.applying(change) != nil, replicas.contains(.system) else { return }
        if replicas[.system].isLeader {
            proposeNodes(change, now: now)
            return
        }
        askLeader(of: .system, for: .changeNodes(change))
    }

    /// Asks a group's leader to transfer leadership to a node.
    mutating func requestTransfer(_ group: GroupID, to node: NodeID, now: ClockReading) {
        if replicas.contains(group), replicas[group].isLeader {
            _ = replicas[group].transferLeadership(to: node, moment(now))
            return
        }
        askLeader(of: group, for: .transfer(to: node.raw))
    }

    /// Sends a request to a group's leader, if one is known.
    mutating func askLeader(of group: GroupID, for request: OperatorRequest) {
        guard let leader = leader(of: group) else { return }
        peers.links.send(.request, of: group, to: leader) { request.encode(into: &$0) }
    }

    mutating func receiveRequest(
        _ reader: inout ByteReader, group: GroupID, now: ClockReading
    ) throws(DecodeError) {
        switch try OperatorRequest(from: &reader) {
        case .changeNodes(let change):
            if group == .system { proposeNodes(change, now: now) }
        case .transfer(let node):
            guard replicas.contains(group), replicas[group].isLeader else { return }
            _ = replicas[group].transferLeadership(to: NodeID(node), moment(now))
        case .split(let slot): requestSplit(group, at: slot, now: now)
        case .suggestSplit(let number, let slot):
            if group == .system { considerSuggestion(toSplit: number, at: slot, now: now) }
        }
    }

    /// Proposes a change as an entry, one at a time. Returns false if it must wait, or has no effect.
    @discardableResult
    mutating func proposeNodes(_ change: NodeChange, now: ClockReading) -> Bool {
        guard let map, map.applying(change) != nil, replicas[.system].isLeader,
            replicas[.system].core.committedInTerm,
            roster.mayPropose(applied: replicas[.system].state.applied)
        else { return false }
        if case .add(let new, let replaced?) = change {
            let node = NodeID(replaced)
            // The name is still in use if its node is alive.
            guard node != id, !peers.isLinked(node),
                !liveness.isUp(node, now: now.boot)
            else {
                if let at = peers.index(of: node) {
                    let reason =
                        "another directory of that name wants to join, and this one is in use"
                    noteRefusal(
                        at,
                        "name-taken name=\(Self.printable(new.name)) node=\(replaced) reason=\"\(reason)\"",
                        reason)
                }
                return false
            }
        }
        var payload = ByteBuffer()
        change.encode(into: &payload)
        guard replicas[.system].propose(.nodes, payload.readable, moment(now)) else { return false }
        roster.proposes(in: replicas[.system].core.lastIndex)
        return true
    }
}
