import Bytes
import Commands
import Glibc
internal import RDB
import RESP
internal import ToolSupport

/// A key of a database.
public struct KeyName: Hashable {
    let database: Int
    let name: [UInt8]

    public init(database: Int, name: [UInt8]) {
        self.database = database
        self.name = name
    }
}

/// The next commands of a source's replication stream, translated for Skein. They are applied in one transaction.
struct StreamBatch {
    /// What a SET or RESTORE stores that is too large to be sent whole.
    struct LargeValue {
        let key: KeyName
        let value: DumpedValue
        /// In milliseconds since 1970.
        let expiry: Int64?
    }

    /// Only in a batch without commands.
    private(set) var largeValue: LargeValue?
    var commands: [(database: Int, words: Words)] = []
    /// FUNCTION and SCRIPT, which may be repeated, and cannot be in a cross-group transaction.
    private(set) var scriptCommands: [Words] = []
    /// The position behind them.
    private(set) var end: ImportState.Position
    /// Whether one of them flushes or swaps databases.
    private(set) var concernsAllKeys = false
    /// Whether it changes the source's search indexes. Those commands are left out: see `SourceIndexes`.
    private(set) var changesIndexes = false
    /// The aliases that they name.
    private(set) var aliases: Words = []
    /// The names of the commands that Skein does not have, and which were left out.
    private(set) var unknown: [String] = []

    /// The keys that MIGRATE has brought from another primary, with the offsets of their commands or transactions.
    private(set) var arrivals: [(key: KeyName, offsets: Range<Int>)] = []

    /// Adding to a Bloom filter takes much work per argument, and a transaction's work is limited.
    private var filterItemsLeft = 2000

    /// Takes whole commands and whole transactions from `bytes`, until there are `commandsMax`. Without that, it
    /// only finds the `arrivals`.
    init(_ bytes: [UInt8], at start: ImportState.Position, commandsMax: Int?) throws {
        end = start
        var parser = RequestParser(
            limits: RESPLimits(
                bulkBytesMax: 1 << 40, argumentsMax: 1 << 30, inlineBytesMax: 1 << 16))
        var cursor = 0
        var transaction: [Words]?
        var arrived: [KeyName] = []
        // Unlike `end.database`, it changes within a transaction.
        var database = start.database
        while commands.count < commandsMax ?? .max, largeValue == nil, filterItemsLeft > 0 {
            let rest = bytes.span.extracting(droppingFirst: cursor)
            switch parser.parse(rest) {
            case .incomplete: return
            case .failed:
                throw ImportTarget.Refusal(
                    description: "the source's stream is damaged at offset \(start.offset + cursor)"
                )
            case .empty: break
            case .request:
                let request = parser.request(over: rest)
                if request.matches(0, "select"), request.count > 1 {
                    database = Int(request[1].extracting(first: 32).text) ?? 0
                } else if request.matches(0, "restore-asking"), request.count > 1 {
                    arrived.append(KeyName(database: database, name: request[1].copied))
                }
                if request.matches(0, "multi") {
                    transaction = []
                } else if request.matches(0, "exec") {
                    for command in transaction.take() ?? [] { add(command) }
                } else if commandsMax != nil, transaction?.append(request.copied) == nil {
                    let command = request.copied
                    if parser.consumed > Loader.wholeBytesMax {
                        guard commands.isEmpty else { return }
                        largeValue = Self.largeValue(of: command, in: end.database)
                    }
                    if largeValue == nil { add(command) }
                }
            }
            cursor += parser.consumed
            parser.reset()
            guard transaction == nil else { continue }
            for key in exchange(&arrived, with: []) {
                arrivals.append((key, end.offset..<start.offset + cursor))
            }
            end.offset = start.offset + cursor
            end.database = database
        }
    }

