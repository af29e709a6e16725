import ArchiveFormat
import Archiver
public import ArgumentParser
internal import Backups
internal import DataFiles
import JSONCoding
internal import ObjectStorage
import Recovery
internal import ToolSupport

/// `skein restore DIR --config FILE`, `skein restore --archive URL --at TIME ...`
public struct Restore: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract: "Makes a new cluster from a backup or an archive, or brings keys back.",
        discussion: """
            Run it on the machine of the new cluster's first node, before any node is started. The \
            node's configuration file says where the data directory is, which must be empty. Then start \
            the node; it serves all that the backup holds. The other nodes are started on empty \
            directories and added one after the other, by the commands that this prints.

            Of a directory of backups it takes the newest. If that one is empty or drastically smaller than \
            the one before, it refuses: name a backup's folder then.

            The new cluster has nothing to do with the old one, whose nodes it refuses.

            With --groups, the keys are repartitioned among that many groups, fewer or more than the \
            backup has. This needs memory for all keys, and for their values unless the \
            configuration has a storage-engine.

            With --archive, it replays the archive up to the last cut at or before --at, and needs as much \
            memory. It only reads the archive, and the new cluster starts without archive-url.

            With --keys and --into, it makes no cluster, but writes the matching keys to a running one. \
            Each key appears atomically, but not all at once. This needs memory for all archived data.

            Exits with 0 when it is done, with 1 when the backup or archive is damaged, with 2 when it \
            cannot be read, has no such point, or the result cannot be written.
            """)

    @Option(help: "The configuration file of the new cluster's first node.", transform: localPath)
    var config: String?

    @Option(
        help:
            "The file with the key of the backup or archive, if the node's configuration does not name it."
    )
    var encryptionKeyFile = ""

    @Option(
        help: ArgumentHelp(
            "Divide the keys among this many groups, from 1 to \(BackupDivision.groupsMax)."))
    var groups: Int?

    @Option(help: "The archive to restore from, instead of a backup: what archive-url said.")
    var archive: String?

    @Option(
        help:
            "A time such as 2026-12-18T01:00:00Z or 2026-12-18T03:00:00+02:00, or a point that 'skein archive list' names. Default: latest."
    )
    var at: String?

    @Flag(
        help:
            "Accept a backup or archive that is not encrypted, although there is a key. Anybody who could write to it may have planted keys and users."
    )
    var allowUnencrypted = false

    @OptionGroup(title: "Keys into a running cluster") var selection: KeyRestoration.Options

    @OptionGroup var output: Output

    @Argument(
        help: "A backup, or a directory of backups, of which the newest is taken.",
        transform: localPath)
    var directory: String?

    public init() {}

    public func validate() throws {
        guard (1...BackupDivision.groupsMax).contains(groups ?? 1) else {
            throw ValidationError("--groups must be from 1 to \(BackupDivision.groupsMax).")
        }
        guard (directory == nil) != (archive == nil) else {
            throw ValidationError("Name either a backup or --archive.")
        }
        guard archive != nil || (at == nil && selection.into == nil) else {
            throw ValidationError("--at and --into need --archive.")
        }
        guard (config == nil) != (selection.into == nil), groups == nil || config != nil else {
            throw ValidationError(
                "Say either --config for a new cluster, perhaps with --groups, or --keys and --into."
            )
        }
    }

    public func run() throws {
        var outcome = "nothing is restored"
        do {
            let keys = try KeyFile(named: encryptionKeyFile)
            if let config {
                let target = try RestoreTarget(configuration: config)
                if let directory { return try restore(directory, keys, to: target) }
                return try restore(try open(keys ?? target.archiveKeys), to: target)
            }
            let restoration = try KeyRestoration(selection)
            let point = try open(keys)
            let replay = try point.replay()
            if !selection.dryRun { outcome = "not all keys are restored" }
            try restoration.restore(from: replay)
            restoration.report(time: point.time)
        } catch BackupProblem.damaged(let problem), ArchiveError.damaged(let problem) {
            throw Output.failure("\(outcome): \(problem)", code: 1)
        } catch {
            throw Output.failure("\(outcome): \(error)", code: 2)
        }
    }

    private func open(_ keys: KeyFile?) throws -> ArchivePoint {
        let store = try ObjectStores.open(archive ?? "", readOnly: true)
        let isPlain = try ArchiveReader.identity(in: store)?.isEncrypted == false
        if isPlain, keys != nil, !allowUnencrypted {
            throw ArchiveError.refused("the archive \(DirectoryRestoration.unencryptedRefusal)")
        }
        let reader = try ArchiveReader(store, keys: isPlain ? [] : keys?.keys ?? [], salvages: true)
        let point = try ArchivePoint(at ?? "latest", in: reader)
        say("reading the archive as of \(UTCTime.text(milliseconds: point.time))")
        return point
    }

    private func restore(_ directory: String, _ keys: KeyFile?, to target: RestoreTarget) throws {
        let backup = try Backup.choose(in: directory)
        say("restoring \(backup)")
        let done = try withProgress("restoring") { progress in
            // It reads the backup twice: to check it, and to copy it.
            try DirectoryRestoration(
                backup, to: target, backupKeys: keys, allowsUnencrypted: allowUnencrypted,
                groups: groups
            ) {
                progress($0, 2 * $1)
            }
        }
        tell(target, keys: done.manifest.keys, time: done.manifest.began * 1000)
    }

    private func restore(_ point: ArchivePoint, to target: RestoreTarget) throws {
        let count = try point.restore(to: target, groups: groups)
        tell(target, keys: count, time: point.time)
        say("the new cluster has no archive: give it a new one with CONFIG SET archive-url")
    }

    private func tell(_ done: RestoreTarget, keys: Int, time: Int64) {
        say("\(done.path): \(keys) keys. Start \(done.nodeName)")
        Output.result([
            "directory": .string(done.path), "keys": .integer(keys),
            "node": .string(done.nodeName), "others": JSON(done.others.map(\.name)),
            "time": .integer(Int(time)),
        ])
        guard !done.others.isEmpty else { return }
        say(
            "then start the others on empty directories, and add them (their client ports are guesses):"
        )
        for other in done.others {
            let client = other.port > 10_000 ? other.port - 10_000 : done.port
            say(
                "  skein node add \(other.host):\(client) --cluster-port \(other.port) --host \(done.host) --port \(done.port)"
            )
        }
    }
}
