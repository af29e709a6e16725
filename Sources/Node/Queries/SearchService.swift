public import Access
internal import Aggregation
public import Bytes
public import ClientTasks
public import Commands
public import NodeCore
internal import RESP
internal import Search

/// Executes the `FT.*` commands of this node's clients. It keeps their cursors, and the index catalog as it was last seen.
public final class SearchService {
    /// Who sends a command, and how.
    public struct Caller {
        let user: [UInt8]
        let builtInUser: User?
        let database: Int
        public let isInTransaction: Bool

        /// - Parameter builtInUser: nil if it is one of the cluster's users, whose current rules then count.
        public init(user: [UInt8], builtInUser: User?, database: Int, isInTransaction: Bool) {
            self.user = user
            self.builtInUser = builtInUser
            self.database = database
            self.isInTransaction = isInTransaction
        }
    }

    /// It may be out of date. A command that relies on it finds that out: see `IndexCatalog`.
    var catalog: IndexCatalog?
    var cursors = Cursors()
    var deniedPattern: [UInt8]?

    public init() {}

    public var cursorCount: Int { cursors.count }
    /// The memory of the cursors' rows, which counts as that of clients.
    public var cursorBytes: Int { cursors.byteCount }

    /// If the task that ran last was refused for its user's permissions: the keys of its index, such as `user:*`.
    public func takeDeniedPattern() -> [UInt8]? { deniedPattern.take() }

    /// Removes the cursors that have been idle for too long. Cheap if there are none.
    public func expireCursors(now: Instant) { cursors.expire(now: now) }

    /// - Parameter seed: a random number.
    public func task(
        for command: NodeCommand.SearchCommand, _ request: NodeRequest, _ spec: CommandSpec,
        from caller: Caller, seed: UInt64
    ) -> any ClientTask {
        IndexTask(
            Invocation(
                command: command, arguments: request.arguments, spec: spec, caller: caller,
                service: self, seed: seed))
    }
}

/// One `FT.*` command.
struct Invocation {
    let command: NodeCommand.SearchCommand
    let arguments: [[UInt8]]
    let spec: CommandSpec
    let caller: SearchService.Caller
    let service: SearchService
    let seed: UInt64

    /// Whether the caller may, as of now, read every key that the index could cover, or also change it. Anything less would
    /// let counts and scores tell of other keys.
    func mayUse(
        _ definition: IndexDefinition, writes: Bool = false, _ context: borrowing NodeContext
    )
        -> Bool
    {
        (caller.builtInUser ?? context.access.users[caller.user])?.permits(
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
                "NOPERM User \(caller.user.excerpt) has no permissions to access the keys of this index"
        )
    }

    /// The index with this name or alias, if the caller may use it.
    func index(named name: [UInt8], in catalog: IndexCatalog, _ context: borrowing NodeContext)
        throws(SearchError) -> IndexCatalog.Entry
    {
        guard let entry = catalog.entry(named: name) else { throw .indexNotFound(name) }
        try authorize(entry.definition, context)
        return entry
    }

    /// The work that the command means, given this catalog.
    func job(in catalog: IndexCatalog, _ context: borrowing NodeContext) throws(SearchError)
        -> any Job
    {
        switch command {
        case .search:
            return try SearchJob(
                arguments[2...], try index(named: arguments[1], in: catalog, context))
        case .aggregate:
            return try AggregateJob(self, try index(named: arguments[1], in: catalog, context))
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
                    reply.array(names.count)
                    for name in names { reply.bulk(name.span) }
                })
        case .readCursor, .deleteCursor: return SingleStep(.reply(try useCursor(context)))
        case .create, .alter, .drop, .addAlias, .updateAlias, .deleteAlias:
            return try change(of: catalog, context)
        }
    }
}
