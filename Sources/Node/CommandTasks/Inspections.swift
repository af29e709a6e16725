internal import Access
internal import Bytes
internal import Commands
public import NodeCore
public import RESP
public import Raft
public import Slots
internal import Store

/// A digest as DEBUG prints it: 40 digits, all 0 if there is nothing.
private func printed(_ digest: Int64) -> [UInt8] {
    var bytes = ByteBuffer()
    bytes.append(littleEndian: digest)
    let digits = SHA1(of: bytes.readable).hex
    return digest == 0 ? Array(repeating: 0x30, count: 40) : digits.span.copied
}

/// The task for DEBUG OBJECT, DIGEST-VALUE, DIGEST or POPULATE; nil if a number is out of range.
public func debugTask(for request: NodeRequest, database: Int) -> (any CommandTask)? {
    switch request.word(1) {
    case "digest": return DigestInspection()
    case "populate":
        guard let count = request.integer(2), let size = request.count > 4 ? request.integer(4) : 0,
            min(count, size) >= 0
        else { return nil }
        let prefix = request.count > 3 ? request.arguments[3] : Array("key".utf8)
        return Population(
            count: Int(count), prefix: prefix, size: Int(min(size, 1 << 40)), database: database)
    case let name:
        return KeyInspection(
            keys: Array(request.arguments[2...]), database: database, wantsDigests: name != "object"
        )
    }
}

/// `DEBUG OBJECT key` and `DEBUG DIGEST-VALUE key ...`
struct KeyInspection: CommandTask {
    let keys: [[UInt8]]
    let database: Int
    let wantsDigests: Bool

    func discardStep() -> Bool { true }

    func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        guard keys.count <= 1024, keys.allSatisfy({ $0.count <= Feed.keyBytesMax }) else {
            return .error("ERR The keys are too many or too long")
        }
        guard replies.count == keys.count else {
            var calls: [GroupCall] = []
            for key in keys {
                calls.append(
                    GroupCall(
                        group: context.cluster.group(of: HashSlot.of(key: key.span)),
                        database: database, arguments: Feed.request(.describe, keys: [key])))
            }
            return .ask(calls)
        }
        guard wantsDigests else {
            guard let line = replies[0].elements.last?.bytes else {
                return .error("\(ErrorText.noSuchKey)")
            }
            return .reply { $0.simple(line.span) }
        }
        return .reply { writer in
            writer.array(replies.count)
            for digits in replies.map({ printed($0.elements.first?.number ?? 0) }) {
                writer.simple(digits.span)
            }
        }
    }
}

/// DEBUG DIGEST: equal for clusters with equal keys, however their groups are divided. It is computed in pages, so it is of
/// one moment only if nobody writes.
struct DigestInspection: CommandTask {
    private var database = 0
    private var sum: Int64 = 0

    mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        let cursor = replies.first?.elements.first?.number ?? 0
        sum &+= replies.first?.elements.last?.number ?? 0
        if !replies.isEmpty, cursor == 0 { database += 1 }
        guard database < Keyspace.databaseCount else {
            let digits = printed(sum)
            return .reply { $0.simple(digits.span) }
        }
        let group = context.cluster.group(
            of: HashSlot(UInt16(ScanCursor(raw: UInt64(cursor)).slot)))
        return .ask([
            GroupCall(
                group: group, database: database, arguments: Feed.request(.digest, "\(cursor)"))
        ])
    }
}

/// `DEBUG POPULATE count [prefix] [size]`: sets `prefix:N` to `value:N` where there is no such key.
struct Population: CommandTask {
    let count: Int
    let prefix: [UInt8]
    /// Of each value; 0 for its natural length.
    let size: Int
    let database: Int
    var done = 0

    mutating func next(after _: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        guard done < count else { return .reply { $0.ok() } }
        guard prefix.count + size + 64 <= context.limits.inlineCommandBytes else {
            return .error("ERR The keys and values are too long for DEBUG POPULATE")
        }
        var calls: [GroupCall] = []
        for number in done..<min(count, done + (256 << 10) / (prefix.count + size + 64)) {
            let key = prefix + ":\(number)".utf8
            var value = Array("value:\(number)".utf8)
            if size > 0 {
                value =
                    Array(value.prefix(size))
                    + [UInt8](repeating: 0, count: max(0, size - value.count))
            }
            calls.append(
                GroupCall(
                    group: context.cluster.group(of: HashSlot.of(key: key.span)),
                    database: database, arguments: [Array("SETNX".utf8), key, value], isWrite: true)
            )
        }
        done += calls.count
        return .ask(calls)
    }
}

