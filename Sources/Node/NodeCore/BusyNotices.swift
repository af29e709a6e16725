internal import Bytes
public import Raft
public import Replication
internal import Settings

/// Which nodes know of, or have reported, a script that has been running for longer than `busy-reply-threshold`.
///
/// The leader notifies its peers when a script crosses the threshold and when it ends. So clients of every node get
/// -BUSY, as in Redis, instead of waiting for the script. A notice lasts as long as the link that carried it.
public struct BusyNotices {
    private var notices: [(group: GroupID, node: NodeID, script: RunningScript)] = []

    public init() {}

    public var isEmpty: Bool { notices.isEmpty }

    public func script(in group: GroupID, of node: NodeID) -> RunningScript? {
        notices.first { $0.group == group && $0.node == node }?.script
    }

    /// Sets or clears a notice. Returns whether it changed.
    @discardableResult
    public mutating func set(_ script: RunningScript?, in group: GroupID, of node: NodeID) -> Bool {
        guard self.script(in: group, of: node) != script else { return false }
        notices.removeAll { $0.group == group && $0.node == node }
        if let script { notices.append((group, node, script)) }
        return true
    }

    public mutating func forget(_ node: NodeID) { notices.removeAll { $0.node == node } }
}

extension LocalReplicas {
    /// The script that this node's replica has been running for longer than `busy-reply-threshold`, if any.
    public func slowScript(in group: GroupID, _ context: borrowing NodeContext) -> RunningScript? {
        let limit = context.configuration.busyReplyThreshold
        guard self[group].isRunningScript, limit > .seconds(0) else { return nil }
        return self[group].scripts.script(runningLongerThan: limit, now: context.now.boot)
    }
}
