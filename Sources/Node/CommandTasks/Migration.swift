internal import Bytes
internal import Cluster
internal import Commands
public import NodeCore
internal import RDB
public import RESP
internal import Raft
internal import Slots

/// `MIGRATE host port key|"" db timeout [COPY] [REPLACE] [AUTH password | AUTH2 user password] [KEYS key ...]`
///
/// Redis blocks all clients while it sends the keys. Here they continue, so a key is deleted only if it still has the value that
/// was sent. Otherwise it is sent again, or deleted at the target if it is gone.
public struct Migration: CommandTask {
    private struct Key {
        let name: [UInt8]
        var attempts = 0
        /// Of the value that was sent; nil if that was its deletion.
        var checksum: Int64?
    }

    private enum Phase { case starting, reading, sending, deleting }

    private static let attemptsMax = 5

    private let database: Int
    private let host: String
    private var port: UInt16 = 0
    private var timeout = Interval.seconds(1)
    /// AUTH, if any, and SELECT.
    private var preamble: [[[UInt8]]] = []
    private var (copies, replaces) = (false, false)
    private var dialect = DumpDialect.newestRedis
    private var waiting: [Key] = []
    /// The keys of this round, all of one group.
    private var batch: [Key] = []
    private var phase = Phase.starting
    private var hasFoundKey = false
    private var error: String?

    public init(_ request: NodeRequest, database: Int) {
        self.database = database
        host = request.text(1)
        error = parse(request)
        if error != nil { waiting = [] }
    }

    private mutating func parse(_ request: NodeRequest) -> String? {
        var names = request.arguments[3...3]
        var at = 6
        while at < request.count {
            let word = request.word(at)
            let left = request.count - at - 1
            switch word {
            case "copy": copies = true
            case "replace": replaces = true
            case "auth" where left >= 1, "auth2" where left >= 2:
                let count = word == "auth" ? 1 : 2
                preamble = [[Array("AUTH".utf8)] + request.arguments[at + 1...at + count]]
                at += count
            case "keys":
                guard request.arguments[3].isEmpty else {
                    return
                        "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
                }
                names = request.arguments[(at + 1)...]
                at = request.count
            default: return "ERR syntax error"
            }
            at += 1
        }
        guard let milliseconds = request.integer(5), request.integer(4) != nil else {
            return "\(ErrorText.notAnInteger)"
        }
        if milliseconds > 0 { timeout = .milliseconds(min(milliseconds, 3_600_000)) }
        port = request.integer(2).flatMap(UInt16.init(exactly:)) ?? 0
        preamble.append([Array("SELECT".utf8), request.arguments[4]])
        guard names.allSatisfy({ $0.count <= Feed.keyBytesMax }) else {
            return "ERR The key is too long to be migrated"
        }
        var seen = Set<[UInt8]>()
        waiting = names.filter { seen.insert($0).inserted }.map { Key(name: $0) }
        return nil
    }

    public mutating func next(after replies: [ParsedReply], _ context: borrowing NodeContext)
        -> TaskStep
    {
        switch phase {
        case .starting: break
        case .reading: if let step = send(replies[0].elements, context) { return step }
        case .sending: if let step = delete(after: replies[0].bytes ?? [], context) { return step }
        case .deleting:
            for (var key, reply) in zip(batch, replies) where reply.number != 1 {
                key.attempts += 1
                if key.attempts < Self.attemptsMax {
                    waiting.append(key)
                } else {
                    error =
                        error
                        ?? "TRYAGAIN A key keeps changing, so it stays here; the target has an older copy"
                }
            }
        }
        return read(context)
    }

    private func group(of key: Key, _ context: borrowing NodeContext) -> GroupID {
        context.cluster.group(of: HashSlot.of(key: key.name.span))
    }

