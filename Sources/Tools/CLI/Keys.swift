import Administration
import ArgumentParser
import Glibc
import JSONCoding
import RESP
internal import ToolSupport

/// `skein get KEY`
struct Get: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints the value of a key of any type.",
        discussion: """
            A string or JSON document is written to a pipe or file byte for byte, without a \
            trailing newline. Collections are printed with one element per line. Exits with 3 if \
            the key does not exist.
            """)

    @OptionGroup var database: Database

    @Argument(help: "The key.") var key: String

    func run() throws {
        let connection = try database.connect()
        // A user may be allowed GET and not TYPE.
        let first = try connection.call(all: [words("GET", key)])[0]
        let isString = first.errorText?.hasPrefix("WRONGTYPE") != true
        let type = isString ? "string" : try connection.call(["TYPE", key]).string
        let rows: [[[UInt8]]]
        func read(_ command: String..., width: Int) throws -> [[[UInt8]]] {
            let parts = try connection.call(command).elements.compactMap(\.bytes)
            return stride(from: 0, to: parts.count, by: width).map {
                Array(parts[$0...].prefix(width))
            }
        }
        switch type {
        case "string": rows = try NodeReply(first).bytes.map { [[$0]] } ?? []
        case "list": rows = try read("LRANGE", key, "0", "-1", width: 1)
        case "set": rows = try read("SMEMBERS", key, width: 1)
        case "hash": rows = try read("HGETALL", key, width: 2)
        case "zset": rows = try read("ZRANGE", key, "0", "-1", "WITHSCORES", width: 2)
        case "stream":
            rows = try connection.call(["XRANGE", key, "-", "+"]).elements.map(\.elements).map {
                $0.compactMap(\.bytes) + $0.flatMap(\.elements).compactMap(\.bytes)
            }
        case "ReJSON-RL": rows = try connection.call(["JSON.GET", key]).bytes.map { [[$0]] } ?? []
        case "MBbloom--":
            throw Output.failure("\(key) is a Bloom filter, whose items cannot be listed", code: 1)
        default: rows = []
        }
        guard !rows.isEmpty || type == "stream" else {
            throw Output.failure("there is no key \(key)", code: 3)
        }
        if isString || type == "ReJSON-RL", !Output.isJSON, isatty(STDOUT_FILENO) == 0 {
            try StandardStreams.write(rows[0][0])
            return
        }
        Output.result(document(type, rows)) {
            rows.map { $0.map(printable).joined(separator: "\t") }
        }
    }

    /// `value` is a string, an array of strings, or an array of arrays: field and value, member and score, or an entry's
    /// id, fields and values.
    private func document(_ type: String, _ rows: [[[UInt8]]]) -> JSON {
        let isText = rows.joined().allSatisfy { String(validating: $0, as: UTF8.self) != nil }
        let texts = rows.map {
            $0.map { isText ? String(decoding: $0, as: UTF8.self) : JSON.base64($0) }
        }
        let value: JSON =
            switch type {
            case "string", "ReJSON-RL": .string(texts[0][0])
            case "list", "set": JSON(texts.map { $0[0] })
            default: .array(texts.map { JSON($0) })
            }
        return .object(
            [("type", .string(type)), ("value", value)] + (isText ? [] : [("encoding", "base64")]))
    }
}

/// Standard input and output as bytes.
private enum StandardStreams {
    static func write(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count)
            }
            guard count > 0 else {
                throw ConnectionError("cannot write: \(String(cString: strerror(errno)))")
            }
            rest = rest.dropFirst(count)
        }
    }

    static func read() throws -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = Glibc.read(STDIN_FILENO, &chunk, 1 << 16)
            guard count >= 0 else {
                throw ConnectionError("cannot read: \(String(cString: strerror(errno)))")
            }
            guard count > 0 else { return bytes }
            bytes += chunk[..<count]
            guard bytes.count <= 512 << 20 else {
                throw ConnectionError("a value has at most 512 MB")
            }
        }
    }
}

/// `skein set KEY VALUE`
struct Put: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Stores a string.",
        discussion:
            "Exits with 3 if --if-absent or --if-present prevents it. Put -- before a value that begins with a dash."
    )

    enum Condition: EnumerableFlag {
        case ifAbsent, ifPresent

        static func help(for value: Condition) -> ArgumentHelp? {
            value == .ifAbsent ? "Only if the key does not exist." : "Only if it exists."
        }
    }

    @OptionGroup var database: Database

    @Option(help: "Seconds after which the key expires.")
    var ttl: Double?

    @Flag var condition: Condition?

    @Argument(help: "The key.") var key: String

    @Argument(help: "Read from standard input if it is not given.")
    var value: String?

    func validate() throws {
        guard (0.001..<1e10).contains(ttl ?? 1) else {
            throw ValidationError("--ttl must be at least 0.001 and below 1e10.")
        }
        guard value != nil || isatty(STDIN_FILENO) == 0 else {
            throw ValidationError("Give a value, or pipe one in.")
        }
    }

    func run() throws {
        var command =
            words("SET", key) + [try value.map { Array($0.utf8) } ?? StandardStreams.read()]
        if let ttl { command += words("PX", "\(Int(ttl * 1000))") }
        if let condition { command += words(condition == .ifAbsent ? "NX" : "XX") }
        let isStored = try database.connect().call(command).string == "OK"
        Output.result(["stored": .bool(isStored)]) {
            [
                isStored
                    ? "OK"
                    : "not stored: the key \(condition == .ifAbsent ? "exists" : "does not exist")"
            ]
        }
        if !isStored { throw ExitCode(3) }
    }
}

