/// Checks whether a history of calls on one object is linearizable: whether each call could have
/// taken effect at one instant between its invocation and its reply.
///
/// This is the search of Wing and Gong (1993) with the cache of Lowe (2017). It walks the calls and
/// replies in time order. A call that may come next and fits the model is removed from the list.
/// Reaching a reply whose call was not removed means that an earlier choice was wrong.
/// Configurations (the set of calls taken, and the state) are never tried twice.
///
/// Beyond the papers:
/// - A call of unknown outcome has no reply in the list:
///   it may take effect at any later time or never.
/// - Calls of one session with known outcomes take effect in order, even though a pipeline has all
///   of them in flight at once.
/// - Interchangeable calls of unknown outcome are tried only in the order of their invocation
///   (`SequentialModel.symmetryClass`), which loses no linearization.
public struct Linearizability<Model: SequentialModel> {
    public typealias Entry = HistoryEntry<Model.Call, Model.Result>

    public enum Verdict: Equatable {
        case linearizable
        /// No order explains the history. `deepest` is the largest number of calls that could be
        /// ordered; `stuck` has the positions in the history of the calls pending at that point.
        case impossible(deepest: Int, stuck: [Int])
        /// The search gave up after `stepsMax` steps.
        case undecided
    }

    /// The step limit of a search: about a second.
    public static var stepsMaxDefault: Int { 2_000_000 }

    /// Checks `history`, which holds the calls on one object: in program order within each session,
    /// in any order across sessions.
    public static func check(_ history: [Entry], stepsMax: Int = stepsMaxDefault) -> Verdict {
        var search = LinearizabilitySearch<Model>(history, stepsMax: stepsMax)
        return search.run()
    }
}

/// The invocation or the reply of a call.
private struct Edge {
    var time: Moment
    var isCall: Bool
    var operation: Int
}

private struct LinearizabilitySearch<Model: SequentialModel> {
    private struct Configuration: Hashable {
        var taken: [UInt64]
        var state: Model.State
    }

    /// An edge in the list ordered by time.
    private struct Node {
        var operation: Int
        var isCall: Bool
        var previous: Int
        var next: Int
    }

    private let history: [HistoryEntry<Model.Call, Model.Result>]
    private let stepsMax: Int
    /// Doubly linked by index: node 0 is the head, and -1 marks the end.
    private var nodes: [Node] = []
    private var respondAsNode: [Int]
    /// The call that must be taken before this one; -1 for none.
    private var predecessor: [Int]
    private var taken: [UInt64]
    private var tried: Set<Configuration> = []

    init(_ history: [HistoryEntry<Model.Call, Model.Result>], stepsMax: Int) {
        self.history = history
        self.stepsMax = stepsMax
        respondAsNode = Array(repeating: -1, count: history.count)
        predecessor = Array(repeating: -1, count: history.count)
        taken = Array(repeating: 0, count: (history.count + 63) / 64)
        linkByTime()
        linkPredecessors()
    }

    private mutating func linkByTime() {
        var edges: [Edge] = []
        for (i, entry) in history.enumerated() {
            edges.append(Edge(time: entry.invoked, isCall: true, operation: i))
            if entry.result != nil {
                edges.append(Edge(time: entry.returned, isCall: false, operation: i))
            }
        }
        // At equal times calls come before replies, which makes those calls concurrent. Further
        // ties are resolved by position, which keeps the order of a pipeline.
        edges.sort { one, other in
            if one.time != other.time { return one.time < other.time }
            if one.isCall != other.isCall { return one.isCall }
            return one.operation < other.operation
        }
        nodes.append(Node(operation: -1, isCall: true, previous: -1, next: -1))
        for edge in edges {
            let index = nodes.count
            nodes[index - 1].next = index
            nodes.append(
                Node(operation: edge.operation, isCall: edge.isCall, previous: index - 1, next: -1))
            if !edge.isCall { respondAsNode[edge.operation] = index }
        }
    }

    private mutating func linkPredecessors() {
        var lastOfSession: [Int: Int] = [:]
        var lastOfClass: [Int: Int] = [:]
        let byInvocation = history.indices.sorted {
            (history[$0].invoked, $0) < (history[$1].invoked, $1)
        }
        for i in byInvocation {
            if history[i].result != nil {
                guard history[i].session >= 0 else { continue }
                predecessor[i] = lastOfSession[history[i].session] ?? -1
                lastOfSession[history[i].session] = i
            } else if let alike = Model.symmetryClass(history[i].call) {
                predecessor[i] = lastOfClass[alike] ?? -1
                lastOfClass[alike] = i
            }
        }
    }

    mutating func run() -> Linearizability<Model>.Verdict {
        var state = Model.initial
        var path: [(node: Int, state: Model.State)] = []
        var position = nodes[0].next
        var steps = 0
        var deepest = 0
        var stuck: [Int] = []
        while position != -1 {
            steps += 1
            if steps > stepsMax { return .undecided }
            let node = nodes[position]
            if node.isCall {
                if let next = tryTaking(node.operation, in: state) {
                    path.append((position, state))
                    state = next
                    lift(position)
                    position = nodes[0].next
                } else {
                    position = node.next
                }
                continue
            }
            if path.count >= deepest {
                deepest = path.count
                stuck = pendingCalls(before: position)
            }
            guard let last = path.popLast() else {
                return .impossible(deepest: deepest, stuck: stuck)
            }
            state = last.state
            unlift(last.node)
            position = nodes[last.node].next
        }
        return .linearizable
    }

    /// Takes the call if it may come next and leads to a configuration that was not tried before.
    private mutating func tryTaking(_ operation: Int, in state: Model.State) -> Model.State? {
        let before = predecessor[operation]
        if before >= 0, taken[before / 64] & (1 << UInt64(before % 64)) == 0 { return nil }
        let entry = history[operation]
        guard let next = Model.step(state, entry.call, entry.result) else { return nil }
        taken[operation / 64] |= 1 << UInt64(operation % 64)
        guard tried.insert(Configuration(taken: taken, state: next)).inserted else {
            taken[operation / 64] &= ~(1 << UInt64(operation % 64))
            return nil
        }
        return next
    }

    private mutating func lift(_ call: Int) {
        unlink(call)
        let reply = respondAsNode[nodes[call].operation]
        if reply >= 0 { unlink(reply) }
    }

    private mutating func unlift(_ call: Int) {
        let operation = nodes[call].operation
        taken[operation / 64] &= ~(1 << UInt64(operation % 64))
        let reply = respondAsNode[operation]
        if reply >= 0 { relink(reply) }
        relink(call)
    }

    private mutating func unlink(_ index: Int) {
        let node = nodes[index]
        nodes[node.previous].next = node.next
        if node.next >= 0 { nodes[node.next].previous = node.previous }
    }

    private mutating func relink(_ index: Int) {
        let node = nodes[index]
        nodes[node.previous].next = index
        if node.next >= 0 { nodes[node.next].previous = index }
    }

    private func pendingCalls(before position: Int) -> [Int] {
        var pending: [Int] = []
        var index = nodes[0].next
        while index != -1 {
            if nodes[index].isCall { pending.append(nodes[index].operation) }
            if index == position { break }
            index = nodes[index].next
        }
        return pending
    }
}
