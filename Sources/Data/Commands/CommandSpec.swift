internal import Bytes
public import RESP
internal import Store

/// Everything known about a command or subcommand: the facts that redis-server 7.0's COMMAND INFO
/// reports, and the code.
///
/// It is a pointer to a row that lives as long as the process, so that passing it costs no copy and no reference counting. Rows
/// change only while the table is built.
@safe
public struct CommandSpec: @unchecked Sendable {
    @usableFromInline struct Row {
        @usableFromInline var id = 0
        @usableFromInline let name: StaticString
        @usableFromInline let arity: Int
        @usableFromInline let flags: CommandFlags
        @usableFromInline var categories: CommandCategories
        @usableFromInline let tips: CommandTips
        @usableFromInline var traits: CommandTraits = []
        @usableFromInline let scope: CommandScope
        @usableFromInline let keys: KeySpecs
        @usableFromInline let crossGroup: CrossGroupKind?
        @usableFromInline let handler: CommandHandler?
        @usableFromInline let isWrite: Bool
        @usableFromInline let script: ScriptCommand?
        @usableFromInline let since: UInt32
        @usableFromInline var subcommands = 0..<0
    }

    @usableFromInline let row: UnsafeMutablePointer<Row>

    /// The index in `CommandTable.all`; not stable between versions.
    @inlinable public var id: Int { unsafe row.pointee.id }
    /// Lower case; a subcommand's is `container|subcommand`.
    @inlinable public var name: StaticString { unsafe row.pointee.name }
    /// The number of arguments, including the name; a negative number is a minimum.
    @inlinable public var arity: Int { unsafe row.pointee.arity }
    @inlinable public var flags: CommandFlags { unsafe row.pointee.flags }
    @inlinable public var categories: CommandCategories { unsafe row.pointee.categories }
    @inlinable public var tips: CommandTips { unsafe row.pointee.tips }
    @inlinable public var traits: CommandTraits { unsafe row.pointee.traits }
    @inlinable public var scope: CommandScope { unsafe row.pointee.scope }
    /// The positions of the keys: at most two ranges.
    @inlinable public var keys: KeySpecs { unsafe row.pointee.keys }
    /// How it runs if its keys are in several groups. Nil for scripts, and for commands with one key at most.
    @inlinable public var crossGroup: CrossGroupKind? { unsafe row.pointee.crossGroup }
    /// Nil for commands that the client's node serves itself, and for containers of subcommands.
    @inlinable public var handler: CommandHandler? { unsafe row.pointee.handler }
    /// Whether the command goes through the log.
    @inlinable public var isWrite: Bool { unsafe row.pointee.isWrite }
    /// What it is if the leader runs the command alone, and logs its effects and its reply.
    @inlinable public var script: ScriptCommand? { unsafe row.pointee.script }
    /// The cluster version since which the command exists. Until the cluster has reached it, no node
    /// knows the command, so replicas never disagree about what it does.
    @inlinable public var since: UInt32 { unsafe row.pointee.since }
    /// The subcommands' indices in `CommandTable.all`; empty for most commands.
    @inlinable public var subcommands: Range<Int> { unsafe row.pointee.subcommands }

    /// Creates a row, which is never freed. Call it only for `Feature.commands`.
    ///
    /// - Parameter categories: the ACL categories besides those that the flags imply.
    public init(
        _ name: StaticString, arity: Int, _ flags: CommandFlags,
        _ categories: CommandCategories = [], scope: CommandScope = .keyed, keys: KeySpecs = .none,
        crossGroup: CrossGroupKind? = nil, tips: CommandTips = [], since: UInt32 = 1,
        script: ScriptCommand? = nil, isLogged: Bool = false, _ handler: CommandHandler? = nil
    ) {
        unsafe row = .allocate(capacity: 1)
        unsafe row.initialize(
            to: Row(
                name: name, arity: arity, flags: flags,
                categories: categories.addingImplied(by: flags), tips: tips, scope: scope,
                keys: keys,
                crossGroup: crossGroup, handler: handler,
                isWrite: script != nil || isLogged || flags.contains(.write), script: script,
                since: since))
    }

    /// A command that exists only through its subcommands.
    public static func container(_ name: StaticString) -> CommandSpec {
        CommandSpec(name, arity: -2, [], scope: .container)
    }

    /// A HELP subcommand that the client's node serves.
    public static func help(
        _ name: StaticString, _ command: NodeCommand, _ categories: CommandCategories = []
    ) -> CommandSpec {
        CommandSpec(name, arity: 2, [.loading, .stale], categories, scope: .node(command))
    }

    /// Takes the command out of these categories, even if its flags imply them, and returns it.
    public func excluded(from categories: CommandCategories) -> CommandSpec {
        unsafe row.pointee.categories.subtract(categories)
        return self
    }

    /// Adds these traits to the command, and returns it.
    public func with(_ added: CommandTraits) -> CommandSpec {
        unsafe row.pointee.traits.formUnion(added)
        return self
    }

    /// See `CommandTraits.ownNamespace`.
    public var hasOwnNamespace: Bool { traits.contains(.ownNamespace) }