/// `skein del KEY...`
struct Delete: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "del",
        abstract: "Deletes keys of any type, and prints how many were deleted.")

    @OptionGroup var database: Database

    @Argument(help: "The keys.") var keys: [String]

    func run() throws {
        let count = try database.connect().call(["DEL"] + keys).integer
        Output.result(["deleted": .integer(count)]) { ["\(count)"] }
    }
}

/// `skein list [PREFIX]`
struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Lists the keys that begin with a prefix.",
        discussion:
            "Keys are sorted, unless the nodes have 'ordered-index no'. JSON output has one object per line."
    )

    @OptionGroup var database: Database

    @Option(help: "Stop after this many keys.")
    var limit: Int?

    @Argument(help: "The key prefix. Default: all keys.") var prefix = ""

    func validate() throws {
        guard limit ?? 1 > 0 else { throw ValidationError("--limit must be 1 or more.") }
    }

    func run() throws {
        let connection = try database.connect()
        var left = limit ?? .max
        func show(_ keys: [NodeReply]) {
            for key in keys.prefix(left).compactMap(\.bytes) {
                print(
                    Output.isJSON
                        ? JSON.object(JSON.fields(ofBytes: ["key": key])).text : printable(key))
            }
            left -= min(left, keys.count)
        }
        // Text has no byte 255, so this is the first name behind all that begin with the prefix.
        var (start, end) = (Array(prefix.utf8), Array(prefix.utf8))
        if !end.isEmpty { end[end.count - 1] += 1 }
        while left > 0 {
            let reply = try connection.call(all: [
                words("SKEIN.RANGE") + [start, end] + words("LIMIT", "1000")
            ])[0]
            if reply.errorText?.hasPrefix("NOINDEX") == true, start.count == prefix.utf8.count {
                break
            }
            let keys = try NodeReply(reply).elements
            show(keys)
            guard keys.count == 1000, let last = keys.last?.bytes else { return }
            start = last + [0]
        }
        // By scalars: a `Character` would hide a star that a combining mark follows.
        let special = "*?[]\\".unicodeScalars
        let pattern =
            prefix.unicodeScalars.map { special.contains($0) ? "\\\($0)" : "\($0)" }.joined() + "*"
        var cursor = "0"
        while left > 0 {
            let page = try connection.call(["SCAN", cursor, "MATCH", pattern, "COUNT", "1000"])
                .elements
            show(page.last?.elements ?? [])
            cursor = page.first?.string ?? "0"
            if cursor == "0" { return }
        }
    }
}

/// `skein watch [PREFIX]`
struct Watch: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Prints the changes of the keys that begin with a prefix, until it is interrupted.",
        discussion: """
            Each acknowledged change is printed once, and the changes to a key are printed in \
            order, even across failovers. A 'gap' line means that changes were lost. Give several \
            addresses to survive the loss of a node. JSON output has one object per line, with the \
            cursor to resume from.
            """)

    @OptionGroup var database: Database

    @Option(help: "Resume after the change with this cursor.")
    var after: String?

    @Option(help: "Stop after this many changes.")
    var limit: Int?

    @Argument(help: "The key prefix. Default: all keys.") var prefix = ""

    func validate() throws {
        guard limit ?? 1 > 0 else { throw ValidationError("--limit must be 1 or more.") }
    }

    func run() throws {
        var cursor = after
        var left = limit ?? .max
        var attempt = 0
        var connection: NodeConnection? = try database.connect()
        var told = ""
        while left > 0 {
            let reply: ParsedReply
            do {
                let node = try connection ?? database.connect(first: attempt)
                connection = node
                let options = cursor.map {
                    words("AFTER", $0, "COUNT", "\(min(left, 1000))", "BLOCK", "5000")
                }
                reply = try node.call(all: [words("SKEIN.CHANGES", prefix) + (options ?? [])])[0]
            } catch let error as ConnectionError where !error.isAboutPassword {
                reply = .error("TRYAGAIN \(error)")
            }
            if let error = reply.errorText.map(AdminError.init(reply:)) {
                guard error.kind == .unavailable else { throw error }
                if told != error.description { complain("waiting: \(error)") }
                told = error.description
                connection = nil
                attempt += 1
                usleep(200_000)
                continue
            }
            let page = try NodeReply(reply).elements
            if cursor == nil { complain("watching") }
            cursor = page.first?.string
            told = ""
            for change in (page.last?.elements ?? []).map(\.elements) where change.count == 7 {
                show(change)
                left -= 1
            }
        }
    }

    private func show(_ change: [NodeReply]) {
        let event = change[0].string
        let slots = "\(change[5].integer)-\(change[6].integer)"
        let subject =
            change[1].bytes == nil
            ? [("slots", JSON.string(slots))]
            : JSON.fields(ofBytes: ["key": change[1].bytes, "value": change[2].bytes])
        Output.result(
            .object(
                [("event", .string(event))] + subject + [
                    ("revision", .integer(change[3].integer)),
                    ("cursor", .string(change[4].string)),
                ])
        ) {
            guard change[1].bytes != nil else { return ["\(Style.yellow(event))\tslots \(slots)"] }
            return [
                ([Style.cyan(event)] + change[1...2].compactMap(\.bytes).map(printable)).joined(
                    separator: "\t")
            ]
        }
    }
}
