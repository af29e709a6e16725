import ArgumentParser
internal import Backups
import JSONCoding
internal import ToolSupport

/// `skein recover DIR`, `skein recover DIR... --into NEW` and `skein recover DIR --skip-command GROUP:INDEX:N`
struct Recover: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Recovers a cluster that has lost its majority, or that crashes on the same command at every start.",
        discussion: """
            Use this when a majority of the cluster's data directories is permanently lost. \
            Without --force, it only prints what the directory contains and what may be lost by \
            recovering from it. Run it on every surviving directory, choose the most complete one, \
            and keep a copy.

            With --force, it converts the directory into a new single-node cluster. Start the node \
            with 'join yes' instead of 'initial-cluster', and then add other nodes. If the old \
            members come back, they and the new cluster refuse each other. Make sure that they no \
            longer serve clients.

            If the cluster had more nodes than replication-factor, no single directory has all \
            groups. In that case list all surviving directories, and name a new one with --into. \
            It receives the newest copy of each group, and the others are not modified. If every \
            copy of some groups is lost, --without-lost-slots recovers the remaining groups.

            With --skip-command, the cluster keeps its nodes. Stop the client that sends the \
            command, and stop all nodes. Run this on every node's directory, first without --force \
            to see the command. Then start the nodes. Only the skipped command is lost.

            Exits with 0 if the recovery succeeded or would succeed, with 1 if the directory \
            cannot be used for it, and with 2 if the directory cannot be read or written.
            """)

    @Argument(
        help: "The data directories, as set by 'dir' in each node's configuration.",
        transform: localPath
    )
    var directories: [String]

    @OptionGroup var encryption: Encryption

    @OptionGroup var output: Output

    @Option(help: "An empty or new directory for the new cluster's node.", transform: localPath)
    var into: String?

    @Flag(
        help:
            "With --into: recover even if some groups are in none of the directories. Their slots start empty."
    )
    var withoutLostSlots = false

    @Flag(help: "Do it.")
    var force = false

    @Option(help: "The node's name in the new cluster. Default: its old name.")
    var nodeName: String?

    @Option(
        help: ArgumentHelp(
            "The command to skip: the group, entry and position from the 'crashed' line in a node's log.",
            valueName: "group:index:n"))
    var skipCommand: String?

    func validate() throws {
        guard skipCommand == nil || directories.count == 1 && into == nil && nodeName == nil else {
            throw ValidationError(
                "--skip-command takes one directory, and neither --into nor --node-name")
        }
        guard !withoutLostSlots || into != nil else {
            throw ValidationError("--without-lost-slots needs --into DIR")
        }
        guard directories.count == 1 || into != nil else {
            throw ValidationError("To combine several directories, name a new one with --into DIR")
        }
    }

    func run() throws {
        let recovery: DirectoryRecovery
        do {
            recovery =
                try into.map {
                    try DirectoryRecovery(
                        merging: directories, into: $0, nodeName: nodeName,
                        acceptsLoss: withoutLostSlots, keys: encryption.keys)
                }
                ?? skipCommand.map {
                    try DirectoryRecovery(directories[0], skipping: $0, keys: encryption.keys)
                }
                ?? DirectoryRecovery(directories[0], nodeName: nodeName, keys: encryption.keys)
        } catch {
            throw Output.failure("\(error)", code: 2)
        }
        for line in recovery.lines { say(line) }
        func report(_ outcome: String, _ detail: String) {
            Output.result([
                "outcome": .string(outcome), "detail": .string(detail),
                "findings": JSON(recovery.lines),
            ])
        }
        switch recovery.finding {
        case .unusable(let reason):
            say("refused: \(reason)")
            report("refused", reason)
            throw ExitCode(1)
        case .needless(let reason):
            report("needless", reason)
            say(reason)
        case .ready(let name):
            guard force else {
                let effect =
                    skipCommand == nil
                    ? "directory becomes a new cluster with \(name) as its only node"
                    : "node skips \(name)"
                say("nothing was changed; with --force this \(effect)")
                return report("possible", name)
            }
            do { try recovery.carryOut() } catch {
                throw Output.failure("\(error)", code: 2)
            }
            report("done", name)
            guard skipCommand == nil else {
                return say("done: do the same on every other node, then start them")
            }
            say(
                """
                done: start the node with these lines in its configuration, and without initial-cluster:
                    node-name \(name)
                    join yes
                """)
            if let into { say("set 'dir' to \(into)") }
        }
    }
}
