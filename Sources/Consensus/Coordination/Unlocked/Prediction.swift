internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// The rounds of a plan with the replies that replicas have predicted for them: see `Coordinator+Predicting`.
final class Prediction {
    struct Round {
        let calls: [Call]
        var replies: [Reply]
    }

    fileprivate struct Key: Hashable {
        let group: GroupID
        let name: Word
    }

    /// The `replayCost` of the writes that are executed again in front of a call. Beyond it, the call gets a round of its
    /// own. But calls that add data continue behind the last few writes: their replies are then wrong, and rarely used.
    static let replayCostMax = 512
    private static let replayCostForAdding = 8
    /// Of all calls and replies. Beyond it, the rest of the plan runs round by round.
    private static let bytesMax = 16 << 20

    private(set) var rounds: [Round] = []
    /// How many of them are prepared, and so have their true replies.
    private(set) var preparedCount = 0
    private var byteCount = 0
    private var writes: [Call] = []
    /// By key, the positions in `writes` that its value depends on, ascending. Replicas keep nothing between two
    /// predictions, and repeating all writes each time would take quadratic time.
    private var dependencies: [Key: [Int]] = [:]
    /// When the plan continues round by round at the latest.
    private let endsAt: Instant
    /// Since when another transaction's lock has been in the way.
    var lockedSince: Instant?

    init(endsAt: Instant) { self.endsAt = endsAt }

    /// Whether further rounds are worth predicting.
    func isOpen(now: Instant) -> Bool { now < endsAt && byteCount < Self.bytesMax }

    /// All rounds so far are prepared, and then this one, which could not be predicted.
    func add(prepared round: Round) {
        var question = Question()
        question.keys = round.calls.map { call in
            (Self.examine(call)?.keys ?? []).map { Key(group: call.group, name: $0) }
        }
        // Later predictions would lack the effect of a write that cannot be repeated.
        let isRepeatable = !zip(round.calls, question.keys).contains {
            $0.operation.use.isKept && $1.isEmpty
        }
        add(round, to: question)
        if !isRepeatable { byteCount = Self.bytesMax }
        preparedCount = rounds.count
    }

    /// A round as it is asked of the groups.
    struct Question {
        fileprivate var keys: [[Key]] = []
        /// For each group the writes that the calls depend on, and the positions of the calls.
        var parts: [(group: GroupID, writes: [Call], positions: [Int])] = []
    }

    /// Nil if the replies cannot be predicted.
    func question(for calls: [Call]) -> Question? {
        var question = Question()
        var adds: [Bool] = []
        for (position, call) in calls.enumerated() {
            // Locks are taken when the calls are prepared.
            guard
                let (names, isAdding) = call.operation.use == .lock
                    ? ([], false) : Self.examine(call)
            else { return nil }
            adds.append(isAdding)
            question.keys.append(names.map { Key(group: call.group, name: $0) })
            guard call.operation.use != .lock else { continue }
            if let at = question.parts.firstIndex(where: { $0.group == call.group }) {
                question.parts[at].positions.append(position)
            } else {
                question.parts.append((call.group, [], [position]))
            }
        }
        for at in question.parts.indices {
            // Writes without a reply matter only to later calls on their keys.
            var asked: Set<Key> = []
            var positions: [Int] = []
            for position in question.parts[at].positions.reversed()
            where calls[position].operation.use.hasReply
                || !asked.isDisjoint(with: question.keys[position])
            {
                asked.formUnion(question.keys[position])
                positions.append(position)
            }
            question.parts[at].positions = positions.reversed()
            let needed = dependencies(of: positions.flatMap { question.keys[$0] })
            var replayed = newest(of: needed, costing: Self.replayCostMax)
            if replayed.count < needed.count {
                guard positions.allSatisfy({ adds[$0] }) else { return nil }
                replayed = newest(of: needed, costing: Self.replayCostForAdding)
            }
            question.parts[at].writes = replayed.map { writes[$0] }
        }
        question.parts.removeAll { $0.positions.isEmpty }
        return question
    }

    func add(_ round: Round, to question: Question) {
        rounds.append(round)
        lockedSince = nil
        byteCount += round.replies.reduce(0) { $0 + $1.count }
        for (call, keys) in zip(round.calls, question.keys) {
            byteCount += call.words.reduce(0) { $0 + $1.count + 32 }
            guard call.operation.use.isKept else { continue }
            let isRemoval = Self.removals.contains(call.words[0].map { $0 | 0x20 })
            let needed =
                Array(dependencies(of: isRemoval ? [] : keys).suffix(Self.replayCostMax)) + [
                    writes.count
                ]
            for key in keys { dependencies[key] = needed }
            var operation = call.operation
            operation.use = .writeBlindly
            writes.append(Call(group: call.group, operation: operation, words: call.words))
        }
    }

    private static let removals = [word("del"), word("unlink")]

    /// As many of the last writes at these positions as cost at most `limit` together.
    private func newest(of positions: [Int], costing limit: Int) -> ArraySlice<Int> {
        var start = positions.count
        var left = limit
        while start > 0, writes[positions[start - 1]].replayCost <= left {
            start -= 1
            left -= writes[positions[start]].replayCost
        }
        return positions[start...]
    }

    private func dependencies(of keys: [Key]) -> [Int] {
        let lists = keys.compactMap { dependencies[$0] }
        return lists.count > 1 ? Set(lists.joined()).sorted() : lists.first ?? []
    }

    /// A call's keys, and whether it is a write that adds data. Nil for a call that must be the last of its step, or whose
    /// reply is unlikely to be the same twice.
    private static func examine(_ call: Call) -> (keys: [Word], isAdding: Bool)? {
        let packed = PackedRequest(call.words)
        guard case .found(let spec) = CommandTable.resolve(packed.request),
            case .keyed = spec.scope,
            !spec.mayUseAnyKey(packed.request)
        else { return nil }
        // The calls behind it in the step would see its writes, which never take effect.
        if call.operation.use == .ask, spec.isWrite, spec.script == nil { return nil }
        // Random elements steer a script more often than the id of an XADD or a TTL.
        if spec.tips.contains(.nondeterministicOutput),
            spec.categories.isDisjoint(with: [.stream, .keyspace])
        {
            return nil
        }
        var names: [Word] = []
        spec.keys.forEachKey(of: packed.request) { names.append(call.words[$0]) }
        return (names, spec.flags.contains(.denyoom))
    }
}
