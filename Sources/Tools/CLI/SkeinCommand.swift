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
            Exits with 0 on success, with 1 on failure, and with 64 for wrong arguments. Subcommands that have further \
            codes explain them. With -o json, each prints its result, or an object with "error", to standard output.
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
            Reads the whole log and every snapshot; changes nothing. Exits with 0 when all is sound, \
            with 1 when something is damaged, with 2 when the directory cannot be looked at.

            With --repair it does what is safe and says what it gave up: it removes snapshots that are \
            damaged and not needed, and cuts a damaged log as a start of the node would, if the \
            cluster has other members to give back what was lost. What only this directory can have \
            is left as it is.
            """)

    @Argument(
        help: "The directory: what `dir` says in the node's configuration.", transform: localPath)
    var directory: String

    @Flag(help: "Repair what can be repaired without a loss.")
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
                + [check.problems.isEmpty ? "sound" : "\(check.problems.count) problems"]
        }
        if !check.problems.isEmpty { throw ExitCode(1) }
    }

    /// Repairs the directory and prints what was done; the check of the result follows.
    private func runRepair() throws -> JSON {
        do {
            let repair = try DirectoryRepair(directory, keys: encryption.keys)
            for line in repair.lines { say("repair: \(line)") }
            for loss in repair.losses { say("given up: \(loss)") }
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
