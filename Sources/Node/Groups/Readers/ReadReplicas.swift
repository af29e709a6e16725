internal import Bytes
internal import Raft

/// What a node does for a group of which the map makes it a read replica.
public enum ReaderStatus: String, Sendable {
    case loading, serving
    /// The keys do not fit in memory, and the node has dropped its replica until they do.
    case suspended
}

/// A node's in-memory state for its read replicas. After a restart it tries to hold them all again.
struct ReadReplicas {
    private struct Suspension {
        var pause: Interval
        var retryAt: Instant
        var isOver = false
    }

    /// The pause before a suspended replica returns. It doubles if the replica is suspended again soon, because each
    /// attempt costs the leader a snapshot transfer.
    private static let pauseMin = Interval.seconds(5)
    private static let pauseMax = Interval.seconds(600)

    /// The groups whose replicas here are read replicas.
    var held: [GroupID] = []
    /// Whether a read replica must go to free memory, as of this turn.
    var isFull = false
    /// The bytes of keys that may still be added, as of this turn; nil if nothing limits them.
    var freeBytes: Int?
    /// The replica that is leaving in order to be suspended.
    var victim: GroupID?
    /// Until when the replicas that are leaving may finish their reads.
    var drainDeadlines: [GroupID: Instant] = [:]
    private var suspensions: [GroupID: Suspension] = [:]

    /// The node's replica of the group is gone, or is becoming a voter.
    mutating func remove(_ group: GroupID) {
        held.removeAll { $0 == group }
        drainDeadlines[group] = nil
        if victim == group { victim = nil }
    }

    func isSuspended(_ group: GroupID) -> Bool { suspensions[group]?.isOver == false }

    mutating func suspend(_ group: GroupID, now: Instant) {
        var pause = Self.pauseMin
        if let last = suspensions[group], now < last.retryAt + Self.pauseMax {
            pause = min(last.pause + last.pause, Self.pauseMax)
        }
        suspensions[group] = Suspension(pause: pause, retryAt: now + pause)
    }

    /// The suspended groups whose pause has passed, ascending.
    func due(now: Instant) -> [GroupID] {
        suspensions.filter { !$0.value.isOver && $0.value.retryAt <= now }.keys.sorted()
    }

    mutating func resume(_ group: GroupID) { suspensions[group]?.isOver = true }

    mutating func keepSuspensions(where isKept: (GroupID) -> Bool) {
        suspensions = suspensions.filter { isKept($0.key) }
    }
}
