import Administration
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
        abstract:
            "Restores a backup or an archive as a new cluster, or restores keys into a running one.",
        discussion: """
            Run this on the machine of the new cluster's first node, before you start any node. \
            The data directory named in the node's configuration file must be empty. Then start \
            the node, which serves all the restored data. Start the other nodes with empty \
            directories, and add them one at a time with the commands that this prints.

            Given a directory of backups, it restores the newest. It refuses if that backup is \
            empty or much smaller than the previous one; in that case, specify the backup's own \
            directory.

            The new cluster is independent of the old one, and refuses the old cluster's nodes.

            With --groups, the keys are repartitioned into that many groups, which may be fewer or \
            more than the backup has. This needs enough memory for all keys, and also for their \
            values unless the configuration has a storage-engine.

            With --archive, it replays the archive up to the last consistent point at or before \
            --at, and needs the same amount of memory. The archive is not modified, and the new \
            cluster starts without archive-url.

            With --keys and --into, it writes the matching keys to a running cluster instead of \
            creating a new one. Each key is restored atomically, but the set of keys is not. This \
            needs enough memory for all archived data.

            Exits with 0 on success, with 1 if the backup or archive is damaged, and with 2 if it \
            cannot be read, does not contain the requested point, or the result cannot be written.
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

    @Option(help: "The archive to restore from, instead of a backup, in the form of archive-url.")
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

    @OptionGroup(title: "Restoring keys into a running cluster") var selection:
        KeyRestoration.Options

    @OptionGroup var output: Output

    @Argument(
        help: "A backup, or a directory of backups to take the newest from.",
        transform: localPath)
    var directory: String?

    public init() {}

    public func validate() throws {
        guard (1...BackupDivision.groupsMax).contains(groups ?? 1) else {
            throw ValidationError("--groups must be from 1 to \(BackupDivision.groupsMax).")
        }
        guard (directory == nil) != (archive == nil) else {
            throw ValidationError(
                "Specify either a backup or --archive. To restore keys into a running cluster, give its address as --into HOST:PORT."
            )
        }
        guard archive != nil || (at == nil && selection.into == nil) else {
            throw ValidationError("--at and --into need --archive.")
        }
        guard (config == nil) != (selection.into == nil), groups == nil || config != nil else {
            throw ValidationError(
                "Specify either --config for a new cluster, optionally with --groups, or --keys and --into."
            )
        }
    }

    public func run() throws {
        var outcome = "nothing was restored"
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
            if !selection.dryRun { outcome = "not all keys were restored" }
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
        say(
            "restored \(plural(keys, "key")) into \(done.path). You can now start node \(done.nodeName)."
        )
        Output.result([
            "directory": .string(done.path), "keys": .integer(keys),
            "node": .string(done.nodeName), "others": JSON(done.others.map(\.name)),
            "time": .integer(Int(time)),
        ])
        guard !done.others.isEmpty else { return }
        say(
            "Then start the other nodes with empty directories and add them (check the client ports, which are guessed):"
        )
        for other in done.others {
            let client = other.port > 10_000 ? other.port - 10_000 : done.port
            say(
                "  skein node add \(other.host):\(client) --cluster-port \(other.port) --host \(done.host) --port \(done.port)"
            )
        }
    }
}
