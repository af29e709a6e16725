internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// Copies of keys that one run of a script, or of a long MULTI, has locked. Most calls are executed on them, without a round.
/// Their writes go to the groups with the next round that is needed.
///
/// A group executes all earlier writes again for each round, so without copies a chain of calls takes quadratic time.
final class KeyCopies {
    private struct Key: Hashable {
        let database: Int
        let name: Word
    }

    /// Commands that do the same on a copy: they depend on neither time nor chance, and set no expiry.
    private static let plain: Set<String> = [
        "exists", "type", "del", "unlink", "get", "mget", "mset", "setnx", "strlen", "incr",
        "incrby", "decr", "decrby",
        "hget", "hmget", "hgetall", "hexists", "hlen", "hset", "hmset", "hsetnx", "hdel", "hincrby",
        "llen", "lindex", "lrange", "lpos", "lpush", "rpush", "lpop", "rpop", "lrem", "ltrim",
        "lmove", "rpoplpush",
        "scard", "sismember", "smembers", "sadd", "srem",
        "zcard", "zcount", "zscore", "zrank", "zrange", "zrangebyscore", "zrevrange",
        "zrevrangebyscore",
        "zadd", "zincrby", "zrem", "zremrangebyscore", "zremrangebyrank", "zpopmin", "zpopmax",
    ]
    /// Beyond so many copies, calls go to the groups.
    private static let keysMax = 256
    /// A large key is copied after this many calls on it, while all copies so far have fewer bytes than this.
    private static let callsBeforeLargeCopy = 128
    private static let fetchedBytesMax = 4 << 20
    /// A key with more writes is not copied any more, because its value could not be predicted.
    private static let writtenMax = Prediction.replayCostMax * 3 / 4
    /// What a call on a copy takes from the turn's budget for scripts.
    private static let instructionsPerCall = ReplicationLimits.scriptInstructionsPerTurn / 256
    /// Bytes that calls on copies may write, look at and reply. Later calls go to the groups, which enforce the limits on both.
    private static let effortMax = 16 << 20
    /// Writes that wait for the next round. Beyond it, they get one of their own.
    private static let writesMax = 256

    /// The coordinator's own, whose budget for the turn pays for the calls.
    private let shared: ScratchKeyspace
    private lazy var keyspace = shared.makeEmpty()
    private let group: (Word) -> GroupID
    /// The keys whose state in `keyspace` is current, and for others the calls that have needed them.
    private var copied = Set<Key>()
    private var misses: [Key: Int] = [:]
    /// By key, the `replayCost` of its writes so far.
    private var written: [Key: Int] = [:]
    private var (fetchedBytes, effort) = (0, 0)
    private var writes: [Call] = []
    /// Rounds that still fetch no copies.
    private var roundsWithoutCopies: Int

    /// - Parameter isDeferred: the first rounds cost less than copies would.
    init(_ shared: ScratchKeyspace, isDeferred: Bool, group: @escaping (Word) -> GroupID) {
        self.shared = shared
        self.group = group
        roundsWithoutCopies = isDeferred ? 64 : 0
    }

    /// Returns the plan without the rounds that can be executed on the copies. Their writes are deferred to a later
    /// `ask`.
    func shorten(_ plan: Plan) -> Plan {
        var plan = plan.skippingEmptyRounds()
        while case .ask(let calls, let isLast, let then) = plan {
            guard roundsWithoutCopies == 0 else {
                roundsWithoutCopies -= 1
                calls.forEach(noteWrite)
                return isLast ? plan : .first(calls) { self.shorten(then($0)) }
            }
            guard writes.count < Self.writesMax else {
                // In a round of their own, which needs no prediction.
                return ask([]) { [plan] _ in self.shorten(plan) }
            }
            guard shared.instructions > 0 else { return .pause { [plan] in self.shorten(plan) } }
            shared.instructions -= calls.count * Self.instructionsPerCall
            calls.forEach(noteWrite)
            let commands = calls.map {
                Command($0.words, database: $0.operation.database, version: $0.operation.version)
            }
            guard effort < Self.effortMax,
                calls.count <= Self.writesMax, zip(commands, calls).allSatisfy(isServable)
            else {
                for (command, call) in zip(commands, calls) where command.spec.isWrite {
                    if isServable(command, as: call), effort < Self.effortMax {
                        _ = apply(command)
                    } else {
                        forget(command)
                    }
                }
                return ask(calls, copying: commands) { self.shorten(then($0)) }
            }
            plan = then(zip(commands, calls).compactMap(execute)).skippingEmptyRounds()
        }
        return plan
    }

