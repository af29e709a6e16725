internal import Bytes
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication

/// Keyspace notifications. A node applies all commands of the groups that it holds, so it makes their events for its own
/// subscribers. Nodes that do not hold a group get from its leader the events that their `notify-keyspace-events` names.
extension NodeState {
    /// Has the group's replica note what commands do as long as somebody wants to know.
    mutating func listenToChanges(of group: GroupID) {
        let isWanted =
            pubsub.eventListeners > 0 && !configuration.notifiedEvents.isEmpty
            || !distantListeners(to: group).isEmpty
        guard isWanted != (replicas[group].events != nil) else { return }
        replicas[group].events = isWanted ? KeyspaceEvents() : nil
    }

    /// The nodes to which this one must send the group's events.
    private func distantListeners(to group: GroupID) -> [NodeID] {
        guard pubsub.hasEventListenersElsewhere, hasPlacements, replicas[group].isLeader else {
            return []
        }
        return pubsub.eventListeners(
            outside: replicas[group].withKeys(replicas[group].core.members.all)
        )
        .filter { peers.hello(of: $0)?.events.isEmpty == false }
    }

    mutating func publishEvents(of group: GroupID) {
        guard let events = replicas[group].events, !events.list.isEmpty else { return }
        let wanted = configuration.notifiedEvents
        let distant = distantListeners(to: group)
        for event in events.list {
            let isOwn = wanted.include(event.kind.rawValue)
            let others = distant.filter { wants(event.kind.rawValue, $0) }
            guard isOwn || !others.isEmpty else { continue }
            let (key, name) = (events.key(of: event), Array(event.name.description.utf8))
            tell(
                event: name.span, to: "__keyspace@\(event.database)__:", key, isOwn && wanted.byKey,
                others.filter { wants(UInt8(ascii: "K"), $0) })
            tell(
                event: key.span, to: "__keyevent@\(event.database)__:", name,
                isOwn && wanted.byEvent, others.filter { wants(UInt8(ascii: "E"), $0) })
        }
        events.removeAll()
    }

    private func wants(_ letter: UInt8, _ node: NodeID) -> Bool {
        peers.hello(of: node)?.events.contains(letter) ?? false
    }

    private mutating func tell(
        event text: Span<UInt8>, to prefix: String, _ rest: [UInt8], _ isOwn: Bool,
        _ others: [NodeID]
    ) {
        guard isOwn || !others.isEmpty else { return }
        let channel = Array(prefix.utf8) + rest
        if isOwn { _ = pubsub.deliver(text, to: channel.span, .channel, by: &pushes) }
        if !others.isEmpty { _ = send(text, to: channel.span, .channel, only: others) }
    }
}