    private mutating func add(_ command: Words) {
        func word(_ at: Int) -> String {
            at < command.count
                ? String(decoding: command[at].prefix(32), as: UTF8.self).lowercased() : ""
        }
        // Redis replicates most of these under internal names, such as FT._CREATEIFNX.
        if word(0).hasPrefix("ft."), case let name = word(0).filter({ $0 != "_" }),
            Self.indexCommands.contains(where: name.hasPrefix)
        {
            if name.hasPrefix("ft.alias") { aliases += command.dropFirst().prefix(1) }
            return changesIndexes = true
        }
        var command = command
        switch word(0) {
        case "select": return end.database = Int(word(1)) ?? 0
        // Subscribers are still at the source, and PFCOUNT writes only a cached result.
        case "ping", "replconf", "publish", "spublish", "pfcount": return
        case "function", "script":
            if word(0) == "function", word(1) == "load", word(2) != "replace" {
                command.insert(Array("REPLACE".utf8), at: 2)
            }
            if word(0) == "function", word(1) == "restore", word(3) != "flush" {
                command = command.prefix(3) + words("REPLACE")
            }
            return scriptCommands.append(command)
        case "flushall", "flushdb", "swapdb": concernsAllKeys = true
        // The key is still here, from its old primary: see `SlotMoves`.
        case "restore-asking": command = words("RESTORE") + command.dropFirst() + words("REPLACE")
        case "xadd":
            var at = 2
            while let count = Self.optionLengths[word(at)] {
                let hasSign =
                    ["maxlen", "minid"].contains(word(at)) && ["=", "~"].contains(word(at + 1))
                at += count + (hasSign ? 1 : 0)
            }
            // Only a duplicate of an idempotent message is replicated without its id. Here it may have expired meanwhile.
            if word(at) == "*" { return }
        default: break
        }
        let packed = PackedRequest(command)
        guard end.database < 16 else {
            return unknown.append("\(word(0)) in database \(end.database)")
        }
        guard case .found(let spec) = CommandTable.resolve(packed.request), spec.isWrite else {
            return unknown.append(word(0))
        }
        if spec.categories.contains(.bloom) { filterItemsLeft -= command.count - 2 }
        commands.append((end.database, command))
    }

    private static func largeValue(of command: Words, in database: Int) -> LargeValue? {
        guard command.count >= 3, database < 16 else { return nil }
        let key = KeyName(database: database, name: command[1])
        let texts = command.map { String(decoding: $0.prefix(32), as: UTF8.self).lowercased() }
        if texts[0] == "set" {
            // The source has checked the conditions.
            let options = texts[3...].filter { $0 != "nx" && $0 != "xx" }
            guard options.isEmpty || options.count == 2 && options[0] == "pxat" else { return nil }
            return LargeValue(
                key: key, value: DumpedValue(string: command[2]),
                expiry: options.last.flatMap { Int64($0) })
        }
        guard ["restore", "restore-asking"].contains(texts[0]), command.count >= 4,
            let life = Int64(texts[2])
        else { return nil }
        let payload = command[3]
        guard let value = try? DumpedValue(payload: payload.span) else { return nil }
        let start = texts[4...].contains("absttl") ? 0 : now(CLOCK_REALTIME)
        return LargeValue(key: key, value: value, expiry: life == 0 ? nil : start &+ life)
    }

    private static let indexCommands = [
        "ft.create", "ft.alter", "ft.drop", "ft.alias", "ft.internalupdate", "ft.syn",
    ]

    /// The options of XADD, with their arguments.
    private static let optionLengths = [
        "nomkstream": 1, "keepref": 1, "delref": 1, "acked": 1, "maxlen": 2, "minid": 2, "limit": 2,
        "idmpauto": 2, "idmp": 3,
    ]

    /// The keys of a command.
    static func keys(of command: Words, in database: Int) -> [KeyName] {
        let packed = PackedRequest(command)
        guard case .found(let spec) = CommandTable.resolve(packed.request) else { return [] }
        var keys: [KeyName] = []
        spec.keys.forEachKey(of: packed.request) {
            keys.append(KeyName(database: database, name: command[$0]))
        }
        return keys
    }
}