    /// The position of the first key; 0 if there is none or it depends on the arguments.
    public var firstKey: Int { keys.legacyRange.first }
    /// The position of the last key; negative numbers count from the end.
    public var lastKey: Int { keys.legacyRange.last }
    /// The distance between keys.
    public var keyStep: Int { keys.legacyRange.step }

    /// Whether it writes or publishes, so that a script that calls it is not a read.
    public var hasEffect: Bool {
        if case .node(.publish) = scope { true } else { isWrite }
    }

    /// Whether it is EVAL, EVALSHA or FCALL, or one of their read-only variants.
    public var runsScript: Bool {
        script == .evaluate || script == .evaluateKnown || script == .call
    }

    /// Whether the command accepts this number of arguments, including the name.
    public func accepts(argumentCount: Int) -> Bool {
        arity >= 0 ? argumentCount == arity : argumentCount >= -arity
    }

    /// Whether the command may use keys that it does not name: FLUSHALL, or SORT with patterns. Scripts do not count.
    public func mayUseAnyKey(_ request: Request) -> Bool {
        switch scope {
        case .everyGroup(.watch), .everyGroup(.replicas), .everyGroup(.scripts), .everyGroup(.feed),
            .node, .container:
            return false
        case .everyGroup: return true
        case .keyed:
            guard keys.second?.search == .derived else { return false }
            for at in 2..<request.count
            where request.matches(at, "by") || request.matches(at, "get") { return true }
            return false
        }
    }

    /// Runs the handler. Always use this instead of calling the handler: it turns a read that found
    /// a key past due into `.needsTime`, so that handlers need not do so.
    public func run(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        guard let handler else { invariantFailed("\(name) has no handler") }
        let written = context.reply.bytes.count
        context.pastDue = false
        if context.mode == .apply {
            CrashContext.note(command: name)
            if context.keyspace.isSpeculating, isWrite, !context.maySpeculate(self, request) {
                return .done
            }
            if let history = context.history, isWrite, !context.keyspace.isSpeculating {
                history.note(self, request)
            }
            context.events?.isReading = flags.contains(.readonly)
            // Changes of consumer groups have no keyspace event.
            if context.journal != nil, isWrite, categories.contains(.stream) {
                keys.forEachKey(of: request) {
                    context.journalChange(of: request[$0], in: context.database)
                }
            }
        }
        // As on a Redis replica, only the source's own commands see the keys that it has yet to delete.
        let hides =
            context.keyspace.limits.expiry == .suspended && flags.contains(.readonly)
            && context.importID == 0
        if hides { (context.keyspace.limits.expiry, context.keepsDeadKeys) = (.lazy, true) }
        let lookedAt = context.lookedAt
        if mayBeSlow, !context.isInScript, let timer = context.timer {
            let start = timer.now
            handler(&context, request)
            timer.add(timer.now - start, to: costKey(of: request))
        } else {
            handler(&context, request)
        }
        if hides { (context.keyspace.limits.expiry, context.keepsDeadKeys) = (.suspended, false) }
        if isWrite { context.writeWork += max(mayBeSlow ? 1 : 0, context.lookedAt - lookedAt) }
        context.keyspace.endCommand()
        CommandProgress.note()
        guard context.pastDue else { return .done }
        invariant(context.mode == .read, "a logged command asked for another time")
        context.reply.bytes.truncate(to: written)
        return .needsTime
    }
}

/// The commands that need an interpreter of Lua.
public enum ScriptCommand: UInt8, Sendable {
    /// EVAL, EVALSHA and FCALL, also those that only read.
    case evaluate, evaluateKnown, call
    /// SCRIPT LOAD, FUNCTION LOAD and FUNCTION RESTORE.
    case loadScript, loadLibrary, restoreLibraries
}

/// Who executes a command.
public enum CommandScope: Sendable {
    /// The group that owns the keys; any group if the request has no keys.
    case keyed
    /// Every group, for its own slots; the engine merges the replies.
    case everyGroup(EveryGroupCommand)
    /// The client's node, without a group.
    case node(NodeCommand)
    /// Nobody: only its subcommands exist.
    case container
}

/// COMMAND's flags, in the order in which Redis prints them.
public struct CommandFlags: OptionSet, Sendable {
    public let rawValue: UInt32
    public init(rawValue: UInt32) { self.rawValue = rawValue }
    private init(bit: UInt32) { rawValue = 1 << bit }

    public static let write = CommandFlags(bit: 0)
    public static let readonly = CommandFlags(bit: 1)
    public static let denyoom = CommandFlags(bit: 2)
    public static let module = CommandFlags(bit: 3)
    public static let admin = CommandFlags(bit: 4)
    public static let pubsub = CommandFlags(bit: 5)
    public static let noscript = CommandFlags(bit: 6)
    public static let blocking = CommandFlags(bit: 7)
    public static let loading = CommandFlags(bit: 8)
    public static let stale = CommandFlags(bit: 9)
    public static let skipMonitor = CommandFlags(bit: 10)
    public static let skipSlowlog = CommandFlags(bit: 11)
    public static let asking = CommandFlags(bit: 12)
    public static let fast = CommandFlags(bit: 13)
    public static let noAuth = CommandFlags(bit: 14)
    /// Refused in read-only scripts. Redis does not show it.
    public static let mayReplicate = CommandFlags(bit: 15)
    public static let noMandatoryKeys = CommandFlags(bit: 16)
    public static let noAsyncLoading = CommandFlags(bit: 17)
    public static let noMulti = CommandFlags(bit: 18)
    public static let movablekeys = CommandFlags(bit: 19)
    public static let allowBusy = CommandFlags(bit: 20)

