import Administration
import ArgumentParser
import Bytes
import Commands
import Glibc
import JSONCoding
internal import Migration
internal import RDB
import Replay
import Replication
internal import Slots
import Store
internal import ToolSupport

/// `skein restore --keys PATTERN --into HOST`: chooses keys of a replayed cluster for a `KeyWriter`.
final class KeyRestoration {
    struct Options: ParsableArguments {
        @Option(help: "The keys to restore, as a glob pattern like those of KEYS.")
        var keys: String?

        @Option(help: "A member of the cluster to restore them into: HOST or HOST:PORT.")
        var into: String?

        @Option(help: "Only the keys of this database, instead of all.")
        var db: Int?

        @Option(
            help: "Only the keys of these hash slots, as in 0-4095,8192-9000.",
            transform: Self.ranges)
        var slots: [ClosedRange<UInt16>]?

        @Flag(help: "Overwrite keys that exist; by default they are kept.")
        var replace = false

        @Flag(
            help: "Also restore keys that have since expired. They are restored without an expiry.")
        var withExpired = false

        @Flag(help: "Write nothing, and list the keys that would be written.")
        var dryRun = false

        @OptionGroup var login: Login

        func validate() throws {
            guard (keys == nil) == (into == nil) else {
                throw ValidationError("--keys and --into must be used together.")
            }
            guard keys != nil || !(replace || withExpired || dryRun || db != nil || slots != nil)
            else {
                throw ValidationError(
                    "--db, --slots, --replace, --with-expired and --dry-run need --keys.")
            }
            guard (0..<Keyspace.databaseCount).contains(db ?? 0) else {
                throw ValidationError("--db must be from 0 to \(Keyspace.databaseCount - 1).")
            }
            guard into == nil || (try? member) != nil else {
                throw ValidationError("--into takes HOST or HOST:PORT.")
            }
        }

        private static func ranges(_ text: String) throws -> [ClosedRange<UInt16>] {
            try text.split(separator: ",", omittingEmptySubsequences: false).map { range in
                let ends = range.split(
                    separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
                guard let first = UInt16(ends[0]), let last = UInt16(ends[ends.count - 1]),
                    first <= last, last < HashSlot.count
                else {
                    throw ValidationError(
                        "expected ranges FIRST-LAST of slots from 0 to \(HashSlot.count - 1)")
                }
                return first...last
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
        keyCount = replay.keyGroups.reduce(0) { $0 + $1.keyCount }
        for database in 0..<Keyspace.databaseCount where database == options.db ?? database {
            for group in replay.keyGroups {
                try group.withContext { try restore(database, of: $0) }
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

    private func restore(_ database: Int, of context: borrowing CommandContext) throws {
        var failure: (any Error)?
        context.keyspace.visitKeys(database) { handle in
            do {
                if try matches(context.keyspace.key(of: handle)),
                    Self.isAlive(handle, in: context.keyspace)
                {
                    try add(handle, in: database, of: context)
                }
            } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
    }

    /// Restoring a hash whose fields have all expired would only delete the key that it replaces.
    private static func isAlive(_ handle: KeyHandle, in keyspace: borrowing Keyspace) -> Bool {
        guard !keyspace.isDead(handle) else { return false }
        return !keyspace.hasFieldExpiries(handle)
            || keyspace.contentDigest(handle, at: now(CLOCK_REALTIME)) != nil
    }

    private func matches(_ name: Span<UInt8>) throws -> Bool {
        visitedCount += 1
        if visitedCount % 256 == 0, !options.dryRun {
            progress.show(visitedCount, of: keyCount, "writing, \(plural(matchedCount, "key"))")
        }
        let slot = HashSlot.of(key: name).raw
        guard options.slots?.contains(where: { $0 ~= slot }) ?? true else { return false }
        let isMatch = pattern?.matches(name) ?? true
        guard pattern?.isGivenUp != true else {
            throw ConnectionError("the pattern takes too much work to match; use fewer '*'")
        }
        return isMatch
    }

    private func add(_ handle: KeyHandle, in database: Int, of context: borrowing CommandContext)
        throws
    {
        var key = DumpedKey(handle, in: context.keyspace)
        guard database > 0 || key.name != ImportState.key else { return }
        matchedCount += 1
        if let expiry = key.expiry, expiry <= now(CLOCK_REALTIME) {
            guard options.withExpired else { return expiredCount += 1 }
            key.expiry = nil
        }
        try writer.add(key, in: database, of: context)
    }

    /// - Parameter time: of the cut, in milliseconds since 1970.
    func report(time: Int64) {
        let verb = options.dryRun ? "would be restored" : "restored"
        say("\(plural(matchedCount, "key matches", "keys match")), \(writer.restoredCount) \(verb)")
        if writer.keptCount > 0 {
            say("kept \(plural(writer.keptCount, "existing key")); use --replace to overwrite")
        }
        if expiredCount > 0 {
            say("skipped \(plural(expiredCount, "expired key")); use --with-expired to restore")
        }
        Output.result([
            "time": .integer(Int(time)), "matched": .integer(matchedCount),
            "restored": .integer(writer.restoredCount), "existing": .integer(writer.keptCount),
            "expired": .integer(expiredCount), "dry_run": .bool(options.dryRun),
        ])
    }
}
