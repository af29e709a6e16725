import Administration
public import ArgumentParser
internal import Backups
internal import DataFiles
import JSONCoding
internal import LoadTesting
internal import Migration
internal import Restoration
import Server
internal import Standby
internal import ToolSupport

/// `skein`: uses and administers a cluster, and the data directories of its nodes.
public struct SkeinCommand: ParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "skein", abstract: "Uses and administers a Skein cluster.",
        discussion: """
            Exits with 0 on success, with 1 on failure, and with 64 for invalid arguments. Some \
            subcommands have additional exit codes, which their help describes. With -o json, \
            every subcommand prints its result, or an object with an "error" field, to standard \
            output.
            """,
        version: "skein \(buildVersion)",
        subcommands: [
            Status.self, Top.self, Get.self, Put.self, Delete.self, List.self, Watch.self,
            Bench.self, Verify.self, Events.self,
            Node.self, Group.self, Balance.self, Backup.self, Restore.self, Check.self, Import.self,
            Export.self, Recover.self, Promote.self, Config.self, Secret.self, Etcd.self,
            ArchiveCommand.self,
        ],
        // -h names the host, as in redis-cli.
        helpNames: .long)

    public init() {}

    public static func main() {
        let raw = processArguments()
        let isText = areProcessArgumentsText()
        RawArguments.hideSecrets(among: raw)
        let words = RawArguments.normalized(raw)
        do {
            // Two such keys would become the same one.
            guard isText else { throw ValidationError("An argument is not UTF-8.") }
            var command = try parseAsRoot(words)
            // By default this would print the help, and exit with 0.
            guard type(of: command).configuration.subcommands.isEmpty else {
                complain(helpMessage(for: type(of: command)))
                throw Output.failure("a subcommand is missing", code: 64)
            }
            do { try command.run() } catch let code as ExitCode where code.isSuccess {}
            try Output.checkWritten()
        } catch  where error is AdminError || error is ConnectionError || error is FileError {
            exit(withError: Output.failure("\(error)"))
        } catch {
            let wantsJSON = zip(words, words.dropFirst()).contains {
                ["-o", "--output"].contains($0) && $1 == "json"
            }
            if wantsJSON, exitCode(for: error) == .validationFailure {
                print((["error": .string(message(for: error))] as JSON).text)
            }
            exit(withError: error)
        }
    }
}

/// `skein check DIR`
struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Verifies a stopped node's data directory and prints what it finds.",
        discussion: """
            Reads the entire log and every snapshot, and changes nothing. Exits with 0 if \
            everything is intact, with 1 if something is damaged, and with 2 if the directory \
            cannot be read.

            With --repair, it makes the repairs that are safe and reports what it discarded. It \
            removes damaged snapshots that are not needed. If other members can supply the lost \
            entries, it also truncates a damaged log, as the node would at startup. Data that \
            exists only in this directory is left untouched.
            """)

    @Argument(
        help: "The data directory, as set by `dir` in the node's configuration.",
        transform: localPath)
    var directory: String

    @Flag(help: "Repair what can be repaired without losing data.")
    var repair = false

    @OptionGroup var encryption: Encryption

    @OptionGroup var output: Output

    func run() throws {
        let repaired = repair ? try runRepair() : .null
        let check: DirectoryCheck
        do { check = try DirectoryCheck(directory, keys: encryption.keys) } catch {
            throw Output.failure("\(error)", code: 2)
        }
        Output.result([
            "sound": .bool(check.problems.isEmpty), "findings": JSON(check.lines),
            "problems": JSON(check.problems.map { "\($0)" }), "repair": repaired,
        ]) {
            check.lines + check.problems.map { "damaged: \($0)" }
                + [check.problems.isEmpty ? "sound" : plural(check.problems.count, "problem")]
        }
        if !check.problems.isEmpty { throw ExitCode(1) }
    }

    /// Repairs the directory and prints what was done; the check of the result follows.
    private func runRepair() throws -> JSON {
        do {
            let repair = try DirectoryRepair(directory, keys: encryption.keys)
            for line in repair.lines { say("repair: \(line)") }
            for loss in repair.losses { say("discarded: \(loss)") }
            for refusal in repair.refusals { say("not repaired: \(refusal)") }
            return [
                "done": JSON(repair.lines), "given_up": JSON(repair.losses.map { "\($0)" }),
                "refused": JSON(repair.refusals.map { "\($0)" }),
            ]
        } catch {
            throw Output.failure("\(error)", code: 2)
        }
    }
}
