internal import Access
internal import AccessControl
public import Bytes
public import NodeCore
internal import Routing
internal import Settings

/// Connection draining. A write in flight takes effect whether or not its client is connected, and a pop's reply is the only
/// copy of its element. So before this node closes a connection, it delivers those replies.
extension Clients {
    /// Closes a connection once its writes in flight have their replies, or after `request-timeout`. It executes no further
    /// command, and a blocking command ends without a reply unless it already has an element.
    mutating func drain(_ index: Int, _ context: inout NodeContext) {
        guard sessions[index].awaitsWrites else { return sessions.closeAfterFlush(index) }
        sessions.beginDraining(
            index, until: context.now.boot + context.configuration.requestTimeout)
        context.hasMoreWork = true
    }

    /// Call in every turn, because a wait cannot be ended while it moves to another group.
    mutating func endWaitsOfDraining(_ router: inout Router, _ context: inout NodeContext) {
        for at in sessions.draining.indices {
            guard let index = sessions.index(of: sessions.draining[at].id) else { continue }
            if sessions[index].pipeline.isBlocked,
                sessions[index].login.user?.denial(of: sessions[index].pipeline.blockedIn) != nil
            {
                revokeWait(index, .closing, &router, &context)
            } else {
                endBlockingCommand(of: index, .closing, &router, &context)
            }
        }
    }

    /// This node is about to stop, or to be removed from the cluster. Holds new writes, as CLIENT PAUSE does, and drains
    /// the blocked clients. If the node still serves after `time`, writes resume.
    public mutating func prepareDeparture(within time: Interval, _ context: inout NodeContext) {
        dispatcher.pause.beginDeparture(until: context.now.boot + time)
        for index in sessions.openIndices
        where sessions[index].pipeline.isBlocked && sessions[index].awaitsWrites {
            drain(index, &context)
        }
    }

    /// Whether any client waits for the reply to a write. This visits all sessions.
    public var hasWritesInFlight: Bool {
        sessions.openIndices.contains { sessions[$0].awaitsWrites }
    }
}