/// `CLUSTER SLOT-STATS SLOTSRANGE first last` and `... ORDERBY key-count [LIMIT n] [ASC | DESC]`, for a master's slots.
public struct SlotInspection: CommandTask {
    private let groups: [GroupID]
    private var slots: [Int]
    private var order: (limit: Int, isDescending: Bool)?
    private var error: String?

    public init(_ request: NodeRequest, groups: [GroupID], slots: [SlotRange]) {
        self.groups = groups
        self.slots = slots.flatMap { Int($0.first.raw)...Int($0.last.raw) }.sorted()
        error = parse(request)
    }

    private mutating func parse(_ request: NodeRequest) -> String? {
        if request.count == 5, request.word(2) == "slotsrange" {
            let valid = 0..<Int64(HashSlot.count)
            guard let first = request.integer(3), let last = request.integer(4), valid ~= first,
                valid ~= last
            else { return "ERR Invalid or out of range slot" }
            guard first <= last else {
                return "ERR Start slot number \(first) is greater than end slot number \(last)"
            }
            slots.removeAll { $0 < first || $0 > last }
            return nil
        }
        guard request.word(2) == "orderby" else {
            return
                "ERR unknown subcommand or wrong number of arguments for '\(request.shown(1))'. Try CLUSTER HELP."
        }
        guard request.word(3) == "key-count" else {
            return "ERR Unrecognized sort metric for ORDERBY."
        }
        var limit = 16
        var isDescending = true
        var at = 4
        while at < request.count {
            if request.word(at) == "limit", at + 1 < request.count {
                guard let given = request.integer(at + 1), 1...Int64(HashSlot.count) ~= given else {
                    return "ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
                }
                limit = Int(given)
                at += 1
            } else {
                guard ["asc", "desc"].contains(request.word(at)) else { return "ERR syntax error" }
                isDescending = request.word(at) == "desc"
            }
            at += 1
        }
        order = (limit, isDescending)
        return nil
    }

    public func next(after replies: [ParsedReply], _: borrowing NodeContext) -> TaskStep {
        if let error { return .error(error) }
        guard replies.count == groups.count else {
            return .ask(
                groups.map { GroupCall(group: $0, database: 0, arguments: Feed.request(.slots)) })
        }
        var counts: [Int: Int64] = [:]
        for numbers in replies.map({ $0.elements.compactMap(\.number) }) {
            for at in stride(from: 1, to: numbers.count, by: 2) {
                counts[Int(numbers[at - 1])] = numbers[at]
            }
        }
        var rows = slots.map { (slot: $0, keys: counts[$0] ?? 0) }
        if let order {
            rows = Array(
                rows.sorted {
                    order.isDescending
                        ? ($1.keys, $0.slot) < ($0.keys, $1.slot)
                        : ($0.keys, $0.slot) < ($1.keys, $1.slot)
                }.prefix(order.limit))
        }
        return .reply { [rows] writer in
            writer.array(rows.count)
            for row in rows {
                writer.array(2)
                writer.integer(Int64(row.slot))
                writer.map(1)
                writer.bulk("key-count")
                writer.integer(row.keys)
            }
        }
    }
}

/// `SKEIN.LARGEST cursor`: `[next cursor, keys examined, [key, type, bytes] ...]` for one page of about 2000 keys. Cursors are
/// those of SCAN.
public struct SizeInspection: CommandTask {
    let cursor: Int64?
    let database: Int
    let user: [UInt8]

    public init(_ request: NodeRequest, database: Int, user: [UInt8]) {
        cursor = request.integer(1)
        self.database = database
        self.user = user
    }

    public func discardStep() -> Bool { true }

    public func next(after replies: [ParsedReply], _ context: borrowing NodeContext) -> TaskStep {
        guard let cursor, cursor >= 0 else { return .error("ERR invalid cursor") }
        guard let parts = replies.first?.elements else {
            let slot = min(ScanCursor(raw: UInt64(cursor)).slot, HashSlot.count - 1)
            return .ask([
                GroupCall(
                    group: context.cluster.group(of: HashSlot(UInt16(slot))), database: database,
                    arguments: Feed.request(.largest, "\(cursor)"))
            ])
        }
        let user = context.access.users[user]
        let keys = parts.dropFirst(2).map(\.elements).filter { row in
            row[0].bytes.map { key in user?.mayRead(key.span) == true } ?? false
        }
        return .reply { writer in
            writer.array(2 + keys.count)
            writer.bulk(decimal: parts.first?.number ?? 0)
            writer.integer(parts.dropFirst().first?.number ?? 0)
            for row in keys {
                writer.array(3)
                for text in row.compactMap(\.bytes) { writer.bulk(text.span) }
                writer.integer(row[2].number ?? 0)
            }
        }
    }
}
