internal import Bytes
internal import Cluster
internal import Commands
internal import Raft
internal import Replication

/// Turns commands into commands that each concern one group.
///
/// A command goes to its keys wherever that is possible, so that its cost does not depend on the size of the values. Only
/// commands that combine whole values copy them (`Planner+Copies`).
struct Planner {
    /// A MULTI with more commands may use `KeyCopies`.
    private static let shortRowMax = 64

    let environment: Coordinator.Environment
    let scratchKeyspace: ScratchKeyspace
    let scripts: ScriptRunner?
    let search: ScriptSearch
    let home: GroupID
    /// See `Attempt.defersCopies`.
    let defersCopies: Bool

    /// With batched jobs, the reply is an array with that of each job.
    func plan(_ job: Job) -> Plan {
        let commands = job.commands
        if job.isPipeline, job.batched.isEmpty, let plan = plan(pipeline: commands) { return plan }
        if job.isTransaction || !job.batched.isEmpty {
            let jobs = [job] + job.batched
            let row = plan(row: jobs)
            // Scripts make their own copies.
            guard case .ask(_, isLast: false, _) = row, commands.count > Self.shortRowMax,
                !jobs.contains(where: \.runsScripts)
            else { return row }
            let copies = KeyCopies(
                scratchKeyspace, isDeferred: true, group: environment.group)
            return copies.shorten(row).then { reply in copies.ask([]) { _ in .reply(reply) } }
        }
        guard job.waitsUntil != nil else { return plan(commands[0]) }
        if commands[0].spec.awaits == .stream { return awaitEntries(job) }
        return spread(commands[0], hasWaited: job.hasWaited)
    }

    private func plan(row jobs: [Job]) -> Plan {
        let commands = jobs.flatMap { job in job.commands.indices.map { (job: job, place: $0) } }
        return .row(of: commands.count) {
            commands[$0].job.commands[commands[$0].place].usedKeys
        } make: {
            let (job, place) = commands[$0]
            if job.commands[place].spec.script != nil { scripts?.run(for: job) }
            return plan(job.commands[place], place: place)
        } merge: { replies in
            var rest = replies[...]
            let own = jobs.map { job in
                defer { rest = rest.dropFirst(job.commands.count) }
                let own = rest.prefix(job.commands.count)
                if job.isPipeline, let error = own.first(where: \.isError) { return error }
                return job.isTransaction ? Reply.array(Array(own)) : rest[rest.startIndex]
            }
            return jobs.count == 1 ? own[0] : .array(own)
        }
    }

    /// - Parameter place: the command's position in its transaction.
    func plan(_ command: Command, place: Int = 0) -> Plan {
        switch command.spec.scope {
        case .node, .container: return .reply(scratchKeyspace.reply(to: command))
        case .everyGroup(let kind): return askAll(command, kind)
        case .keyed:
            if command.spec.script != nil { return run(script: command, place: place) }
            if sortsByForeignKeys(command) { return sort(command) }
            let first = firstGroup(of: command)
            guard command.keys.dropFirst().allSatisfy({ group(command, $0) == first }) else {
                return spread(command)
            }
            return .last([command.call(in: first)])
        }
    }

    func group(_ command: Command, _ position: Int) -> GroupID {
        environment.group(of: command.words[position])
    }

    func firstGroup(of command: Command) -> GroupID {
        command.keys.first.map { group(command, $0) } ?? home
    }

    /// The command `name` on the key at a position.
    func call(
        _ name: String, _ command: Command, _ position: Int, _ arguments: Word...,
        use: Operation.Use = .ask
    ) -> Call {
        command.call(
            use, [word(name), command.words[position]] + arguments, in: group(command, position))
    }

    /// The positions of the keys by their groups.
    func divide(_ command: Command) -> [(group: GroupID, keys: [Int])] {
        var parts: [(group: GroupID, keys: [Int])] = []
        for position in command.keys {
            let owner = group(command, position)
            if let at = parts.firstIndex(where: { $0.group == owner }) {
                parts[at].keys.append(position)
            } else {
                parts.append((owner, [position]))
            }
        }
        return parts
    }

    /// The command `name` for each group's keys, each followed by `values` arguments.
    private func calls(
        _ name: String, _ command: Command, values: Int = 0, use: Operation.Use? = nil
    ) -> [Call] {
        let name = word(name)
        return divide(command).map { group, keys in
            var words: [Word] = []
            words.reserveCapacity(1 + keys.count * (1 + values))
            words.append(name)
            for key in keys { words += command.words[key...key + values] }
            return command.call(use, words, in: group)
        }
    }

