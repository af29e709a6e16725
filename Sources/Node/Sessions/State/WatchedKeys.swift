internal import NodeCore
internal import Raft

/// The keys that a client watches.
struct WatchedKeys {
    /// The groups that own them.
    private(set) var groups: Set<GroupID> = []
    /// For each WATCH the condition that EXEC carries to the group's leader (`WatchMark`).
    private(set) var conditions: [[UInt8]] = []
    /// For CLIENT LIST and INFO.
    private(set) var names: Set<[UInt8]> = []
    /// The size of the conditions in the log.
    private(set) var byteCount = 0
    /// The memory of the conditions and the names.
    private(set) var heldBytes = 0
    /// The map revision that was used to route the first WATCH.
    private(set) var revision: UInt64 = 0
    /// A WATCH failed, and the client may not have looked at the reply: EXEC must not run.
    var isBroken = false { didSet { if isBroken { parts = [] } } }
    /// The parts of a long WATCH that are still to be sent, in reverse order.
    var parts: [[[UInt8]]] = []

    var isEmpty: Bool { conditions.isEmpty }

    mutating func add(_ condition: [UInt8], of group: GroupID, revision: UInt64) {
        if isEmpty { self.revision = revision }
        groups.insert(group)
        conditions.append(condition)
        byteCount += condition.count
        heldBytes += condition.heldBytes
    }

    mutating func add(names added: ArraySlice<[UInt8]>) {
        for name in added where names.insert(name).inserted { heldBytes += name.heldBytes }
    }
}
