internal import Commands
internal import RESP
internal import Replication

// Commands that take elements from one of several keys, or move them. They look first, and then write. The same command
// on the empty scratch keyspace tells whether the arguments are valid, and the reply for missing keys.
extension Planner {
    /// BLPOP, LMPOP and the like.
    ///
    /// - Parameter hasWaited: keys of another type count as missing then.
    func pop(_ command: Command, hasWaited: Bool) -> Plan {
        let nothing = scratchKeyspace.reply(to: command)
        guard !nothing.isError, let first = command.keys.first, let last = command.keys.last else {
            return .reply(nothing)
        }
        let type = command.spec.awaits == .list ? "list" : "zset"
        return .first(command.keys.map { call("TYPE", command, $0) }) { types in
            guard
                let at = types.firstIndex(where: {
                    hasWaited ? $0.names(type: type) : !$0.names(type: "none")
                })
            else { return .reply(nothing) }
            var words = command.words
            words.replaceSubrange(first...last, with: [words[first + at]])
            if command.spec.flags.contains(.movablekeys) { words[first - 1] = word("1") }
            return .last([command.call(.write, words, in: group(command, first + at))])
        }
    }

    /// LMOVE and the like.
    func moveElement(_ command: Command, namesEnds: Bool, hasWaited: Bool) -> Plan {
        let nothing = scratchKeyspace.reply(to: command)
        guard !nothing.isError else { return .reply(nothing) }
        let (fromLeft, toLeft) =
            namesEnds
            ? command.inspect { ($0.matches(3, "left"), $0.matches(4, "left")) } : (false, true)
        return .first([
            call("LINDEX", command, 1, word(fromLeft ? "0" : "-1")), call("LLEN", command, 2),
        ]) { found in
            guard let element = found[0].bulk else { return .reply(hasWaited ? nothing : found[0]) }
            guard !found[1].isError else { return .reply(found[1]) }
            let writes = [
                call(fromLeft ? "LPOP" : "RPOP", command, 1, use: .writeBlindly),
                call(toLeft ? "LPUSH" : "RPUSH", command, 2, element, use: .writeBlindly),
            ]
            return .last(writes) { _ in found[0] }
        }
    }

    /// SMOVE.
    func moveMember(_ command: Command) -> Plan {
        let member = command.words[3]
        let looks = [
            call("EXISTS", command, 1), call("SISMEMBER", command, 1, member),
            call("SCARD", command, 2),
        ]
        return .first(looks) { found in
            if found[0].number > 0, let error = found.first(where: \.isError) {
                return .reply(error)
            }
            guard found[1].number > 0 else { return .reply(.integer(0)) }
            let writes = [
                call("SREM", command, 1, member, use: .writeBlindly),
                call("SADD", command, 2, member, use: .writeBlindly),
            ]
            return .last(writes) { _ in .integer(1) }
        }
    }

    /// XREAD and XREADGROUP.
    func readStreams(_ command: Command) -> Plan {
        guard isDivisible(command) else { return .reply(scratchKeyspace.reply(to: command)) }
        func calls(_ use: Operation.Use) -> [Call] {
            command.keys.map {
                command.call(use, command.reading(stream: $0), in: group(command, $0))
            }
        }
        func merge(_ parts: [Reply]) -> Reply {
            parts.allSatisfy(\.isNull) ? parts[0] : .joining(parts.filter { !$0.isNull })
        }
        let speculation = Plan.last(calls(.ask), merge)
        guard command.spec.isWrite else { return speculation }
        // An error for one stream must leave the others as they are. A read that gets nothing still creates its consumer.
        return speculation.then { $0.isError ? .reply($0) : .last(calls(.write), merge) }
    }

    /// Whether it is well-formed enough to be divided into one command per stream.
    private func isDivisible(_ command: Command) -> Bool {
        guard let first = command.keys.first, first + 2 * command.keys.count == command.words.count
        else { return false }
        let packed = PackedRequest(command.reading(stream: first))
        if case .found = CommandTable.resolve(packed.request) { return true }
        return false
    }

    /// Plans a blocking XREAD or XREADGROUP. The first attempt resolves `$` to an id, so that later attempts miss no
    /// entry.
    func awaitEntries(_ job: Job) -> Plan {
        let command = job.commands[0]
        guard !command.spec.isWrite, isDivisible(command) else { return readStreams(command) }
        let open = command.keys.filter { command.words[$0 + command.keys.count] == word("$") }
        let looks = open.map {
            call("XREVRANGE", command, $0, word("+"), word("-"), word("COUNT"), word("1"))
        }
        return .first(looks) { newest in
            for (position, entries) in zip(open, newest) {
                let id = entries.elements.first?.elements.first?.bulk
                job.commands[0].words[position + command.keys.count] = id ?? word("0-0")
            }
            return readStreams(job.commands[0])
        }
    }
}
