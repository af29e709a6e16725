internal import Bytes
public import NodeCore
public import Raft

/// New groups that have no durable snapshot on this node yet.
public struct UnsavedGroups {
    /// For each, the parent whose log recreates its state after a crash.
    public private(set) var parents: [GroupID: GroupID] = [:]

    public subscript(child: GroupID) -> GroupID? { parents[child] }

    public mutating func begin(_ child: GroupID, from parent: GroupID) { parents[child] = parent }

    public mutating func remove(_ child: GroupID) { parents[child] = nil }

    /// Whether the group's log is needed up to a split, so that no snapshot may take its place.
    public func needLog(of group: GroupID) -> Bool {
        !parents.isEmpty && parents.values.contains(group)
    }

    public func checkInvariants(_ replicas: GroupIDs) {
        for (child, parent) in parents {
            invariant(replicas.contains(child), "\(child) is to be saved, and is not here")
            invariant(child > parent, "\(child) was split off a newer group")
        }
    }
}
