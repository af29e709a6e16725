internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// An argument of a command.
typealias Word = [UInt8]

func word(_ text: String) -> Word { Word(text.utf8) }

/// A command of the table that owns its arguments.
struct Command {
    var words: [Word]
    let spec: CommandSpec
    /// The positions of the keys.
    let keys: [Int]
    let database: Int
    let version: RESPVersion
    /// See `CommandContext.isInScript`.
    var isInScript = false
    /// See `Operation.ignoresMaxMemory`.
    var ignoresMaxMemory: Bool

    init(_ request: Request, database: Int, version: RESPVersion) {
        guard case .found(let spec) = CommandTable.resolve(request) else {
            invariantFailed("a cross-group command that is not in the table")
        }
        var keys: [Int] = []
        keys.reserveCapacity(min(request.count, 16))
        spec.keys.forEachKey(of: request) { keys.append($0) }
        words = request.copied
        ignoresMaxMemory = !spec.flags.contains(.denyoom)
        self.spec = spec
        self.keys = keys
        self.database = database
        self.version = version
    }

    init(_ words: [Word], database: Int, version: RESPVersion) {
        let packed = PackedRequest(words)
        self.init(packed.request, database: database, version: version)
    }

    var name: String { spec.name.description }

    /// Whether it goes to all groups, whatever its arguments.
    var concernsAllGroups: Bool {
        switch spec.scope {
        case .everyGroup: true
        case .keyed, .node, .container: false
        }
    }

    /// The names of all keys that it can use; nil if they cannot be known. Commands on scripts count as using all.
    var usedKeys: [Word]? {
        if case .everyGroup = spec.scope { return nil }
        guard spec.script == nil, !inspect(spec.mayUseAnyKey) else { return nil }
        return keys.map { words[$0] }
    }

    func inspect<Result>(_ body: (Request) -> Result) -> Result {
        let packed = PackedRequest(words)
        return body(packed.request)
    }

    /// This command, or other words in its database, for a group. Without `use` it has a reply and takes effect.
    func call(_ use: Operation.Use? = nil, _ words: [Word]? = nil, in group: GroupID) -> Call {
        let use = use ?? (spec.isWrite ? .write : .ask)
        var operation = Operation(use, database: database, version: version, isInScript: isInScript)
        operation.ignoresMaxMemory = ignoresMaxMemory
        return Call(group: group, operation: operation, words: words ?? self.words)
    }

    /// This XREAD or XREADGROUP for the stream at one position alone.
    func reading(stream position: Int) -> [Word] {
        words[..<keys[0]] + [words[position], words[position + keys.count]]
    }
}

/// A command for one group, within a transaction.
struct Call: Equatable {
    let group: GroupID
    let operation: Operation
    var words: [Word]

    /// The work of executing it again, in small commands.
    var replayCost: Int { 1 + words.reduce(0) { $0 + $1.count } / 1024 }

    /// Only locks keys; all of the group if `keys` is nil.
    static func locking(_ keys: [Word]?, in group: GroupID) -> Call {
        Call(
            group: group, operation: Operation(.lock, database: 0, version: .two),
            words: keys.map { [word("EXISTS")] + $0 } ?? [word("DBSIZE")])
    }

    func encode(into bytes: inout ByteBuffer) {
        operation.encode(into: &bytes)
        bytes.append(varint: UInt64(words.count))
        for word in words { bytes.append(lengthPrefixed: word.span) }
    }
}
