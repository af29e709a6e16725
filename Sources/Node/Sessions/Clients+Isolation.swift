internal import Bytes
internal import Commands
public import NodeCore
internal import Raft
internal import Settings

/// A node that is partitioned from its peers, but not from its clients, must send them elsewhere: the majority may be
/// serving. Clients of Sentinel or of a load balancer look for another node only when their connection closes, and a blocked
/// or subscribed client would not even get an error. Clients of `redirect-port` are redirected instead (`Redirects`).
extension Clients {
    /// Updates `ClusterView.isIsolated`, and drains the connections that need a quorum while it is set. Call about once a second.
    public mutating func watchQuorum(
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        guard context.whyNoMember == nil, !context.reachesQuorum(replicas) else {
            quorumLostAt = nil
            if exchange(&context.cluster.isIsolated, with: false) {
                context.log(.notice, "isolation-ended")
            }
            return
        }
        // After a suspension of this process, the peers' heartbeats have yet to be read.
        let since = max(quorumLostAt ?? now, context.resumedAt)
        quorumLostAt = since
        guard now >= since + context.liveness.scaled(EngineLimits.isolationTime) else { return }
        if !exchange(&context.cluster.isIsolated, with: true) {
            context.log(.warning, "isolated effect=\"clients are sent to other nodes\"")
        }
        let timeout = context.configuration.requestTimeout
        for index in sessions.openIndices where sessions[index].needsAnotherNode(since: since) {
            // A command in flight first gets its error, which tells whether it may have been executed.
            let deadline =
                sessions[index].pipeline.isBlocked ? since + timeout : now + timeout + timeout
            sessions.beginDraining(index, until: deadline, awaitsReads: true)
        }
    }
}

extension Session {
    /// Whether the client uses keys or messages, and would stay with an isolated node. Operators and monitors do not count,
    /// nor do clients that chose stale reads, unless they are blocked.
    ///
    /// - Parameter since: when the quorum was lost.
    fileprivate func needsAnotherNode(since: Instant) -> Bool {
        if pipeline.isBlocked { return !isClosing }
        guard !isClosing, consistency.level == .linearizable, pipeline.blockedSince == nil else {
            return false
        }
        if subscriptions != nil { return true }
        guard !isInClusterMode, let spec = info.lastCommand.map({ CommandTable.all[$0] }) else {
            return false
        }
        if info.timedOutAt > since { return true }
        switch spec.scope {
        // Another protocol's front end belongs to this node, and reports the missing leader to its own clients.
        case .keyed: return !spec.hasOwnNamespace
        case .everyGroup, .node(.exec), .node(.publish): return true
        case .node, .container: return !spec.flags.isDisjoint(with: [.readonly, .write])
        }
    }
}