    static let names: [StaticString] = [
        "write", "readonly", "denyoom", "module", "admin", "pubsub", "noscript", "blocking",
        "loading", "stale", "skip_monitor", "skip_slowlog", "asking", "fast", "no_auth",
        "may_replicate", "no_mandatory_keys", "no_async_loading", "no_multi", "movablekeys",
        "allow_busy",
    ]
}

/// ACL categories, in the order in which Redis prints them.
public struct CommandCategories: OptionSet, Sendable {
    public let rawValue: UInt32
    public init(rawValue: UInt32) { self.rawValue = rawValue }
    private init(bit: UInt32) { rawValue = 1 << bit }

    public static let keyspace = CommandCategories(bit: 0)
    public static let read = CommandCategories(bit: 1)
    public static let write = CommandCategories(bit: 2)
    public static let set = CommandCategories(bit: 3)
    public static let sortedset = CommandCategories(bit: 4)
    public static let list = CommandCategories(bit: 5)
    public static let hash = CommandCategories(bit: 6)
    public static let string = CommandCategories(bit: 7)
    public static let bitmap = CommandCategories(bit: 8)
    public static let hyperloglog = CommandCategories(bit: 9)
    public static let geo = CommandCategories(bit: 10)
    public static let stream = CommandCategories(bit: 11)
    public static let pubsub = CommandCategories(bit: 12)
    public static let admin = CommandCategories(bit: 13)
    public static let fast = CommandCategories(bit: 14)
    public static let slow = CommandCategories(bit: 15)
    public static let blocking = CommandCategories(bit: 16)
    public static let dangerous = CommandCategories(bit: 17)
    public static let connection = CommandCategories(bit: 18)
    public static let transaction = CommandCategories(bit: 19)
    public static let scripting = CommandCategories(bit: 20)
    public static let json = CommandCategories(bit: 21)
    public static let bloom = CommandCategories(bit: 22)
    public static let search = CommandCategories(bit: 23)

    /// Without the `@`.
    public static let names: [StaticString] = [
        "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap",
        "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous",
        "connection", "transaction", "scripting", "json", "bloom", "search",
    ]

    /// These categories and the ones that follow from a command's flags.
    fileprivate func addingImplied(by flags: CommandFlags) -> CommandCategories {
        var all = union(flags.contains(.fast) ? .fast : .slow)
        if flags.contains(.write) { all.formUnion(.write) }
        // Permission to read is no permission to run scripts.
        if flags.contains(.readonly), !contains(.scripting) { all.formUnion(.read) }
        if flags.contains(.admin) { all.formUnion([.admin, .dangerous]) }
        if flags.contains(.pubsub) { all.formUnion(.pubsub) }
        if flags.contains(.blocking) { all.formUnion(.blocking) }
        return all
    }
}

/// COMMAND's hints for proxies, in the order in which Redis prints them.
public struct CommandTips: OptionSet, Sendable {
    public let rawValue: UInt16
    public init(rawValue: UInt16) { self.rawValue = rawValue }
    private init(bit: UInt16) { rawValue = 1 << bit }

    public static let nondeterministicOutput = CommandTips(bit: 0)
    public static let nondeterministicOutputOrder = CommandTips(bit: 1)
    public static let requestAllNodes = CommandTips(bit: 2)
    public static let requestAllShards = CommandTips(bit: 3)
    public static let requestMultiShard = CommandTips(bit: 4)
    public static let requestSpecial = CommandTips(bit: 5)
    public static let responseAllSucceeded = CommandTips(bit: 6)
    public static let responseOneSucceeded = CommandTips(bit: 7)
    public static let responseSum = CommandTips(bit: 8)
    public static let responseMin = CommandTips(bit: 9)
    public static let responseLogicalAnd = CommandTips(bit: 10)
    public static let responseSpecial = CommandTips(bit: 11)

    static let names: [StaticString] = [
        "nondeterministic_output", "nondeterministic_output_order", "request_policy:all_nodes",
        "request_policy:all_shards", "request_policy:multi_shard", "request_policy:special",
        "response_policy:all_succeeded", "response_policy:one_succeeded",
        "response_policy:agg_sum", "response_policy:agg_min", "response_policy:agg_logical_and",
        "response_policy:special",
    ]
}

extension CommandSpec {
    /// For SKEIN.ONCE and SKEIN.ASK, the position of the command that they carry.
    public var carriedCommandStart: Int? {
        switch scope {
        case .node(.once): CommandTable.onceCommandStart
        case .node(.ask): 2
        default: nil
        }
    }
}
