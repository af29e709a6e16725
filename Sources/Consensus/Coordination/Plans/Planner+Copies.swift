internal import Bytes
internal import Commands
internal import Raft
internal import Replication

// Commands that need whole values side by side. Their sources are copied with DUMP and RESTORE, to where the command's
// own code then runs.
extension Planner {
    /// SINTER, LCS and the like run on the scratch keyspace.
    func combine(_ command: Command) -> Plan {
        copy(command.keys, of: command) { .reply(scratchKeyspace.reply(to: command, after: $0)) }
    }

    /// SINTERSTORE, COPY and the like run in the group of their target.
    func store(_ command: Command) -> Plan {
        let owner = group(command, target(of: command))
        let sources = command.keys.filter { group(command, $0) != owner }
        return copy(sources, of: command) { restorations in
            let copies = restorations.map { command.call(.write, $0, in: owner) }
            return .first(copies + run(command, in: owner, guests: sources)) { replies in
                // The command has run without one of its sources.
                replies.dropLast().first(where: \.isError).map { .fail($0) }
                    ?? .reply(replies[copies.count])
            }
        }
    }

    /// RENAME and RENAMENX run in the group of the source, too, where the target is a guest.
    func rename(_ command: Command) -> Plan {
        store(command).then { reply in
            guard reply == .ok || reply == .integer(1) else { return .reply(reply) }
            return .last(run(command, in: group(command, 1), guests: [2]))
        }
    }

    /// The position of the key that the command writes.
    private func target(of command: Command) -> Int {
        switch command.spec.crossGroup {
        case .rename, .sort, .combine(into: .second): command.keys[1]
        // Of several STORE options the last one counts. A key that is called STORE is not an option.
        case .combine(into: .storeOption):
            command.keys.sorted().reduce(1) { $1 > $0 + 1 ? $1 : $0 }
        case .combine(into: .first), .combine(into: nil): command.keys[0]
        case .assign, .assignWithOptions, .assignPaths, .collect, .count, .pop, .moveElement,
            .moveMember,
            .readStreams, nil:
            invariantFailed("\(command.name) copies no values")
        }
    }

    private func run(_ command: Command, in group: GroupID, guests: [Int]) -> [Call] {
        let removal = [word("DEL")] + guests.map { command.words[$0] }
        return [command.call(.write, in: group), command.call(.writeBlindly, removal, in: group)]
    }

    /// Reads the keys at these positions. `then` gets the commands that restore them.
    func copy(_ keys: [Int], of command: Command, then: @escaping ([[Word]]) -> Plan)
        -> Plan
    {
        var seen: Set<Word> = []
        let keys = keys.filter { seen.insert(command.words[$0]).inserted }
        return .first(
            keys.flatMap { [call("DUMP", command, $0), call("PEXPIRETIME", command, $0)] }
        ) { found in
            if let error = found.first(where: \.isError) { return .reply(error) }
            return then(
                keys.indices.compactMap { at in
                    guard let value = found[2 * at].bulk else { return nil }
                    let expiry = word("\(max(0, found[2 * at + 1].number))")
                    return [
                        word("RESTORE"), command.words[keys[at]], expiry, value, word("ABSTTL"),
                    ]
                })
        }
    }
}