    /// A round with the waiting writes and these calls, which also fetches the keys of the commands.
    func ask(_ calls: [Call], copying commands: [Command] = [], then: @escaping ([Reply]) -> Plan)
        -> Plan
    {
        guard roundsWithoutCopies == 0 else { return .first(calls, then: then) }
        var wanted: [Key] = []
        var fetches: [Call] = []
        var hasLarge = false
        for key in commands.flatMap(keys)
        where !copied.contains(key) && copied.count + wanted.count < Self.keysMax {
            guard let use = nextFetch(of: key, mayBeLarge: !hasLarge) else { continue }
            if use == .copyLarge { hasLarge = true }
            wanted.append(key)
            fetches.append(
                Call(
                    group: group(key.name),
                    operation: Operation(use, database: key.database, version: .two),
                    words: [word("DUMP"), key.name]))
        }
        defer { writes = [] }
        return .first(writes + calls + fetches) { replies in
            for (key, dump) in zip(wanted, replies.suffix(wanted.count)) where !dump.isError {
                self.keep(dump, as: key)
            }
            return then(replies.dropLast(wanted.count))
        }
    }

    private func nextFetch(of key: Key, mayBeLarge: Bool) -> Operation.Use? {
        misses[key, default: 0] += 1
        guard written[key, default: 0] <= Self.writtenMax else { return nil }
        if misses[key] == 1 { return .copy }
        // One large copy per round, because its size is not known yet.
        guard misses[key]?.isMultiple(of: Self.callsBeforeLargeCopy) == true, mayBeLarge,
            fetchedBytes < Self.fetchedBytesMax
        else { return nil }
        return .copyLarge
    }

    private func noteWrite(_ call: Call) {
        // Nearly all commands write their first argument, and a wrong guess only costs a round.
        guard call.operation.use.isKept, call.words.count > 1 else { return }
        let key = Key(database: call.operation.database, name: call.words[1])
        written[key, default: 0] += call.replayCost
    }

    private func keep(_ dump: Reply, as key: Key) {
        let words =
            dump.bulk.map { [word("RESTORE"), key.name, word("0"), $0, word("REPLACE")] }
            ?? [word("DEL"), key.name]
        let command = Command(words, database: key.database, version: .two)
        guard !keyspace.execute(command.words, like: command).isError else { return }
        copied.insert(key)
        misses[key] = nil
        fetchedBytes += dump.count
    }

    private func keys(of command: Command) -> [Key] {
        command.keys.map { Key(database: command.database, name: command.words[$0]) }
    }

    private func isServable(_ command: Command, as call: Call) -> Bool {
        command.spec.isWrite == call.operation.use.isKept
            && (Self.plain.contains(command.name)
                || command.name == "set" && command.words.count == 3)
            && keys(of: command).allSatisfy(copied.contains)
    }

    /// Drops what a write in a group may change. MOVE and COPY write to other databases, FLUSHALL to all keys.
    private func forget(_ command: Command) {
        let names = Set(keys(of: command).map(\.name))
        copied = copied.filter { !names.isEmpty && !names.contains($0.name) }
    }

    private func apply(_ command: Command) -> Reply {
        let reply = keyspace.execute(command.words, like: command)
        effort +=
            command.words.reduce(reply.count) { $0 + $1.count } + 64 * keyspace.context.lookedAt
        return reply
    }

    /// Returns the reply, if the call asks for one.
    private func execute(_ command: Command, as call: Call) -> Reply? {
        let reply = apply(command)
        if call.operation.use.isKept {
            var operation = call.operation
            operation.use = .writeBlindly
            writes.append(Call(group: call.group, operation: operation, words: call.words))
        }
        return call.operation.use.hasReply ? reply : nil
    }
}
