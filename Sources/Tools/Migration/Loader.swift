import Administration
import Glibc
public import RDB
import RESP
internal import ToolSupport

/// Writes the keys of RDB files to the cluster, with commands that may be repeated after a failure.
///
/// Strings without an expiry go in one MSET per group, which costs a fraction of as many SETs. Other values go as RESTORE, and
/// large ones in pieces, so that no replica stalls on them.
public final class Loader {
    private struct Batch {
        let database: Int
        var commands: [Words] = []
        var bytes = 0
    }

    /// One batch is sent while the previous one commits.
    private static let batchBytes = 192 << 10
    private static let batchesInFlight = 2
    /// Below the size from which a command travels alone, in fragments.
    private static let commandBytes = 12 << 10
    /// Larger values go in pieces.
    public static let wholeBytesMax = 4 << 20

    private let target: ImportTarget
    private let libraries: Libraries
    private let dropsExpired: Bool
    private var map: ImportTarget.GroupMap?
    /// The MSET that is being filled, for each group.
    private var strings: [(command: Words, bytes: Int)] = []
    private var batch = Batch(database: 0)
    private var inFlight: [Batch] = []
    /// The connection on which these were sent.
    private weak var sentOn: NodeConnection?
    private var progress = ProgressLine()
    private(set) var expiredCount = 0

    /// - Parameter dropsExpired: false for a live source, which may yet extend a key's life.
    init(into target: ImportTarget, _ libraries: Libraries, dropsExpired: Bool) {
        self.target = target
        self.libraries = libraries
        self.dropsExpired = dropsExpired
    }

    /// The file must have passed a `Survey`.
    func load(_ file: MappedFile) throws {
        let map = try map ?? target.groupMap()
        self.map = map
        if strings.isEmpty { strings = Array(repeating: ([], 0), count: map.count) }
        let time = dropsExpired ? now(CLOCK_REALTIME) : .min
        defer { progress.end() }
        try file.withBytes { bytes in
            var reader = try RDBReader(bytes)
            var count = 0
            while let record = try reader.next(in: bytes) {
                count += 1
                if count % 256 == 0 {
                    progress.show(
                        reader.offset, of: bytes.count, "loading, \(plural(count, "key"))")
                }
                if case .library(let code) = record {
                    try transmit(nil, leaving: 0)
                    try libraries.load(code)
                }
                guard case .key(let key) = record, key.database > 0 || key.name != ImportState.key
                else { continue }
                guard key.expiry ?? .max > time else {
                    expiredCount += 1
                    continue
                }
                if key.database != batch.database { try finishBatch(next: key.database) }
                try add(key, map) { reader.payload(of: key, in: bytes) }
            }
        }
    }

    /// Returns when all keys are durable, and no repeated write can follow.
    func finish() throws {
        try finishBatch(next: 0)
        try transmit(nil, leaving: 0)
    }

    private func add(_ key: RDBReader.Key, _ map: ImportTarget.GroupMap, payload: () -> [UInt8])
        throws
    {
        let expiry = key.expiry.map { "\(max(1, $0))" }
        if key.value.logicalBytes > Self.wholeBytesMax {
            try transmit(nil, leaving: 0)
            // The next batch selects its database again.
            return try Self.build(
                key.value, at: KeyName(database: key.database, name: key.name), expiry: key.expiry,
                in: target)
        }
        guard let text = key.value.string else {
            return try add(
                words("RESTORE") + [key.name] + words(expiry ?? "0") + [payload()]
                    + words("REPLACE", "ABSTTL"))
        }
        if let expiry { return try add(words("SET") + [key.name, text] + words("PXAT", expiry)) }
        let group = map.group(of: key.name)
        let size = key.name.count + text.count + 8
        if strings[group].bytes + size > Self.commandBytes { try flushStrings(of: group) }
        if strings[group].command.isEmpty { strings[group].command = words("MSET") }
        strings[group].command.append(key.name)
        strings[group].command.append(text)
        strings[group].bytes += size
    }

    private func flushStrings(of group: Int) throws {
        let command = exchange(&strings[group], with: ([], 0)).command
        if !command.isEmpty { try add(command) }
    }

    private func add(_ command: Words) throws {
        batch.commands.append(command)
        batch.bytes += command.reduce(64) { $0 + $1.count + 8 }
        if batch.bytes >= Self.batchBytes {
            try transmit(
                exchange(&batch, with: Batch(database: batch.database)),
                leaving: Self.batchesInFlight - 1)
        }
    }

    private func finishBatch(next database: Int) throws {
        for group in strings.indices { try flushStrings(of: group) }
        try transmit(
            exchange(&batch, with: Batch(database: database)), leaving: Self.batchesInFlight - 1)
    }

    /// Sends a batch, and waits for the replies of all but the last `count`.
    private func transmit(_ next: Batch?, leaving count: Int) throws {
        var sent = inFlight.count
        if var next, !next.commands.isEmpty {
            // SELECT waits for all earlier replies, so it is sent only when it is needed.
            if inFlight.last?.database != next.database {
                next.commands.insert(words("SELECT", "\(next.database)"), at: 0)
            }
            inFlight.append(next)
        }
        try target.retrying { node in
            if sentOn !== node, let first = inFlight.first {
                try node.call(["SELECT", "\(first.database)"])
                sent = 0
            }
            sentOn = node
            for batch in inFlight[sent...] { try node.send(batch.commands) }
            while inFlight.count > count {
                for command in inFlight[0].commands {
                    try ImportTarget.check(try node.reply(), of: command)
                }
                inFlight.removeFirst()
            }
        }
    }

    /// Replaces a key's value, in pieces. They cannot be repeated, so after a failure it begins again.
    ///
    /// - Parameter expiry: in milliseconds since 1970.
    public static func build(
        _ value: DumpedValue, at key: KeyName, expiry: Int64?, in target: ImportTarget
    ) throws {
        var progress = ProgressLine()
        defer { progress.end() }
        try target.retrying { node in
            var batch = [words("SELECT", "\(key.database)"), words("DEL") + [key.name]]
            var (bytes, sent) = (0, 0)
            func transmit() throws {
                for (reply, command) in zip(try node.call(all: batch), batch) {
                    try ImportTarget.check(reply, of: command)
                }
                sent += bytes
                batch = []
                bytes = 0
                progress.show("loading a large key, \(FileSize(sent))")
            }
            try value.build(key.name, inPiecesOf: commandBytes) { command in
                batch.append(command)
                bytes += command.reduce(64) { $0 + $1.count + 8 }
                if bytes >= batchBytes { try transmit() }
            }
            if let expiry {
                batch.append(words("PEXPIREAT") + [key.name] + words("\(max(1, expiry))"))
            }
            try transmit()
        }
        try checkWhole(value, at: key, in: target)
    }

    /// Throws if the key was evicted while it was half built, so that it has only the later pieces, or if a
    /// connection that was given up has added some.
    private static func checkWhole(_ value: DumpedValue, at key: KeyName, in target: ImportTarget)
        throws
    {
        guard try !target.isFenced || target.mayEvict() else { return }
        // Fields that are about to expire are left out on both sides.
        let time = now(CLOCK_REALTIME) + 60_000
        let command = words("SKEIN.DIGEST") + [key.name] + words("\(time)")
        guard let found = try target.perform([command], in: key.database)[0].number,
            UInt64(bitPattern: found) != value.digest(at: time)
        else { return }
        throw ImportTarget.Refusal(
            description:
                "the key \(quoted(key: key.name)) was evicted or changed while it was being loaded, and is incomplete. "
                + "Give the nodes more memory, and run the import again")
    }
}
