internal import Commands
internal import Migration
internal import RDB
import RESP
internal import Slots
internal import Store
internal import ToolSupport

/// Writes keys to a cluster that serves other clients meanwhile.
///
/// Unlike with `Loader`, each key appears whole, by one command that also checks whether it exists. So a key that a client
/// has just written is overwritten only with `replaces`. After a lost connection a batch is sent again, and its keys may
/// then count as kept.
final class KeyWriter {
    private static let batchBytes = 192 << 10

    private let target: ImportTarget
    private let replaces: Bool
    private let isDryRun: Bool
    private var database = 0
    private var batch: [DumpedKey] = []
    private var bytes = 0
    private(set) var restoredCount = 0
    /// Keys that existed, and were left alone.
    private(set) var keptCount = 0

    /// - Parameter isDryRun: only prints and counts the keys.
    init(into target: ImportTarget, replaces: Bool, isDryRun: Bool) {
        self.target = target
        self.replaces = replaces
        self.isDryRun = isDryRun
    }

    /// - Parameter context: has the key.
    func add(_ key: DumpedKey, in database: Int, of context: borrowing CommandContext) throws {
        if database != self.database || bytes >= Self.batchBytes { try flush() }
        self.database = database
        guard isDryRun || (1...Loader.wholeBytesMax).contains(key.payload.count) else {
            return count(isRestored: try writeLarge(key, of: context))
        }
        batch.append(key)
        bytes += key.name.count + key.payload.count + 128
    }

    /// Returns when all keys so far are durable.
    func flush() throws {
        guard !batch.isEmpty else { return }
        if isDryRun { try preview() } else { try write() }
        (batch, bytes) = ([], 0)
    }

    private func count(isRestored: Bool) {
        if isRestored { restoredCount += 1 } else { keptCount += 1 }
    }

    private func exist(_ keys: [DumpedKey]) throws -> [Bool] {
        try target.perform(keys.map { words("EXISTS") + [$0.name] }, in: database).map {
            $0.number == 1
        }
    }

    private func preview() throws {
        for (key, exists) in zip(batch, try exist(batch)) {
            count(isRestored: replaces || !exists)
            guard replaces || !exists else { continue }
            say("\(exists ? "replace" : "create") db\(database) \(printable(key.name))")
        }
    }

    private func write() throws {
        let options = replaces ? words("ABSTTL", "REPLACE") : words("ABSTTL")
        let commands = batch.map { key -> Words in
            [Array("RESTORE".utf8), key.name, Array("\(key.expiry ?? 0)".utf8), key.payload]
                + options
        }
        for reply in try perform(commands, tolerating: "BUSYKEY") {
            count(isRestored: reply.errorText == nil)
        }
    }

    /// Like `ImportTarget.perform`, but returns the errors with this prefix.
    private func perform(_ commands: [Words], tolerating prefix: String) throws -> [ParsedReply] {
        try target.retrying { node in
            // Not in the pipeline: if it is refused, the writes would go to another database.
            try node.call(["SELECT", "\(database)"])
            let replies = try node.call(all: commands)
            for (reply, command) in zip(replies, commands)
            where reply.errorText?.hasPrefix(prefix) != true {
                try ImportTarget.check(reply, of: command)
            }
            return replies
        }
    }

    /// Builds the value in pieces under a temporary name, and renames it. False if the key exists and is kept.
    private func writeLarge(_ key: DumpedKey, of context: borrowing CommandContext) throws -> Bool {
        guard try !exist([key])[0] || replaces else { return false }
        let (name, partial) = (
            Self.temporaryName(beside: key.name), Self.temporaryName(beside: key.name)
        )
        let source = key.name
        let digest = context.keyspace.locate(source.span, in: database).flatMap {
            context.keyspace.contentDigest($0, at: Self.digestTime)
        }
        let changed = ImportTarget.Refusal(
            description:
                "the key \(quoted(key: key.name)) expired, or was evicted or changed, while it was being restored"
        )
        defer { _ = try? target.perform([words("UNLINK") + [name, partial]], in: database) }
        try target.retrying { node in
            try node.call(["SELECT", "\(database)"])
            let pipeline = TransferPipeline(
                to: node, KeyTransfer(sendsImages: false, keepsExpiries: key.expiry != nil))
            var position: KeyTransfer.Position?
            do {
                while !pipeline.commands.add(
                    key.name, in: database, of: context, temporary: partial, as: name,
                    position: &position)
                {
                    try pipeline.sendIfFull()
                }
                try pipeline.finish()
            } catch {
                target.abandonConnection()
                throw error
            }
        }
        // A value that was evicted while it was half built would have only the later pieces.
        guard try self.digest(of: name) == digest else { throw changed }
        let rename = words(replaces ? "RENAME" : "RENAMENX") + [name, key.name]
        let reply = try perform([rename], tolerating: "ERR no such key")[0]
        // The temporary key is also gone if only the reply to an earlier attempt was lost.
        guard try reply.errorText == nil || self.digest(of: key.name) == digest else {
            throw changed
        }
        return reply.number != 0
    }

    /// Fields that expire are left out on both sides.
    private static let digestTime = Int64(1) << 60

    private func digest(of name: [UInt8]) throws -> UInt64? {
        let command = words("SKEIN.DIGEST") + [name] + words("\(Self.digestTime)")
        return try target.perform([command], in: database)[0].number.map { UInt64(bitPattern: $0) }
    }

    /// A random name in the same slot, so that the rename stays within one group. Takes 16,384 attempts on average.
    private static func temporaryName(beside key: [UInt8]) -> [UInt8] {
        let slot = HashSlot.of(key: key.span)
        var number = UInt64.random(in: 0...UInt64.max)
        while true {
            let name = Array("skein:restore:\(String(number, radix: 36))".utf8)
            if HashSlot.of(key: name.span) == slot { return name }
            number &+= 1
        }
    }
}
