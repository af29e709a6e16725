import Administration
public import ArgumentParser
internal import DataFiles
import JSONCoding
public import ToolSupport

/// `skein backup DIR`, `skein backup verify DIR`
public struct Backup: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract: "Takes, lists and verifies full backups.",
        subcommands: [Take.self, List.self, Verify.self], defaultSubcommand: Take.self)

    /// `skein backup [take] DIR`
    public struct Take: ParsableCommand {
        public static let configuration = CommandConfiguration(
            abstract: "Backs up a running cluster into a new subdirectory of DIR.",
            discussion: """
                Downloads snapshots from the node that leads the fewest groups, and tries the next \
                node if that fails. The backup contains every write that was acknowledged before \
                it started. Its 'manifest' file records the time.

                A subdirectory of DIR that is named after a time is always a complete backup. An \
                interrupted backup leaves 'unfinished-...' behind, which the next backup removes.

                A backup that is empty or much smaller than the previous one is suspect: this \
                command prints a warning, --keep does not remove a good backup in its favor, and \
                'skein restore' does not select it.

                Exits with 0 once the backup has been written to disk and read back, and --keep \
                has removed the old backups. Otherwise exits with 1. When run as root, it makes \
                the owner of DIR the owner of the backup.
                """)

        @OptionGroup var member: Member

        @OptionGroup var encryption: Encryption

        @Flag(help: "Write the backup unencrypted, even if the node encrypts its data.")
        var plaintext = false

        @Option(help: "Keep only this many backups in DIR.")
        var keep: Int?

        @Flag(help: "Accept that the data has shrunk, and compare later backups with this one.")
        var acceptShrinkage = false

        @Argument(
            help: "The local backup directory. It is created if necessary.", transform: localPath)
        var directory: String

        public init() {}

        public func validate() throws {
            if let keep, keep < 1 { throw ValidationError("--keep must be 1 or more") }
        }

        public func run() throws {
            yieldToOthers()
            var outcome = "no backup"
            do {
                let keys = try encryption.keys
                if keys == nil, !plaintext,
                    try member.connect().info("server")["encryption_at_rest"] == "1"
                {
                    throw ConnectionError(
                        "the node encrypts its data: pass --encryption-key-file, or --plaintext for an unencrypted backup"
                    )
                }
                let folder = try BackupFolder(directory)
                let writer = try folder.begin(keys: keys)
                writer.acceptsShrinkage = acceptShrinkage
                let (path, manifest) = try Self.take(through: member, into: writer, of: folder)
                say(
                    "\(path): \(plural(manifest.keys, "key")), \(FileSize(manifest.fileBytes)), from \(manifest.source)"
                )
                outcome = "the backup was taken, but old ones could not be removed"
                let series = try BackupSeries(directory)
                let warning = series.entries.first.flatMap(Backup.warn)
                let removed = try keep.map { try folder.prune(series, keeping: $0) } ?? []
                for old in removed { say("removed \(old)") }
                Output.result(
                    .object(describe(path, manifest, warning).fields + [("removed", JSON(removed))])
                )
            } catch {
                throw Output.failure("\(outcome): \(error)")
            }
        }

        public static func take(
            through member: Member, into writer: BackupWriter, of folder: BackupFolder
        ) throws
            -> (path: String, BackupManifest)
        {
            do {
                _ = try isLoadedStandby(member)
                var download = try BackupDownload(through: member, into: writer)
                try download.run()
                if try isLoadedStandby(member) {
                    complain(
                        "warning: a backup of a standby may contain half of a transaction. For an exact state, restore from its archive"
                    )
                }
                let manifest = try writer.finish(from: download.source)
                return (try folder.publish(writer), manifest)
            } catch {
                folder.discard(writer)
                throw error
            }
        }

        /// Throws for a standby that is still loading.
        private static func isLoadedStandby(_ member: Member) throws -> Bool {
            // The download may succeed without this node.
            let state = (try? member.connect().info("standby"))?["standby_state"] ?? "none"
            guard state != "loading" else {
                throw ConnectionError("the standby is still loading, so keys may be missing")
            }
            return state != "none"
        }
    }

    public init() {}

    /// The backup at `path`, or the newest one in that directory. Throws rather than choose a suspect one.
    public static func choose(in path: String) throws -> String {
        guard let newest = try BackupSeries(path).entries.first else {
            throw ConnectionError("there is no backup in \(path)")
        }
        if let shrinkage = newest.shrinkage {
            throw ConnectionError(
                "the newest backup is suspect: \(shrinkage). Specify the directory of the backup that you want"
            )
        }
        warn(of: newest)
        return newest.path
    }

    /// Prints the backup's warning, if it has one, and returns it.
    @discardableResult
    private static func warn(of backup: BackupSeries.Entry) -> String? {
        guard let warning = backup.warning else { return nil }
        let advice = ". If the data was meant to shrink, take a backup with --accept-shrinkage"
        complain("warning: \(warning)\(backup.shrinkage == nil ? "" : advice)")
        return warning
    }

    private static func describe(_ path: String, _ manifest: BackupManifest, _ warning: String?)
        -> JSON
    {
        [
            "path": .string(path), "time": .integer(Int(manifest.began)),
            "keys": .integer(manifest.keys),
            "bytes": .integer(manifest.fileBytes), "warning": JSON(warning),
        ]
    }

    /// `skein backup list DIR`
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the backups in DIR, newest first. Reads only their manifests.",
            discussion: "Exits with 1 if a manifest cannot be read.")

        @OptionGroup var output: Output

        @Argument(help: "A directory of backups.", transform: localPath)
        var directory: String

        func run() throws {
            var backups: [JSON] = []
            var unreadable: [JSON] = []
            do throws(BackupProblem) {
                for backup in try BackupSeries(directory).entries {
                    do throws(BackupProblem) {
                        backups.append(
                            describe(backup.path, try backup.manifest.get(), backup.warning))
                    } catch {
                        complain("skein: \(backup.path): \(error)")
                        unreadable.append([
                            "path": .string(backup.path), "error": .string("\(error)"),
                        ])
                    }
                }
            } catch { throw Output.failure("\(error)") }
            Output.result(["backups": .array(backups), "unreadable": .array(unreadable)]) {
                table(
                    ["BACKUP", "KEYS", "SIZE"],
                    backups.map {
                        [
                            $0["path"].plain, $0["keys"].plain,
                            "\(FileSize($0["bytes"].integer ?? 0))",
                        ]
                    })
                    + backups.map(\.["warning"].plain).filter { !$0.isEmpty }.map {
                        "warning: \($0)"
                    }
            }
            if !unreadable.isEmpty { throw ExitCode.failure }
        }
    }

    /// `skein backup verify DIR`
    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Reads backups in full and reports any damage.",
            discussion: """
                Verifies every checksum, and that a node could load the data. It needs no running \
                cluster and uses little memory.

                Exits with 0 if everything is intact, with 1 if something is damaged, and with 2 \
                if the backups cannot be read or there are none. With --newest, exits with 3 if \
                the newest backup is intact but is empty or much smaller than the previous one.
                """)

        @Flag(help: "Check only the newest backup in DIR.")
        var newest = false

        @OptionGroup var output: Output

        @OptionGroup var encryption: Encryption

        @Argument(help: "A backup, or a directory of backups.", transform: localPath)
        var directory: String

        func run() throws {
            yieldToOthers()
            let backups: [BackupSeries.Entry]
            do throws(BackupProblem) { backups = try BackupSeries(directory).entries } catch {
                throw Output.failure("\(error)", code: 2)
            }
            guard !backups.isEmpty else {
                throw Output.failure("there is no backup in \(directory)", code: 2)
            }
            let keys = try encryption.keys
            let results = (newest ? Array(backups.prefix(1)) : backups).map { check($0.path, keys) }
            Output.result(["backups": .array(results.map(\.report))])
            Backup.warn(of: backups[0])
            let code = results.map(\.code).max() ?? 0
            throw ExitCode(code == 0 && newest && backups[0].shrinkage != nil ? 3 : code)
        }

        private func check(_ path: String, _ keys: KeyFile?) -> (code: Int32, report: JSON) {
            let check = withProgress("checking") { BackupCheck(path, keys: keys, progress: $0) }
            for problem in check.problems { say("\(path): \(problem)") }
            if let manifest = check.manifest, check.problems.isEmpty {
                say(
                    "\(path): intact, \(plural(manifest.keys, "key")), \(FileSize(manifest.fileBytes))"
                )
            }
            let codes = check.problems.map { problem -> Int32 in
                if case .damaged = problem { 1 } else { 2 }
            }
            // Report damage rather than failures to read, because damage is certain.
            return (
                codes.min() ?? 0,
                [
                    "path": .string(path), "keys": JSON(check.manifest?.keys),
                    "problems": JSON(check.problems.map(\.description)),
                ]
            )
        }
    }
}

/// Shows a progress bar while `body` reads a backup.
public func withProgress<Value>(
    _ text: String, _ body: (@escaping BackupCheck.Progress) throws -> Value
)
    rethrows -> Value
{
    var line = ProgressLine()
    defer { line.end() }
    return try body { line.show($0, of: $1, text) }
}
