internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// Copies of the small keys that one run of a script has locked. Most of its calls are answered from them, without a
/// round. Their writes go to the groups with the next round that is needed.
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
    /// Beyond so many copies, and bytes of one, calls go to the groups.
    private static let keysMax = 256
    private static let valueBytesMax = 16 << 10
    /// Writes that wait for the next round. Beyond it, they get one of their own.
    private static let writesMax = 256

    private let scratchKeyspace: ScratchKeyspace
    private let group: (Word) -> GroupID
    /// The reply of DUMP for each key.
    private var values: [Key: Reply] = [:]
    private var writes: [Call] = []

    init(_ scratchKeyspace: ScratchKeyspace, group: @escaping (Word) -> GroupID) {
        (self.scratchKeyspace, self.group) = (scratchKeyspace, group)
    }

    /// The same plan, with the rounds left out that the copies can answer.
    func shorten(_ plan: Plan) -> Plan {
        guard case .ask(let calls, _, let then) = plan else { return plan }
        let commands = calls.map {
            Command($0.words, database: $0.operation.database, version: $0.operation.version)
        }
        guard writes.count < Self.writesMax, commands.allSatisfy(isServable) else {
            for command in commands where command.spec.isWrite { forget(command) }
            return ask(calls, copying: commands) { self.shorten(then($0)) }
        }
        var replies: [Reply] = []
        for (call, command) in zip(calls, commands) {
            let reply = execute(command, as: call)
            if call.operation.use.hasReply { replies.append(reply) }
        }
        values = values.filter { $0.value.count <= Self.valueBytesMax }
        return shorten(then(replies))
    }

    /// A round with the waiting writes and these calls, which also fetches the keys of the commands.
    func ask(_ calls: [Call], copying commands: [Command] = [], then: @escaping ([Reply]) -> Plan)
        -> Plan
    {
        let wanted = commands.flatMap(keys).filter { values[$0] == nil }.prefix(
            Self.keysMax - values.count)
        let fetches = wanted.map {
            Call(
                group: group($0.name),
                operation: Operation(.copy, database: $0.database, version: .two),
                words: [word("DUMP"), $0.name])
        }
        defer { writes = [] }
        return .first(writes + calls + fetches) { replies in
            for (key, value) in zip(wanted, replies.suffix(wanted.count)) where !value.isError {
                self.values[key] = value
            }
            return then(replies.dropLast(wanted.count))
        }
    }

    private func keys(of command: Command) -> [Key] {
        command.keys.map { Key(database: command.database, name: command.words[$0]) }
    }

    private func isServable(_ command: Command) -> Bool {
        (Self.plain.contains(command.name) || command.name == "set" && command.words.count == 3)
            && keys(of: command).allSatisfy { values[$0] != nil }
    }

    /// Drops what a write in a group may change. MOVE and COPY write to other databases, FLUSHALL to all keys.
    private func forget(_ command: Command) {
        let names = Set(keys(of: command).map(\.name))
        values = values.filter { !names.isEmpty && !names.contains($0.key.name) }
    }

    private func execute(_ command: Command, as call: Call) -> Reply {
        let keys = keys(of: command)
        let restorations = keys.compactMap { key in
            values[key]?.bulk.map { [word("RESTORE"), key.name, word("0"), $0, word("REPLACE")] }
        }
        let written = call.operation.use.isKept ? keys : []
        let replies = scratchKeyspace.replies(
            to: restorations + [command.words] + written.map { [word("DUMP"), $0.name] },
            like: command)
        for (key, value) in zip(written, replies.suffix(written.count)) { values[key] = value }
        if !written.isEmpty {
            var operation = call.operation
            operation.use = .writeBlindly
            writes.append(Call(group: call.group, operation: operation, words: call.words))
        }
        return replies[restorations.count]
    }
}
