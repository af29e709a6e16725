/// Event counters for INFO, since the start of the process, or since CONFIG RESETSTAT.
public struct EventCounts {
    public enum Event: Int, CaseIterable {
        case connectionsReceived, connectionsRejected
        /// Failed authentication attempts, and commands that were denied for the command, a key or a channel.
        case deniedLogins, deniedCommands, deniedKeys, deniedChannels
        /// Clients that were closed because clients as a whole used too much memory.
        case clientsEvicted
        /// Clients that were closed because of their output, or because a reply was too long.
        case outputLimitDisconnections
        /// Clients that were closed because of `client-query-buffer-limit`.
        case inputLimitDisconnections
        case clientBytesReceived, clientBytesSent
        case peerBytesReceived, peerBytesSent
        /// Reads from other nodes, and writes to them.
        case peerReads, peerWrites
        /// Reads from client sockets, and writes to them.
        case clientReads, clientWrites
        /// Commands that waited longer than `request-timeout`.
        case timedOutCommands
        /// Commands that were refused because too many were waiting.
        case overloadRefusals
        /// How often a route resent all its in-flight commands.
        case routesRestarted
        /// Commands that reached a group after their keys had moved to another group.
        case movedCommands
        /// Turns whose reads were discarded because the lease had expired.
        case leaseReadsTakenBack
        /// Reads that this node was to serve locally as a follower.
        case followerReads, staleReads
        /// Reads that it sent to a partner, and those that it took back from a follower for the leader.
        case partnerReads, recalledReads
        /// Stale reads that it sent to another node's replica.
        case nearReads
        /// Batches written to the WAL, and their bytes.
        case logBatches, logBytes
        case elections
    }

    private var counts = [Int](repeating: 0, count: Event.allCases.count)

    public subscript(event: Event) -> Int { counts[event.rawValue] }

    public mutating func add(_ amount: Int, to event: Event) { counts[event.rawValue] += amount }
}
