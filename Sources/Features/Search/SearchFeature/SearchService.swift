internal import Access
internal import Bytes
internal import Cluster
internal import CommandTasks
internal import Commands
internal import NodeCore
internal import RESP
internal import Replication
internal import Search
internal import Store

/// Executes the `FT.*` commands of this node's clients. It keeps their cursors, and the index catalog as it was last seen.
final class SearchService: NodeService {
    /// It may be out of date. A command that relies on it finds that out: see `IndexCatalog`.
    var catalog: IndexCatalog?
    var cursors = Cursors()
    var deniedPattern: [UInt8]?

    let infoSection = "search"

    var cursorCount: Int { cursors.count }
    var heldBytes: Int { cursors.byteCount }

    func takeDeniedPattern() -> [UInt8]? { deniedPattern.take() }
    func expire(now: Instant) { cursors.expire(now: now) }

    func execute(
        _ number: UInt8, _ request: NodeRequest, _ spec: CommandSpec, from caller: CommandCaller,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> ServiceStep {
        .task { seed in
            IndexTask(
                Invocation(
                    command: SearchCommand(rawValue: number)!, arguments: request.arguments,
                    spec: spec, caller: caller,
                    service: self, seed: seed))
        }
    }

    /// The number of indexes, their memory in bytes, and the number of replicas that are building one.
    private func indexes(_ replicas: borrowing LocalReplicas) -> (
        count: Int, bytes: Int, building: Int
    ) {
        var (count, bytes, building) = (0, 0, 0)
        for group in replicas.ids {
            count = max(
                count, replicas[group].state.context.keyspace[IndexCatalog.self].entries.count)
            bytes += replicas[group].state.context.keyspace.derivedBytes
            if replicas[group].isBuildingDerivedState { building += 1 }
        }
        return (count, bytes, building)
    }

    func info(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext) -> [String] {
        let (count, bytes, building) = indexes(replicas)
        return [
            "search_number_of_indexes:\(count)", "search_used_memory_indexes:\(bytes)",
            "search_building_replicas:\(building)", "search_cursors:\(cursors.count)",
            "search_used_memory_cursors:\(heldBytes)",
        ]
    }

    func status(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> [ReportLine]
    {
        let (count, bytes, building) = indexes(replicas)
        let numbers = [
            ("indexes", count), ("bytes", bytes), ("building", building),
            ("full", context.capacity.memory.hasSpaceForDerivedState ? 0 : 1),
        ]
        return count > 0 ? [ReportLine(texts: [("kind", "search")], numbers: numbers)] : []
    }
}

/// One `FT.*` command.
struct Invocation {
    let command: SearchCommand
    let arguments: [[UInt8]]
    let spec: CommandSpec
    let caller: CommandCaller
    let service: SearchService
    let seed: UInt64

    /// Whether the caller may, as of now, read every key that the index could cover, or also change it. Anything less would
    /// let counts and scores tell of other keys.
    func mayUse(
        _ definition: IndexDefinition, writes: Bool = false, _ context: borrowing NodeContext
    )
        -> Bool
    {
        (caller.isBuiltIn ? caller.user : context.access.users[caller.name])?.permits(
            spec, firstArgument: arguments.dropFirst().first ?? [],
            onKeysBeginningWith: definition.prefixes, writes: writes) ?? false
    }

    func authorize(
        _ definition: IndexDefinition, writes: Bool = false, _ context: borrowing NodeContext
    ) throws(SearchError) {
        guard !mayUse(definition, writes: writes, context) else { return }
        service.deniedPattern = Array(
            definition.prefixes.map { $0 + "*".utf8 }.joined(separator: [0x20]))
        throw SearchError(
            reply:
                "NOPERM User \(caller.name.excerpt) has no permissions to access the keys of this index"
        )
    }

    /// The index with this name or alias, if the caller may use it.
    func index(named name: [UInt8], in catalog: IndexCatalog, _ context: borrowing NodeContext)
        throws(SearchError) -> IndexCatalog.Entry
    {
        guard let entry = catalog.entry(named: name) else {
            throw command.error(forUnknownIndex: name)
        }
        try authorize(entry.definition, context)
        return entry
    }

    /// The work that the command means, given this catalog.
    func job(in catalog: IndexCatalog, _ context: borrowing NodeContext) throws(SearchError)
        -> any Job
    {
        switch command {
        case .search:
            let entry = try index(named: arguments[1], in: catalog, context)
            let request = try SearchRequest(arguments[2...], entry.definition)
            return try SearchJob(request, entry)
        case .explain, .explainAsLines:
            let definition = try index(named: arguments[1], in: catalog, context).definition
            let lines =
                try Plan(try SearchRequest(arguments[2...], definition).selection, definition)
                .explanation + [""]
            return SingleStep(
                .reply { [command] reply in
                    guard command == .explainAsLines else {
                        return reply.bulk(lines.joined(separator: "\n"))
                    }
                    reply.array(lines.count)
                    for line in lines { reply.bulk(line) }
                })
        case .tagValues:
            return try TagValuesJob(
                arguments[2], try index(named: arguments[1], in: catalog, context))
        case .aggregate:
            let entry = try index(named: arguments[1], in: catalog, context)
            return AggregateJob(self, try Cursor(self, entry, context))
        case .info:
            let entry = try index(named: arguments[1], in: catalog, context)
            return InfoJob(entry, aliases: catalog.aliases(of: entry.name), service)
        case .list:
            var names: [[UInt8]] = []
            for entry in catalog.entries where mayUse(entry.definition, context) {
                names.append(entry.name)
            }
            names.sort { $0.lexicographicallyPrecedes($1) }
            return SingleStep(
                .reply { reply in
                    reply.set(names.count)
                    for name in names { reply.bulk(name.span) }
                })
        case .readCursor, .deleteCursor: return try cursorJob(context)
        case .create, .alter, .drop, .addAlias, .updateAlias, .deleteAlias:
            return try change(of: catalog, context)
        }
    }
}
