internal import Cluster
internal import Commands
internal import Raft
internal import Replication

// A SORT whose patterns name keys of other groups runs on the scratch keyspace. Three rounds bring there the collection, the
// weights, and the values for those elements that LIMIT selects.
extension Planner {
    /// Keys that one round reads. Each is locked, on all replicas of its group.
    private static let lookupsMax = 100_000
    /// Bytes of their names and fields, which a long pattern multiplies.
    private static let lookupBytesMax = 16 << 20

    func sortsByForeignKeys(_ command: Command) -> Bool {
        guard environment.map.keyGroups.count > 1, command.spec.crossGroup == .sort,
            let last = command.keys.last
        else { return false }
        let owner = group(command, last).raw
        return command.inspect { request in
            command.spec.sortsByForeignKeys(request) { environment.map.group(for: $0) == owner }
        }
    }

    func sort(_ command: Command) -> Plan {
        let (by, get) = command.inspect { command.spec.sortPatterns(of: $0) }
        return copy([1], of: command) { collection in
            var listing = command
            listing.words = [word("SORT_RO"), command.words[1], word("BY"), word("nosort")]
            let all = scratchKeyspace.reply(to: listing, after: collection)
            return lookUp(by.suffix(1), for: all, command) { weights in
                var selection = command
                for position in get { selection.words[position] = word("#") }
                let selected = sorted(selection, after: collection + weights)
                return lookUp(get, for: selected, command) { values in
                    let result =
                        get.isEmpty
                        ? selected : sorted(command, after: collection + weights + values)
                    return result.isError || command.keys.count == 1
                        ? .reply(result) : store(result, command)
                }
            }
        }
    }

    /// What a SORT returns or stores on the scratch keyspace.
    private func sorted(_ command: Command, after preparations: [[Word]]) -> Reply {
        guard command.keys.count > 1 else {
            return scratchKeyspace.reply(to: command, after: preparations)
        }
        var reading = command
        reading.words = [word("LRANGE"), command.words[command.keys[1]], word("0"), word("-1")]
        return scratchKeyspace.reply(to: reading, after: preparations + [command.words])
    }

    /// Reads what the patterns at these positions name. `then` gets the commands that make it on the scratch keyspace.
    ///
    /// - Parameter elements: an array. If it is an error, the SORT itself will have one.
    private func lookUp(
        _ patterns: [Int], for elements: Reply, _ command: Command,
        then: @escaping ([[Word]]) -> Plan
    ) -> Plan {
        let elements = distinct(elements.isError ? [] : elements.elements.compactMap(\.bulk))
        var calls: [Call] = []
        var bytes = 0
        for text in distinct(patterns.map { command.words[$0] }) {
            let pattern = SortPattern(text.span)
            for element in elements {
                guard let key = pattern.key(for: element.span) else { break }
                bytes += text.count + element.count
                guard calls.count < Self.lookupsMax, bytes <= Self.lookupBytesMax else {
                    return .reply(.error("ERR SORT would read too many keys of several groups"))
                }
                let words = pattern.field.map { [word("HGET"), key, $0] } ?? [word("GET"), key]
                calls.append(command.call(.ask, words, in: environment.group(of: key)))
            }
        }
        return .first(calls) { [calls] replies in
            // For SORT, a key of another type is missing.
            if let error = replies.first(where: {
                $0.isError && !$0.starts(with: "-WRONGTYPE".utf8)
            }) {
                return .reply(error)
            }
            var writes: [[Word]] = []
            for (call, reply) in zip(calls, replies) {
                guard let value = reply.bulk else { continue }
                writes.append(
                    [word(call.words.count == 2 ? "SET" : "HSET")] + call.words[1...] + [value])
            }
            return then(writes)
        }
    }

    private func distinct(_ words: [Word]) -> [Word] {
        var seen: Set<Word> = []
        return words.filter { seen.insert($0).inserted }
    }

    /// The target's group gets the result as a guest, and stores it with a SORT, so that the events are those of one.
    private func store(_ result: Reply, _ command: Command) -> Plan {
        let target = command.words[command.keys[1]]
        let owner = group(command, command.keys[1])
        var number = 0
        while environment.group(of: word("sorted:\(number)")) == owner { number += 1 }
        let guest = word("sorted:\(number)")
        let values = result.elements.compactMap(\.bulk)
        let filling =
            values.isEmpty
            ? [] : [command.call(.writeBlindly, [word("RPUSH"), guest] + values, in: owner)]
        let sorting = [word("SORT"), guest, word("BY"), word("nosort"), word("STORE"), target]
        return .last(
            filling + [
                command.call(.write, sorting, in: owner),
                command.call(.writeBlindly, [word("DEL"), guest], in: owner),
            ])
    }
}
