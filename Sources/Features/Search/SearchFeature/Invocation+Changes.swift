internal import CommandTasks
internal import NodeCore
internal import Search

// The commands that change the catalog. Each names the ids that it has checked, so it takes effect only if they still hold.
extension Invocation {
    func change(of catalog: IndexCatalog, _ context: borrowing NodeContext) throws(SearchError)
        -> any Job
    {
        let name = arguments[1]
        guard name.count <= SearchLimits.nameBytesMax else {
            throw SearchError("The name exceeds \(SearchLimits.nameBytesMax) bytes")
        }
        switch command {
        case .create: return try creation(in: catalog, context)
        case .alter:
            let entry = try index(named: name, in: catalog, context)
            var words = ArgumentReader(arguments[2...])
            // The index is rebuilt in any case, so the option can only keep DD from deleting what was left out.
            let skipsScan = words.take("SKIPINITIALSCAN")
            guard words.take("SCHEMA"), words.take("ADD") else {
                throw SearchError("ALTER must be followed by SCHEMA ADD")
            }
            let definition = try entry.definition.adding(
                arguments[(skipsScan ? 5 : 4)...],
                keepsSkipping: skipsScan
                    && context.cluster.clusterVersion >= IndexDefinition.alteredSince)
            return SingleStep(
                .change(Indexes.put(definition, named: entry.name, replacing: entry.id)))
        case .drop:
            let entry = try index(named: name, in: catalog, context)
            guard arguments.count > 2 else { return SingleStep(.change(Indexes.drop(entry))) }
            guard arguments.count == 3, arguments[2].keyword == "DD" else {
                throw ArgumentReader.unknown(arguments[arguments.count - 1])
            }
            // It would run behind the transaction's later writes, and delete what they have written.
            if caller.isInTransaction {
                throw SearchError("DD is not allowed inside a transaction")
            }
            if entry.definition.filter?.isPortable == false {
                throw .unsupported(
                    "DD with a FILTER that has ^, exp, log, log2, lower, geodistance, timefmt or parsetime"
                )
            }
            try authorize(entry.definition, writes: true, context)
            return DeletionJob(entry)
        default: return SingleStep(.change(try aliasChange(in: catalog, context)))
        }
    }

    private func creation(in catalog: IndexCatalog, _ context: borrowing NodeContext)
        throws(SearchError) -> any Job
    {
        guard caller.database == 0 else { throw SearchError("Cannot create index on db != 0") }
        guard catalog.entry(named: arguments[1]) == nil else {
            throw SearchError(reply: "Index already exists")
        }
        let definition = try IndexDefinition(Array(arguments[2...]))
        try authorize(definition, context)
        if definition.skipsInitialScan {
            // It would run behind the transaction's later writes, and leave them out.
            if caller.isInTransaction {
                throw SearchError("SKIPINITIALSCAN is not allowed inside a transaction")
            }
        }
        return Creation(definition, named: arguments[1])
    }

    private func aliasChange(in catalog: IndexCatalog, _ context: borrowing NodeContext)
        throws(SearchError) -> [[UInt8]]
    {
        let alias = arguments[1]
        let exists = catalog.isAlias(alias)
        if command == .addAlias, exists { throw SearchError(reply: "Alias already exists") }
        if command == .deleteAlias, !exists { throw SearchError(reply: "Alias does not exist") }
        let old = catalog.entry(named: alias)
        if let old { try authorize(old.definition, context) }
        let new =
            command == .deleteAlias ? nil : try index(named: arguments[2], in: catalog, context)
        return Indexes.alias(alias, from: old?.id ?? 0, to: new?.id ?? 0)
    }
}

/// `FT.CREATE`
final class Creation: Job {
    let definition: IndexDefinition
    private let name: [UInt8]

    init(_ definition: IndexDefinition, named name: [UInt8]) {
        self.definition = definition
        self.name = name
    }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) -> JobStep {
        .change(Indexes.put(definition, named: name, replacing: 0))
    }
}

/// `FT.DROPINDEX index DD`. The documents go first, so the command can be repeated if it is interrupted.
///
/// A replica that has rebuilt the index cannot tell the documents that `SKIPINITIALSCAN` left out, so its rows delete nothing.
final class DeletionJob: Job {
    private static let keysPerStep = 256

    let entry: IndexCatalog.Entry?
    private let drop: [[UInt8]]
    private var round: Round?
    private var keys: [[UInt8]] = []
    private var hasDoubtfulKeys = false

    init(_ entry: IndexCatalog.Entry) {
        self.entry = entry
        drop = Indexes.drop(entry)
        round = Round(.rows, of: entry.id, Selection(query: Array("*".utf8)), isStreaming: true)
    }

    func take(_ slice: SliceReply) {
        keys += slice.rows.map(\.key)
        if slice.hasRegainedKeys, !slice.rows.isEmpty { hasDoubtfulKeys = true }
    }

    func next(isRoundOver: Bool, _ context: borrowing NodeContext) throws(SearchError) -> JobStep {
        guard !hasDoubtfulKeys else {
            throw SearchError(
                "The index was rebuilt, so DD would also delete the documents that SKIPINITIALSCAN left out. Drop it without DD"
            )
        }
        if let round = round.take() { return .begin(round) }
        guard !keys.isEmpty else { return isRoundOver ? .change(drop) : .proceed }
        let batch = Array(keys.suffix(Self.keysPerStep))
        keys.removeLast(batch.count)
        return .delete(keys: batch)
    }
}
