import ArgumentParser
import Bytes
import Commands
import Glibc
import JSONCoding
internal import Migration
internal import RDB
import Replay
import Replication
import Store
internal import ToolSupport

/// `skein restore --keys PATTERN --into HOST`: chooses keys of a replayed cluster for a `KeyWriter`.
final class KeyRestoration {
    struct Options: ParsableArguments {
        @Option(help: "The keys to bring back, as a pattern of KEYS.")
        var keys: String?

        @Option(help: "A member of the cluster that gets them: HOST or HOST:PORT.")
        var into: String?

        @Option(help: "Only the keys of this database, instead of all.")
        var db: Int?

        @Flag(help: "Overwrite keys that exist; by default they are kept.")
        var replace = false

        @Flag(help: "Also bring back keys that have expired since, without an expiry.")
        var withExpired = false

        @Flag(help: "Write nothing, and list the keys that would be written.")
        var dryRun = false

        @OptionGroup var login: Login

        func validate() throws {
            guard (keys == nil) == (into == nil) else {
                throw ValidationError("--keys and --into go together.")
            }
            guard keys != nil || !(replace || withExpired || dryRun || db != nil) else {
                throw ValidationError("--db, --replace, --with-expired and --dry-run need --keys.")
            }
            guard (0..<Keyspace.databaseCount).contains(db ?? 0) else {
                throw ValidationError("--db must be from 0 to \(Keyspace.databaseCount - 1).")
            }
            guard into == nil || (try? member) != nil else {
                throw ValidationError("--into takes HOST or HOST:PORT.")
            }
        }

        fileprivate var member: Member {
            get throws {
                var member = try Member.parse(["--host", into ?? ""])
                member.login = login
                return member
            }
        }
    }

    private let options: Options
    private let target: ImportTarget
    private let writer: KeyWriter
    /// Nil matches all keys.
    private var pattern: Glob?
    private var progress = ProgressLine()
    private var keyCount = 0
    private var visitedCount = 0
    private var matchedCount = 0
    private var expiredCount = 0

    /// Connects at once, so that a wrong address or password does not cost a whole replay.
    init(_ options: Options) throws {
        self.options = options
        let bytes = Array((options.keys ?? "").utf8)
        pattern = Glob.matchesAll(bytes.span) ? nil : Glob(bytes.span)
        target = try ImportTarget(try options.member)
        writer = KeyWriter(
            into: target, replaces: options.replace,
            isDryRun: options.dryRun)
    }

    func restore(from replay: ClusterReplay) throws {
        defer { progress.end() }
        keyCount = replay.dataGroups.reduce(0) { $0 + $1.keyCount }
        for database in 0..<Keyspace.databaseCount where database == options.db ?? database {
            for group in replay.dataGroups {
                try group.withContext { try restore(database, of: $0.keyspace) }
            }
        }
        try writer.flush()
        progress.end()
        // A flush has dropped them, too. But they may also have been dropped on purpose.
        let present = Set((try? target.indexes())?.map(\.name) ?? [])
        for index in replay.indexCatalog.declarations where !present.contains(index.name) {
            let words = index.creation.map { String(decoding: $0, as: UTF8.self).debugDescription }
            say("note: a search index is not restored: \(words.joined(separator: " "))")
        }
    }

    private func restore(_ database: Int, of keyspace: borrowing Keyspace) throws {
        var failure: (any Error)?
        keyspace.visitKeys(database) { handle in
            do {
                if try matches(keyspace.key(of: handle)), !keyspace.isDead(handle) {
                    let key = DumpedKey(handle, in: keyspace)
                    let mayBeEmpty = keyspace.kind(of: handle) == .hash && keyspace.isMortal(handle)
                    if try !mayBeEmpty || Self.hasLiveFields(key) { try add(key, in: database) }
                }
            } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
    }

    /// Restoring a hash whose fields have all expired would only delete the key that it replaces.
    private static func hasLiveFields(_ key: DumpedKey) throws -> Bool {
        let payload = key.payload
        return try DumpedValue(payload: payload.span).digest(at: now(CLOCK_REALTIME)) != nil
    }

    private func matches(_ name: Span<UInt8>) throws -> Bool {
        visitedCount += 1
        if visitedCount % 256 == 0, !options.dryRun {
            progress.show(visitedCount, of: keyCount, "writing, \(matchedCount) keys")
        }
        let isMatch = pattern?.matches(name) ?? true
        guard pattern?.isGivenUp != true else {
            throw ConnectionError("the pattern takes too much work to match; use fewer '*'")
        }
        return isMatch
    }

    private func add(_ key: DumpedKey, in database: Int) throws {
        guard database > 0 || key.name != ImportState.key else { return }
        matchedCount += 1
        var key = key
        if let expiry = key.expiry, expiry <= now(CLOCK_REALTIME) {
            guard options.withExpired else { return expiredCount += 1 }
            key.expiry = nil
        }
        try writer.add(key, in: database)
    }

    /// - Parameter time: of the cut, in milliseconds since 1970.
    func report(time: Int64) {
        let verb = options.dryRun ? "would be restored" : "restored"
        say("\(matchedCount) keys match, \(writer.restoredCount) \(verb)")
        if writer.keptCount > 0 {
            say("\(writer.keptCount) exist and are kept; --replace overwrites them")
        }
        if expiredCount > 0 {
            say("\(expiredCount) have expired since; --with-expired brings them back")
        }
        Output.result([
            "time": .integer(Int(time)), "matched": .integer(matchedCount),
            "restored": .integer(writer.restoredCount), "existing": .integer(writer.keptCount),
            "expired": .integer(expiredCount), "dry_run": .bool(options.dryRun),
        ])
    }
}
