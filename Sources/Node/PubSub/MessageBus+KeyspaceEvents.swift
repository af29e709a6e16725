internal import Commands
public import NodeCore
internal import PeerProtocol
public import Raft
internal import Replication
internal import Settings

/// Keyspace notifications. A node applies all commands of the groups it replicates, so it generates their events for
/// its own subscribers. Every other node receives the events that its `notify-keyspace-events` selects from the group's
/// leader.
///
/// The voter set as of each entry decides which path applies. So a replica that is catching up repeats no old events,
/// and no event is lost or duplicated when it switches to generating them itself.
extension MessageBus {
    /// Enables event recording on the group's replica while there are subscribers, and disables it otherwise.
    public func listenToChanges(
        of group: GroupID, _ reads: inout ReadAccess, _ context: borrowing NodeContext
    ) {
        // What a script writes speculatively has not happened yet.
        guard !reads.replicas[group].isRunningScript else { return }
        let hasListeners = pubsub.eventListeners > 0 || pubsub.hasEventListenersElsewhere
        let notesMisses = hasListeners && context.configuration.notifiedEvents.notesMisses
        let isWanted =
            notesMisses
            || pubsub.eventListeners > 0 && !context.configuration.notifiedEvents.isEmpty
            || hasDistantListeners(to: group, reads.replicas, context)
        reads.recordEvents(in: group, isWanted, notesMisses: notesMisses)
    }

    /// Whether this node may have to send other nodes the events of the next entries.
    private func hasDistantListeners(
        to group: GroupID, _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> Bool {
        guard pubsub.hasEventListenersElsewhere, replicas[group].isLeader else { return false }
        let members = replicas[group].core.members
        let lasting = eventMakers(of: group, at: replicas[group].state.applied, replicas)
        return !distantListeners(to: group, lasting.filter(members.isVoter), replicas, context)
            .isEmpty
    }

    /// The nodes that generate an entry's events locally.
    private func eventMakers(
        of group: GroupID, at entry: LogIndex, _ replicas: borrowing LocalReplicas
    ) -> [NodeID] {
        let index = max(
            min(entry, replicas[group].core.commit), replicas[group].core.log.firstIndex - 1)
        guard let members = replicas[group].core.members(asOf: index) else { return [] }
        return replicas[group].withKeys(members.voters + members.outgoing)
    }

    /// The nodes to which this one must send the group's events.
    private func distantListeners(
        to group: GroupID, _ makers: [NodeID], _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> [NodeID] {
        guard pubsub.hasEventListenersElsewhere, replicas[group].isLeader else {
            return []
        }
        return pubsub.eventListeners(outside: makers)
            .filter { context.cluster.hello(of: $0)?.events.isEmpty == false }
    }

    /// Publishes the events that the group's replica has recorded.
    public mutating func publishEvents(
        of group: GroupID, _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        guard let events = replicas[group].events, !events.list.isEmpty else { return }
        let wanted = context.configuration.notifiedEvents
        var entry: LogIndex?
        var isMaker = false
        var distant = [NodeID]()
        for event in events.list {
            if event.entry == nil {
                // Only this node knows of a read.
                entry = nil
                isMaker = true
                distant = pubsub.eventListeners(outside: [])
            } else if let index = event.entry, index != entry {
                entry = index
                let makers = eventMakers(of: group, at: index, replicas)
                // No other node sends these events to a leader that is removing itself.
                isMaker = makers.contains(context.id) || replicas[group].isLeader
                distant = distantListeners(to: group, makers, replicas, context)
            }
            let isOwn = isMaker && wanted.include(event.kind.rawValue)
            let others = distant.filter { wants(event.kind.rawValue, $0, context) }
            guard isOwn || !others.isEmpty else { continue }
            let key = events.key(of: event)
            let name = Array(event.name.description.utf8)
            tell(
                event: name.span, to: "__keyspace@\(event.database)__:", key, isOwn && wanted.byKey,
                others.filter { wants(UInt8(ascii: "K"), $0, context) }, &context)
            tell(
                event: key.span, to: "__keyevent@\(event.database)__:", name,
                isOwn && wanted.byEvent, others.filter { wants(UInt8(ascii: "E"), $0, context) },
                &context)
        }
        events.removeAll()
    }

    private func wants(_ letter: UInt8, _ node: NodeID, _ context: borrowing NodeContext) -> Bool {
        context.cluster.hello(of: node)?.events.contains(letter) ?? false
    }

    private mutating func tell(
        event text: Span<UInt8>, to prefix: String, _ rest: [UInt8], _ isOwn: Bool,
        _ others: [NodeID], _ context: inout NodeContext
    ) {
        guard isOwn || !others.isEmpty else { return }
        let channel = Array(prefix.utf8) + rest
        if isOwn { _ = pubsub.deliver(text, to: channel.span, .channel, by: &pushes) }
        if !others.isEmpty { _ = send(text, to: channel.span, .channel, only: others, &context) }
    }
}
