/// An action that can happen next in a small model.
enum ModelAction: Hashable {
    /// Time advances by one step of the situation.
    case pass
    /// A node handles its expired timers. A node that never does is frozen.
    case tick(Int)
    /// A node pings another one, which replies at once; the reply is then in flight.
    case ping(Int, Int)
    /// Delivers the message at `position` among those in flight from one node to another.
    case deliver(from: Int, to: Int, position: Int)
    /// Delivers a message but leaves it in flight, so that it arrives again.
    case duplicate(from: Int, to: Int, position: Int)
    /// The disk of a node finishes its oldest operation.
    case sync(Int)
    /// The process on a node is replaced by a new one. With `keeping` everything submitted to the
    /// disk survives, otherwise only what was reported as durable.
    case restart(Int, keeping: Bool)
    case propose(Int)
    /// A client reads from a leader.
    case read(Int)
    case transfer(Int)
    /// A leader is asked to remove a node.
    case remove(Int, by: Int)
    /// A leader is asked to add a node as a voter.
    case add(Int, by: Int)
    /// A leader is asked to make these nodes the voters.
    case become([Int], by: Int)
}

extension ModelAction: CustomStringConvertible {
    var description: String {
        switch self {
        case .pass: "time passes"
        case .tick(let node): "n\(node) looks at the clock"
        case .ping(let from, let to): "n\(from) pings n\(to)"
        case .deliver(let from, let to, let position): "n\(to) gets #\(position) of n\(from)"
        case .duplicate(let from, let to, let position):
            "n\(to) gets #\(position) of n\(from), and will once more"
        case .sync(let node): "n\(node)'s disk writes"
        case .restart(let node, let keeping):
            "n\(node) restarts with \(keeping ? "all that it wrote" : "what was durable")"
        case .propose(let node): "n\(node) proposes"
        case .read(let node): "n\(node) is read"
        case .transfer(let node): "n\(node) transfers its leadership"
        case .remove(let node, let by): "n\(by) removes n\(node)"
        case .add(let node, let by): "n\(by) takes n\(node) in"
        case .become(let nodes, let by): "n\(by) goes on with \(nodes)"
        }
    }
}

/// How often each kind of action may still happen, which bounds a model besides its depth.
struct ModelBudget: Equatable {
    var passes = 0
    var pings = 0
    var restarts = 0
    var duplicates = 0
    var proposals = 0
    var reads = 0
    var transfers = 0
    var removals = 0
    var additions = 0

    /// Uses up one action; false if none of its kind is left.
    mutating func take(_ action: ModelAction) -> Bool {
        switch action {
        case .pass: Self.take(&passes)
        case .ping: Self.take(&pings)
        case .restart: Self.take(&restarts)
        case .duplicate: Self.take(&duplicates)
        case .propose: Self.take(&proposals)
        case .read: Self.take(&reads)
        case .transfer: Self.take(&transfers)
        case .remove: Self.take(&removals)
        case .add: Self.take(&additions)
        case .tick, .deliver, .sync, .become: true
        }
    }

    private static func take(_ count: inout Int) -> Bool {
        guard count > 0 else { return false }
        count -= 1
        return true
    }

    var all: [Int] {
        [passes, pings, restarts, duplicates, proposals, reads, transfers, removals, additions]
    }
}

/// Occurrences that an exploration must reach: it proves nothing about a kind that never occurred.
public enum Occurrence: Int, CaseIterable, Sendable {
    /// A leader was elected; one was elected by leadership
    /// transfer; two nodes lead, in different terms.
    case election, transfer, twoLeaders
    /// A leader gave up a leadership transfer.
    case transferFailed
    /// A leader holds the lease; meanwhile another node campaigns.
    case leaseHeld, leaseChallenged
    /// A vote was granted; a vote was refused.
    case voteGiven, voteRefused
    /// A process ended with writes that were lost, or while bound by a promise.
    case writesLost, granterRestarted
    /// An entry was committed; entries were truncated; an append was refused because the entry
    /// before it did not match.
    case committed, truncated, appendRefused
    /// A read round was confirmed; a read was dropped because the leadership ended.
    case readConfirmed, readDropped
    /// A message from an earlier term arrived; a message arrived twice.
    case oldMessage, duplicated
    /// A membership change began; two voter sets were in force together; the change was completed.
    case changeBegun, jointInForce, changeEnded
    /// A node became a voter; a replica noticed that it is no longer a member.
    case promoted, removed
}
