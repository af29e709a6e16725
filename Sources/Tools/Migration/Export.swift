import Administration
public import ArgumentParser
internal import Backups
internal import DataFiles
import Glibc
import JSONCoding
internal import RDB
import Recovery
internal import Search
internal import Store
internal import ToolSupport

/// `skein export dump.rdb`, `skein export redis://HOST --cut-over`
public struct Export: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract:
            "Writes all keys and functions to an RDB file, or hands over to a Redis or Valkey replica.",
        discussion: """
            To write a file, this command takes a backup into a temporary directory next to the \
            file, converts it, and removes the backup. With --from, it converts an existing backup \
            and needs no running cluster. The file is a point-in-time snapshot, and is not \
            encrypted.

            Redis 7.0, Valkey 7.2 and all later versions can load the file. Hashes with expiring \
            fields need Redis 7.4, or Valkey 9 and --format valkey. Streams with the state of \
            XADD IDMP or XNACK need Redis 8.8, unless --format gives up that state.

            With a URL and --cut-over, the server must already replicate from a node with \
            REPLICAOF. The command stops the cluster's writes, waits for the replica to catch up, \
            compares all keys, and promotes the replica only if they are equal. See \
            docs/using/migrating.md for details.

            Exits with 0 once the file is complete and on disk, or the replica is promoted. \
            Otherwise exits with 1.
            """)

    @Argument(
        help:
            "The file to write; an existing one is replaced only by a complete one. Or redis://[[USER:]PASSWORD@]HOST[:PORT]; rediss:// for TLS."
    )
    var file: String

    @Option(
        help:
            "The RDB format: redis, valkey (for fields that expire), or redis-8.8 (keeps the state of XADD IDMP and XNACK). Default: redis, or redis-8.8 if a stream has that state.",
        transform: Self.dialect)
    var format: DumpDialect?

    @Option(
        help: "A backup, or a directory of backups to take the newest from.",
        transform: localPath)
    var from: String?

    @OptionGroup var member: Member

    @OptionGroup var encryption: Encryption

    @OptionGroup(title: "Cut-over to a replica") var live: LiveOptions

    struct LiveOptions: ParsableArguments {
        @Flag(help: "Stop the cluster's writes, compare all keys, and promote the replica.")
        var cutOver = false

        @Option(help: "How many seconds to wait for the replica, each time.")
        var timeout: UInt16 = 60

        @Option(
            help:
                "The CA certificates to trust for the replica. Default: the system's certificates.")
        var targetCacert = ""

        @Option(help: "The client certificate for the replica.")
        var targetCert = ""

        @Option(help: "The private key of the client certificate.")
        var targetKey: String?
    }

    public init() {}

    public func validate() throws {
        try checkFileOrRedisURL(file)
        guard file.contains("://") == live.cutOver, !live.cutOver || from == nil else {
            throw ValidationError("A URL and --cut-over must be used together, and without --from.")
        }
    }

    @Sendable
    private static func dialect(_ name: String) throws -> DumpDialect {
        guard let dialect = DumpDialect(rawValue: name) else {
            throw ValidationError("it must be redis, valkey or redis-8.8")
        }
        return dialect
    }

    public func run() throws {
        guard live.cutOver else { return try writeFile() }
        do {
            let count = try ExportCutOver(self).run()
            Output.result(["cut_over": .bool(true), "keys": .integer(count)])
        } catch {
            throw Output.failure("\(error)")
        }
    }

    private func writeFile() throws {
        yieldToOthers()
        let unfinished = file + ".unfinished"
        defer { unlink(unfinished) }
        do {
            // A path that cannot be written must fail before the backup is taken.
            _ = try OutputFile(path: unfinished)
            let keys = try encryption.keys
            let totals: RDBTotals
            if let from {
                totals = try convert(try Backup.choose(in: from), keys, to: unfinished)
            } else {
                let folder = try BackupFolder(temporaryBeside: file)
                defer { folder.removeAll() }
                totals = try convert(
                    try Backup.Take.take(
                        through: member, into: try folder.begin(keys: keys), of: folder
                    ).path, keys, to: unfinished)
            }
            guard rename(unfinished, file) == 0 else {
                throw ConnectionError("cannot write \(file): \(String(cString: strerror(errno)))")
            }
            say("\(file): \(plural(totals.keys, "key"))")
            Output.result([
                "file": .string(file), "keys": .integer(totals.keys),
                "hashes_with_expiring_fields": .integer(totals.timedHashes),
                "streams_with_newer_state": .integer(totals.newestStreams),
            ])
            if totals.newestStreams > 0 {
                let streams = plural(totals.newestStreams, "stream")
                guard format == .redis || format == .valkey else {
                    return say(
                        "it needs Redis 8.8 or later, because it keeps the state of XADD IDMP or XNACK of \(streams); --format redis or valkey gives up that state"
                    )
                }
                say(
                    "warning: this format lacks the state of XADD IDMP or XNACK of \(streams), so repeated messages are added again"
                )
            }
            guard totals.timedHashes > 0 else { return }
            say(
                "\(plural(totals.timedHashes, "hash has", "hashes have")) fields that expire, so it needs "
                    + (format != .valkey
                        ? "Redis 7.4 or later; for Valkey, pass --format valkey"
                        : "Valkey 9 or later"))
        } catch {
            throw Output.failure("nothing was exported: \(error)")
        }
    }

    /// Without `--format`, it uses the oldest format that loses nothing. Only a conversion shows which that is.
    private func convert(_ backup: String, _ keys: KeyFile?, to path: String) throws -> RDBTotals {
        var (totals, indexCount) = try convert(backup, keys, to: path, as: format ?? .redis)
        if format == nil, totals.newestStreams > 0 {
            (totals, indexCount) = try convert(backup, keys, to: path, as: .newestRedis)
        }
        if indexCount > 0 {
            say(
                "warning: the file lacks the cluster's \(plural(indexCount, "search index", "search indexes"))"
            )
        }
        return totals
    }

    private func convert(
        _ backup: String, _ keys: KeyFile?, to path: String, as dialect: DumpDialect
    ) throws -> (totals: RDBTotals, indexCount: Int) {
        let output = try OutputFile(path: path)
        var failure: (any Error)?
        let export = RDBExport(dialect) { bytes in
            do { if failure == nil { try output.append(bytes) } } catch { failure = error }
        }
        var indexCount = 0
        export.inspectRest = { indexCount = max(indexCount, $0[IndexCatalog.self].entries.count) }
        let check = withProgress("converting") {
            BackupCheck(backup, keys: keys, exporting: export, progress: $0)
        }
        if let problem = check.problems.first { throw problem }
        export.finish()
        if let failure { throw failure }
        try output.sync()
        return (export.totals, indexCount)
    }
}