    /// A command whose keys are in several groups.
    private func spread(_ command: Command, hasWaited: Bool = false) -> Plan {
        switch command.spec.crossGroup {
        case .assign(let onlyIfAbsent): set(command, onlyIfAbsent: onlyIfAbsent)
        case .assignWithOptions: setWithOptions(command)
        case .assignPaths: setPaths(command)
        case .collect: get(command)
        case .count: .last(calls(command.name, command), Reply.sum)
        case .pop: pop(command, hasWaited: hasWaited)
        case .moveElement(let namesEnds):
            moveElement(command, namesEnds: namesEnds, hasWaited: hasWaited)
        case .moveMember: moveMember(command)
        case .readStreams: readStreams(command)
        case .rename: rename(command)
        case .sort, .combine: command.spec.isWrite ? store(command) : combine(command)
        // The follower uses one slot, so this is another client, which the handler refuses.
        case nil where command.spec.traits.contains(.followerOnly):
            .reply(scratchKeyspace.reply(to: command))
        case nil: invariantFailed("\(command.name) has no cross-group kind")
        }
    }

    private func set(_ command: Command, onlyIfAbsent: Bool) -> Plan {
        guard command.words.count % 2 == 1 else {
            return .reply(scratchKeyspace.reply(to: command))
        }
        let writes = calls("MSET", command, values: 1, use: .writeBlindly)
        guard onlyIfAbsent else { return .last(writes) { _ in .ok } }
        return .first(calls("EXISTS", command, use: .ask)) { counts in
            counts.contains { $0.number > 0 }
                ? .reply(.integer(0)) : .last(writes) { _ in .integer(1) }
        }
    }

    private func setWithOptions(_ command: Command) -> Plan {
        let check = scratchKeyspace.reply(to: command)
        guard !check.isError else { return .reply(check) }
        let options = command.words[(2 + 2 * command.keys.count)...].map {
            String(decoding: $0, as: UTF8.self).lowercased()
        }
        let expiry = options.filter { $0 != "nx" && $0 != "xx" }.map(word)
        let writes = calls("MSETEX", command, values: 1, use: .writeBlindly).map {
            var call = $0
            call.words.insert(word("\(call.words.count / 2)"), at: 1)
            call.words += expiry
            return call
        }
        guard expiry.count < options.count else { return .last(writes) { _ in .integer(1) } }
        let wanted = options.contains("xx") ? command.keys.count : 0
        return .first(calls("EXISTS", command, use: .ask)) { counts in
            counts.reduce(0) { $0 + Int($1.number) } == wanted
                ? .last(writes) { _ in .integer(1) } : .reply(.integer(0))
        }
    }

    /// All groups try their parts first, because a MULTI or script continues after an error, and then keeps its writes.
    private func setPaths(_ command: Command) -> Plan {
        guard command.words.count % 3 == 1 else {
            return .reply(scratchKeyspace.reply(to: command))
        }
        return .first(calls(command.name, command, values: 2, use: .ask)) { checks in
            if let error = checks.first(where: \.isError) { return .reply(error) }
            // Only the transaction's bound on work can still stop a part.
            return .first(calls(command.name, command, values: 2)) { replies in
                replies.first(where: \.isError).map { .fail($0) } ?? .reply(.ok)
            }
        }
    }

    private func get(_ command: Command) -> Plan {
        var calls: [Call] = []
        // For each key, the position of its call.
        var places: [Int] = []
        calls.reserveCapacity(min(command.keys.count, environment.map.keyGroups.count))
        places.reserveCapacity(command.keys.count)
        for position in command.keys {
            let owner = group(command, position)
            let key = command.words[position]
            if let at = calls.firstIndex(where: { $0.group == owner }) {
                calls[at].words.append(key)
                places.append(at)
            } else {
                places.append(calls.count)
                calls.append(command.call(nil, [command.words[0], key], in: owner))
            }
        }
        for path in command.words.dropFirst(1 + command.keys.count) {
            for at in calls.indices { calls[at].words.append(path) }
        }
        return .last(calls) { [places] in .interleaving($0, by: places) }
    }

    /// A command on all keys, within a transaction or a script.
    private func askAll(_ command: Command, _ kind: EveryGroupCommand) -> Plan {
        let calls = environment.groups.map { command.call(in: $0) }
        switch kind {
        case .size: return .last(calls, Reply.sum)
        case .keys: return .last(calls, Reply.joining)
        case .flush, .swapDatabases: return .last(calls)
        case .randomKey:
            return .last(calls) { keys in
                let found = keys.filter { !$0.isNull }
                return found.isEmpty
                    ? keys[0]
                    : found[Int(scratchKeyspace.context.random.below(UInt64(found.count)))]
            }
        case .scan:
            let cursor = command.words[1]
            let owner = environment.map.group(for: command.spec.slot(ofCursor: cursor.span))
            return .last([command.call(in: GroupID(owner))])
        case .scripts(.list): return .last([command.call(in: home)])
        case .scripts(.exists):
            return .last(calls) { parts in
                let known = parts.map(\.elements)
                return .array(
                    known[0].indices.map { at in
                        .integer(known.contains { $0[at].number == 1 } ? 1 : 0)
                    })
            }
        case .scripts(.show):
            return .last(calls) { bodies in bodies.first { !$0.isError } ?? bodies[0] }
        case .scripts where command.spec.script == .loadScript: return load(script: command)
        case .scripts, .range, .watch, .replicas, .feed:
            return .reply(
                .error("ERR '\(command.name)' cannot be part of a transaction over several groups"))
        }
    }
}
