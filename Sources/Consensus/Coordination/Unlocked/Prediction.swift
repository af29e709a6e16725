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

    /// Writes that are executed again in front of a call, and bytes of all calls and replies. Beyond them, the rest of the
    /// plan runs round by round. But calls that add data go on behind the last few writes: their replies are then wrong, and
    /// rarely used.
    private static let replayedMax = 512
    private static let replayedForAdding = 8
    private static let bytesMax = 16 << 20

    private(set) var rounds: [Round] = []
    private var byteCount = 0
    private var writes: [Call] = []
    /// By key, the positions in `writes` that its value depends on, ascending. Replicas keep nothing between two
    /// predictions, and repeating all writes each time would take quadratic time.
    private var dependencies: [Key: [Int]] = [:]
    /// When the plan goes on round by round at the latest.
    let endsAt: Instant
    /// Since when another transaction's lock has been in the way.
    var lockedSince: Instant?

    init(endsAt: Instant) { self.endsAt = endsAt }

    /// A round as it is asked of the groups.
    struct Question {
        fileprivate var keys: [[Key]] = []
        /// For each group the writes that the calls depend on, and the positions of the calls.
        var parts: [(group: GroupID, writes: [Call], positions: [Int])] = []
    }

    /// Nil if the replies cannot be predicted.
    func question(for calls: [Call]) -> Question? {
        guard byteCount < Self.bytesMax else { return nil }
        var (question, onlyAdds) = (Question(), true)
        for (position, call) in calls.enumerated() {
            // Locks are taken when the calls are staged.
            guard let names = call.operation.use == .lock ? [] : Self.keys(of: call, &onlyAdds)
            else {
                return nil
            }
            question.keys.append(names.map { Key(group: call.group, name: $0) })
            guard call.operation.use != .lock else { continue }
            if let at = question.parts.firstIndex(where: { $0.group == call.group }) {
                question.parts[at].positions.append(position)
            } else {
                question.parts.append((call.group, [], [position]))
            }
        }
        question.parts.removeAll { !$0.positions.contains { calls[$0].operation.use.hasReply } }
        for at in question.parts.indices {
            let needed = dependencies(
                of: question.parts[at].positions.flatMap { question.keys[$0] })
            let isExact = needed.count <= Self.replayedMax
            guard isExact || onlyAdds else { return nil }
            question.parts[at].writes = needed.suffix(isExact ? .max : Self.replayedForAdding).map {
                writes[$0]
            }
        }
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
                Array(dependencies(of: isRemoval ? [] : keys).suffix(Self.replayedMax)) + [
                    writes.count
                ]
            for key in keys { dependencies[key] = needed }
            var operation = call.operation
            operation.use = .writeBlindly
            writes.append(Call(group: call.group, operation: operation, words: call.words))
        }
    }

    private static let removals = [word("del"), word("unlink")]

    private func dependencies(of keys: [Key]) -> [Int] {
        let lists = keys.compactMap { dependencies[$0] }
        return lists.count > 1 ? Set(lists.joined()).sorted() : lists.first ?? []
    }

    /// Nil for a call that must be the last of its step, or whose reply is unlikely to be the same twice.
    ///
    /// - Parameter onlyAdds: cleared unless the call is a write that adds data.
    private static func keys(of call: Call, _ onlyAdds: inout Bool) -> [Word]? {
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
        if !spec.flags.contains(.denyoom), !call.operation.use.isCopy { onlyAdds = false }
        var names: [Word] = []
        spec.keys.forEachKey(of: packed.request) { names.append(call.words[$0]) }
        return names
    }
}