    private mutating func read(_ context: borrowing NodeContext) -> TaskStep {
        guard let first = waiting.first else {
            if let error { return .error(error) }
            return .reply { [hasFoundKey] in if hasFoundKey { $0.ok() } else { $0.simple("NOKEY") }
            }
        }
        let owner = group(of: first, context)
        var rest = [Key]()
        var bytes = 0
        batch = []
        for key in waiting {
            if batch.isEmpty
                || bytes + key.name.count < Feed.keyBytesMax && group(of: key, context) == owner
            {
                batch.append(key)
                bytes += key.name.count + 8
            } else {
                rest.append(key)
            }
        }
        waiting = rest
        phase = .reading
        return .ask([
            GroupCall(
                group: owner, database: database,
                arguments: Feed.request(.values, dialect.rawValue, keys: batch.map(\.name)))
        ])
    }

    /// What a migration tells its target with CLIENT CAPA. A node of the same cluster hangs up on it, because the key would be
    /// replaced by itself and then deleted. Other servers ignore it, or reply with an error that is ignored.
    public static func capability(of context: borrowing NodeContext) -> String {
        "migrate-from-\(context.cluster.map?.clusterID.high ?? 0)"
    }

    /// Nil if none of the keys exists.
    private mutating func send(_ values: [ParsedReply], _ context: borrowing NodeContext)
        -> TaskStep?
    {
        waiting += batch.dropFirst(values.count)
        let greeting = ["CLIENT", "CAPA", Self.capability(of: context)].map { Array($0.utf8) }
        var commands = preamble + [greeting]
        var found = [Key]()
        for (var key, value) in zip(batch, values.map(\.elements)) {
            guard value.count == 3 else {
                guard key.attempts > 0 else { continue }
                commands.append([Array("DEL".utf8), key.name])
                found.append(Key(name: key.name, attempts: key.attempts))
                continue
            }
            let expiry = value[0].number ?? 0
            let life = expiry == 0 ? 0 : max(1, expiry - context.now.wall)
            let option = replaces || key.attempts > 0 ? [Array("REPLACE".utf8)] : []
            commands.append(
                [Array("RESTORE".utf8), key.name, Array("\(life)".utf8), value[1].bytes ?? []]
                    + option)
            key.checksum = value[2].number ?? 0
            found.append(key)
        }
        guard !found.isEmpty else { return nil }
        batch = found
        phase = .sending
        hasFoundKey = true
        var writer = ReplyWriter()
        for command in commands {
            writer.array(command.count)
            for word in command { writer.bulk(word.span) }
        }
        return .host(
            .exchange(
                host: host, port: port, commands: writer.bytes.copyBytes(), replies: commands.count,
                timeout: timeout))
    }

    /// Nil if no key is to be deleted.
    private mutating func delete(after replies: [UInt8], _ context: borrowing NodeContext)
        -> TaskStep?
    {
        let lines = replies.split(separator: 0x0A, omittingEmptySubsequences: false).map {
            String(decoding: $0.dropLast(), as: UTF8.self)
        }
        func refusal(_ line: String) -> String {
            "ERR Target instance replied with error: \(line.dropFirst())"
        }
        if let line = lines.prefix(preamble.count).first(where: { $0 != "+OK" }) {
            return .error(refusal(line))
        }
        // Valkey has another format for fields that expire, and Redis 7.0 knows neither server's newer streams.
        let fallback: DumpDialect? = [.newestRedis: .valkey, .valkey: .redis][dialect]
        var moved: [Key] = []
        for (key, line) in zip(batch, lines.dropFirst(preamble.count + 1)) {
            if line == "+OK" || line.hasPrefix(":") {
                if key.checksum != nil { moved.append(key) }
            } else if let fallback, line.hasPrefix("-ERR DUMP payload version") {
                dialect = fallback
                waiting.append(key)
            } else {
                error = error ?? refusal(line)
            }
        }
        guard !copies, !moved.isEmpty else { return nil }
        batch = moved
        phase = .deleting
        var calls: [GroupCall] = []
        for key in moved {
            let arguments = [
                Array("SKEIN.DELIFSAME".utf8), key.name, Array("\(key.checksum ?? 0)".utf8),
            ]
            calls.append(
                GroupCall(
                    group: group(of: key, context), database: database, arguments: arguments,
                    isWrite: true))
        }
        return .ask(calls)
    }
}
